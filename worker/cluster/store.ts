/**
 * The state of one cluster: stored in SQLite, with a copy in memory that is replaced only after a successful
 * write.
 *
 * Why a node can rely on a grant from here (SPEC W1, W2):
 * 1. A decision and its write are in one synchronous transaction, and nothing is awaited between them.
 * 2. Every answer except a refusal needs a write, which is a compare-and-set on the record's revision. If the
 *    platform has started another instance of the object, that write fails and the answer is never sent.
 * 3. The platform holds an answer back until the write is durable (output gate). `setAlarm` is the only write
 *    outside of these transactions, and no write uses `allowUnconfirmed`.
 *
 * Events and alerts follow in a transaction of their own, whose failure costs no vote (SPEC A22).
 */
import { assert } from "../../protocol/assert.ts"
import { endsOf } from "../../protocol/events/catalogue.ts"
import { type WallTime, wallTime } from "../../protocol/units.ts"
import type { Shedding } from "../../protocol/witness/summaries.ts"
import type { IncidentsStore } from "../alert-service/incidents-store.ts"
import { readClock } from "../common/clock.ts"
import type { Place } from "../common/place.ts"
import { type Evidence, isBefore, noEvidence, originOf } from "../portable/alerts/evidence.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import { parseConfiguration, type WitnessConfiguration } from "../portable/arbiter/configuration.ts"
import { newRestore } from "../portable/arbiter/restore.ts"
import { Counter } from "../storage/counters.ts"
import { withTrimming } from "../storage/history.ts"
import type { Tables } from "../storage/schema.ts"
import type { CountedSql } from "../storage/sql.ts"
import { afterFailure, type Triage, triage } from "./budget/backlog.ts"
import { type Budget, sheddingEvent, sheddingOf } from "./budget/budget.ts"
import { type DeletedCluster, deletedCluster } from "./configuring.ts"
import { clearHandover, type Handover, readHandover, storeHandover, successorIn } from "./handover.ts"
import { type Counts, emptyMeter, type Meter, metered, withKeepalives } from "./meter.ts"
import { newRecord, type Receipt, type WitnessRecord } from "./record.ts"
import { evidenceOf } from "./watch/evidence.ts"
import { recalled } from "./watch/sites.ts"

/** A cluster as this object knows it. */
export interface KnownCluster {
  readonly cluster: string
  readonly configuration: WitnessConfiguration
  readonly record: WitnessRecord
  /** Revision of the stored record. A write must find the same one. */
  readonly revision: number
}

export interface StoreDependencies {
  readonly storage: DurableObjectStorage
  readonly sql: CountedSql
  readonly tables: Tables
  /** The id of the last restore of the witness's data, if one was noticed (SPEC W23). */
  readonly restore: string | undefined
  /** Whether the witness is on the free plan. */
  readonly hasQuota: () => boolean
  readonly incidents: () => IncidentsStore
  /** Called after the state was read from storage, so that other copies in memory are read again too. */
  readonly loaded: () => void
}

/** Rows that a keepalive reads before and after the state is loaded. */
const rowsBesideLoad = 7

export class ClusterStore {
  readonly #dependencies: StoreDependencies
  #known: KnownCluster | undefined
  /** Whether `loaded` has succeeded since the last failure. */
  #isLoaded = false
  /** What `count` has added since the record was written. */
  #unrecorded: Meter = emptyMeter(wallTime(0))
  /** `#unrecorded` in storage. It is obsolete once the record has another revision. */
  readonly #usage: Counter<{ readonly revision: number; readonly meter: Meter }>

  constructor(dependencies: StoreDependencies) {
    this.#dependencies = dependencies
    this.#usage = new Counter(dependencies.sql, "usage")
  }

  /** `undefined` if there is no such cluster. */
  get known(): KnownCluster | undefined {
    return this.#known
  }

  /** If false, only votes work: alerts and credentials could not be read. */
  get isLoaded(): boolean {
    return this.#isLoaded
  }

  get shedding(): Shedding | undefined {
    const record = this.#known?.record
    return record?.backlog?.hasFailed ? "failure" : record && sheddingOf(record, readClock())
  }

  /** Whether the cluster has moved from here to another object. */
  get isSealed(): boolean {
    const { tables } = this.#dependencies
    return tables.exist() && tables.isSealed()
  }

  get successor(): Place | undefined {
    return this.isSealed ? successorIn(this.#dependencies.sql) : undefined
  }

  /** Set if the cluster was deleted, and none has been registered since. */
  get deleted(): DeletedCluster | undefined {
    const { tables } = this.#dependencies
    const stored = this.#known === undefined && tables.exist() ? tables.record() : undefined
    return stored && (JSON.parse(stored.text) as WitnessRecord).deleted
  }

  /** Migrates and reads the tables, if the object has any. */
  open(): void {
    const { storage, tables } = this.#dependencies
    if (!tables.exist()) return
    // Most objects wake up for a single post, so avoid redundant writes.
    if (tables.areOutdated()) storage.transactionSync(() => tables.migrate())
    this.#load()
  }

  /**
   * Retires this object, which then no longer serves the cluster (SPEC W18). Idempotent. Returns `undefined`,
   * and seals nothing, if the object has no cluster.
   */
  seal(): Handover | undefined {
    const { sql, tables } = this.#dependencies
    if (this.#known === undefined && !this.isSealed) return undefined
    const handover = this.#transact(() => {
      tables.seal(readClock())
      return readHandover(sql)
    })
    this.#load()
    return handover
  }

  /** Deletes the data that the new object has adopted. Only allowed on a sealed object. */
  forget(successor: Place): void {
    assert(this.isSealed, "the next object has everything that this one knew")
    this.#transact(() => clearHandover(this.#dependencies.sql, successor))
  }

  /** Takes over another object's final state. Does nothing if this object already has a cluster. */
  adopt(handover: Handover): void {
    const { sql, tables } = this.#dependencies
    if (this.#known !== undefined) return
    this.#transact(() => {
      tables.migrate()
      storeHandover(sql, handover)
    })
    this.#load()
  }

  /** Stores a configuration. Leases stay as they are. A new cluster gets a record. */
  configure(cluster: string, configuration: string): KnownCluster {
    const { tables } = this.#dependencies
    this.#transact(() => {
      tables.migrate()
      tables.storeConfiguration(cluster, configuration)
      if (this.#known === undefined) this.#createRecord()
    })
    this.#load()
    assert(this.#known !== undefined, "a configuration that was stored can be read")
    return this.#known
  }

  /**
   * Removes the cluster but keeps the epochs of its leases, so that a later cluster with the same name never
   * grants an epoch twice. `clear` removes what other parts have stored.
   */
  remove({ configuration, record, revision }: KnownCluster, clear: () => void): void {
    const { tables } = this.#dependencies
    this.#transact(() => {
      const remains: WitnessRecord = {
        ...newRecord(record.witness, readClock()),
        leases: record.leases,
        deleted: deletedCluster(configuration),
      }
      const replaced = tables.replaceRecord(revision, JSON.stringify(remains))
      assert(replaced, "the stored record has the known revision")
      tables.removeConfiguration()
      clear()
    })
    this.#load()
  }

  /** Runs one pure decision and its write without a pause (W2). If it throws, no answer may be sent. */
  commit<Decision extends Pick<Receipt, "record" | "events" | "storing" | "configuration">>(
    now: WallTime,
    decide: (known: KnownCluster) => Decision,
  ): Decision {
    const known = this.#known
    assert(known !== undefined, "only a configured cluster decides")
    const decision = decide(known)
    const { record, configuration = known.configuration } = decision
    const { events, backlog, isNews } = this.#triage(
      { ...known, configuration, record },
      decision.events,
      now,
    )
    if (decision.storing === "required" || isNews || backlog !== record.backlog)
      this.#write(known, { ...record, backlog }, now, decision.configuration)
    else this.#known = { ...known, record }
    if (isNews) {
      attempt("events could not be stored", () => this.commitAlerts(now, () => [], events))
      // Some errors make SQLite roll back more than the failed transaction.
      assert((this.#known?.revision ?? 0) > known.revision, "the decision is still stored")
      this.storeUsage(now)
    }
    this.count(this.#dependencies.sql.takeCounts(), now)
    return decision
  }

  /**
   * Changes alerts only: `work` and the events that it returns, in one transaction. If that fails, it throws,
   * and the `received` events wait in the backlog.
   */
  commitAlerts(
    now: WallTime,
    work: () => readonly PlacedEvent[],
    received: readonly PlacedEvent[] = [],
  ): void {
    const { storage, sql, tables } = this.#dependencies
    const known = this.#known
    // A delivery attempt may finish after its cluster was deleted.
    const evidence = known === undefined ? noEvidence : this.#evidence(known.record, known.configuration)
    const write = (): void => this.#storeEvents(tables.unknownEvents([...received, ...work()]), evidence, now)
    try {
      this.requireLoaded()
      storage.transactionSync(() => withTrimming(sql, write))
    } catch (error) {
      this.#reload()
      if (known !== undefined) {
        const record = { ...known.record, backlog: afterFailure(known.record.backlog, received, now) }
        attempt("the backlog could not be stored", () => this.#write(known, record, now))
        // Even then, the reply must not be a receipt.
        this.#known &&= { ...this.#known, record: { ...this.#known.record, backlog: record.backlog } }
      }
      throw error
    }
    this.count(sql.takeCounts(), now)
  }

  /** Throws if alerts and credentials cannot be read, so that they are not mistaken for empty. */
  requireLoaded(): void {
    if (!this.#isLoaded) this.#dependencies.loaded()
    this.#isLoaded = true
  }

  /** Stores the budget if it has changed. */
  noteBudget(budget: Budget | undefined, now: WallTime): void {
    const known = this.#known
    if (known !== undefined && JSON.stringify(budget) !== JSON.stringify(known.record.budget))
      this.#write(known, { ...known.record, budget }, now)
  }

  /** Runs a request other than a post, and stores what it cost. `undefined` if there is no such cluster. */
  async serve<Answer>(work: (known: KnownCluster) => Promise<Answer>): Promise<Answer | undefined> {
    this.count({ calls: 1 }, readClock())
    if (this.#known === undefined) return undefined
    this.requireLoaded()
    const answer = await work(this.#known)
    this.storeUsage(readClock())
    return answer
  }

  /** Adds to the day's quota usage. The counts are stored by `storeUsage` or with the record. */
  count(cost: Counts, now: WallTime): void {
    if (this.#known === undefined) return
    this.#unrecorded = metered(this.#unrecorded, now, cost)
    const { record } = this.#known
    this.#known = { ...this.#known, record: { ...record, meter: metered(record.meter, now, cost) } }
  }

  /**
   * Stores the counts before hibernation loses them. This costs a row, so it is left out for keepalives,
   * which `withKeepalives` estimates, and where there is no quota. A failure must not fail the request.
   */
  storeUsage(now: WallTime): void {
    const { sql, hasQuota } = this.#dependencies
    this.count(sql.takeCounts(), now)
    if (this.#known === undefined || !hasQuota()) return
    this.count({ rowsWritten: 1 }, now)
    const usage = { revision: this.#known.revision, meter: this.#unrecorded }
    attempt("the quota usage could not be stored", () => this.#usage.store(usage))
    sql.takeCounts()
  }

  #write(known: KnownCluster, next: WitnessRecord, now: WallTime, changed?: WitnessConfiguration): void {
    const { sql, tables } = this.#dependencies
    // The record counts its own row, because the object may hibernate before the next write.
    const meter = metered(metered(next.meter, now, sql.takeCounts()), now, { rowsRead: 1, rowsWritten: 1 })
    const record = { ...next, meter, storedAt: now }
    this.#transact(() => {
      const replaced = tables.replaceRecord(known.revision, JSON.stringify(record))
      assert(replaced, "the stored record is the one that the decision was based on")
      sql.takeCounts()
      if (changed !== undefined) tables.storeConfiguration(known.cluster, JSON.stringify(changed))
    })
    const configuration = changed ?? known.configuration
    this.#known = { ...known, configuration, record, revision: known.revision + 1 }
    this.#unrecorded = emptyMeter(now)
  }

  /** Only reads, and never throws. `isNews`: the alerts have work to do now. */
  #triage(
    { record, configuration }: KnownCluster,
    arrived: readonly PlacedEvent[],
    now: WallTime,
  ): Triage & { readonly isNews: boolean } {
    const { tables, incidents } = this.#dependencies
    const shedding = sheddingOf(record, now)
    const announced = shedding === undefined ? [] : [sheddingEvent(shedding, record.meter, now)]
    const sorted = attempt("events could not be read", () => {
      this.requireLoaded()
      const unknown = tables.unknownEvents([...arrived, ...announced])
      const { events, backlog } = triage(record.backlog, unknown, {
        shedding,
        incidents: incidents().all,
        now,
      })
      const isDue = events.length > 0 || record.backlog !== undefined
      const evidence = this.#evidence(record, configuration)
      return {
        events,
        backlog,
        isNews: backlog === undefined && (isDue || incidents().isContradicted(evidence)),
      }
    })
    return sorted ?? { events: [], backlog: afterFailure(record.backlog, arrived, now), isNews: false }
  }

  #storeEvents(events: readonly PlacedEvent[], evidence: Evidence, now: WallTime): void {
    for (const event of events) this.#dependencies.tables.storeEvent(event, now)
    this.#dependencies.incidents().take(events, evidence, now)
  }

  #evidence(record: WitnessRecord, configuration: WitnessConfiguration): Evidence {
    return evidenceOf(record, configuration, {
      isEachEventNew: true,
      isOutdated: (event) => {
        const origin = originOf(event.id)
        if (origin === undefined) return false
        const ends = this.#dependencies.tables.eventsOf(origin.node, endsOf(event.kind), event.subject)
        return ends.some((id) => isBefore(origin, originOf(id)))
      },
    })
  }

  /** If `work` throws, its writes are rolled back and the copy in memory is read again. */
  #transact<T>(work: () => T): T {
    try {
      return this.#dependencies.storage.transactionSync(work)
    } catch (error) {
      this.#load()
      throw error
    }
  }

  /**
   * The record of a new cluster. If the name was used before, the old lease epochs are kept, but the witness
   * gets a new incarnation, which nodes quarantine (SPEC W6).
   */
  #createRecord(): void {
    const { tables, restore: id } = this.#dependencies
    const fresh = { ...newRecord(crypto.randomUUID(), readClock()), restore: id === undefined ? id : { id } }
    const previous = tables.record()
    if (previous === undefined) return tables.createRecord(JSON.stringify(fresh))
    const { leases }: WitnessRecord = JSON.parse(previous.text)
    tables.replaceRecord(previous.revision, JSON.stringify({ ...fresh, leases }))
  }

  #load(): void {
    const { sql } = this.#dependencies
    const before = sql.rowsRead
    this.#known = this.#read()
    if (this.#known === undefined) return
    this.#reload()
    this.#known = this.#withUsage(this.#known, sql.rowsRead - before + rowsBesideLoad)
  }

  #reload(): void {
    this.#isLoaded = false
    attempt("the alerts could not be read", () => this.requireLoaded())
  }

  /** Adds the usage since the record was written. */
  #withUsage(known: KnownCluster, rowsPerWake: number): KnownCluster {
    const { record, configuration, revision } = known
    const now = readClock()
    const stored = attempt("the quota usage could not be read", () => this.#usage.read())
    this.#unrecorded = metered(stored?.revision === revision ? stored.meter : emptyMeter(now), now, {})
    const heard = Object.values(record.watch.sites).filter(({ kind }) => kind !== "silent").length
    const wake = { storedAt: record.storedAt, now, heard, rowsPerWake }
    const meter = withKeepalives(metered(record.meter, now, this.#unrecorded), configuration, wake)
    const isUnlimited = this.#dependencies.hasQuota() ? undefined : true
    return { ...known, record: { ...record, meter: { ...meter, isUnlimited } } }
  }

  #read(): KnownCluster | undefined {
    const { tables } = this.#dependencies
    if (!tables.exist() || tables.isSealed()) return undefined
    const configuration = tables.configuration()
    const stored = tables.record()
    if (configuration === undefined || stored === undefined) return undefined
    const parsed = parseConfiguration(configuration.text)
    assert(parsed.kind === "ok", "a configuration is checked before it is stored")
    const record: WitnessRecord = JSON.parse(stored.text)
    const { restore: id } = this.#dependencies
    const restore = id === undefined || id === record.restore?.id ? record.restore : newRestore(id)
    return {
      cluster: configuration.cluster,
      configuration: parsed.value,
      record: { ...record, restore, watch: recalled(record.watch) },
      revision: stored.revision,
    }
  }
}

/** For work that must not cost a vote. Logs a failure, and then returns `undefined`. */
function attempt<T>(message: string, work: () => T): T | undefined {
  try {
    return work()
  } catch (error) {
    console.error({ message, error: String(error) })
    return undefined
  }
}
