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
 */
import { assert } from "../../protocol/assert.ts"
import { endsOf } from "../../protocol/events/catalogue.ts"
import { type WallTime, wallTime } from "../../protocol/units.ts"
import { type Evidence, isBefore, noEvidence, originOf } from "../alerts/evidence.ts"
import type { PlacedEvent } from "../alerts/incidents.ts"
import { parseConfiguration, type WitnessConfiguration } from "../arbiter/configuration.ts"
import { newRestore } from "../arbiter/restore.ts"
import { readClock } from "../common/clock.ts"
import type { Place } from "../common/place.ts"
import { Counter } from "../storage/counters.ts"
import { withTrimming } from "../storage/history.ts"
import type { Tables } from "../storage/schema.ts"
import type { CountedSql } from "../storage/sql.ts"
import { type DeletedCluster, deletedCluster } from "./configuring.ts"
import { clearHandover, type Handover, readHandover, storeHandover, successorIn } from "./handover.ts"
import { type Counts, emptyMeter, type Meter, metered, withKeepalives } from "./meter.ts"
import { newRecord, type Receipt, type WitnessRecord } from "./record.ts"
import { standingOf } from "./watch/evidence.ts"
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
  /** Applies new events to the alerts, within the open transaction. */
  readonly takeEvents: (events: readonly PlacedEvent[], evidence: Evidence, now: WallTime) => void
  /** Whether the evidence changes an incident without a new event. */
  readonly isNews: (evidence: Evidence) => boolean
  /** Called after the state was read from storage, so that other copies in memory are read again too. */
  readonly loaded: () => void
}

/** Rows that a keepalive reads before and after the state is loaded. */
const rowsBesideLoad = 7

export class ClusterStore {
  readonly #dependencies: StoreDependencies
  #known: KnownCluster | undefined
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

  /** Runs one pure decision and its write in one transaction (W2). If it throws, no answer may be sent. */
  commit<Decision extends Pick<Receipt, "record" | "events" | "storing" | "configuration">>(
    now: WallTime,
    decide: (known: KnownCluster) => Decision,
  ): Decision {
    const { sql, tables } = this.#dependencies
    const known = this.#known
    assert(known !== undefined, "only a configured cluster decides")
    const { decision, next } = this.#transact(() => {
      const decision = decide(known)
      const events = tables.unknownEvents(decision.events)
      const evidence = this.#evidence(decision.record, decision.configuration ?? known.configuration)
      const isNews = events.length > 0 || this.#dependencies.isNews(evidence)
      if (decision.storing === "not-needed" && !isNews) {
        return { decision, next: { ...known, record: decision.record } }
      }
      const record = { ...decision.record, storedAt: now }
      const replaced = tables.replaceRecord(known.revision, JSON.stringify(record))
      assert(replaced, "the stored record is the one that the decision was based on")
      const configuration = decision.configuration ?? known.configuration
      if (decision.configuration !== undefined)
        tables.storeConfiguration(known.cluster, JSON.stringify(decision.configuration))
      if (isNews) withTrimming(sql, () => this.#storeEvents(events, evidence, now))
      return { decision, next: { ...known, configuration, record, revision: known.revision + 1 } }
    })
    this.#known = next
    if (next.revision !== known.revision) this.#unrecorded = emptyMeter(now)
    this.count(sql.takeCounts(), now)
    return decision
  }

  /** Changes alerts only: `work` and the events that it returns, in one transaction. */
  commitAlerts(now: WallTime, work: () => readonly PlacedEvent[]): void {
    const { sql, tables } = this.#dependencies
    const known = this.#known
    // A delivery attempt may finish after its cluster was deleted.
    const evidence = known === undefined ? noEvidence : this.#evidence(known.record, known.configuration)
    const write = (): void => this.#storeEvents(tables.unknownEvents(work()), evidence, now)
    this.#transact(() => withTrimming(sql, write))
    this.count(sql.takeCounts(), now)
  }

  /** Runs a request other than a post, and stores what it cost. `undefined` if there is no such cluster. */
  async serve<Answer>(work: (known: KnownCluster) => Promise<Answer>): Promise<Answer | undefined> {
    this.count({ calls: 1 }, readClock())
    if (this.#known === undefined) return undefined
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
    try {
      this.#usage.store({ revision: this.#known.revision, meter: this.#unrecorded })
    } catch (error) {
      console.error({ message: "the quota usage could not be stored", error: String(error) })
    }
    sql.takeCounts()
  }

  #storeEvents(events: readonly PlacedEvent[], evidence: Evidence, now: WallTime): void {
    for (const event of events) this.#dependencies.tables.storeEvent(event, now)
    this.#dependencies.takeEvents(events, evidence, now)
  }

  #evidence({ watch }: WitnessRecord, configuration: WitnessConfiguration): Evidence {
    return {
      isEachEventNew: true,
      standing: (condition) => standingOf(condition, watch, configuration),
      isOutdated: (event) => {
        const origin = originOf(event.id)
        if (origin === undefined) return false
        const ends = this.#dependencies.tables.eventsOf(origin.node, endsOf(event.kind), event.subject)
        return ends.some((id) => isBefore(origin, originOf(id)))
      },
    }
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
    const { sql, loaded } = this.#dependencies
    const before = sql.rowsRead
    this.#known = this.#read()
    if (this.#known === undefined) return
    loaded()
    this.#known = this.#withUsage(this.#known, sql.rowsRead - before + rowsBesideLoad)
  }

  /** Adds the usage since the record was written. */
  #withUsage(known: KnownCluster, rowsPerWake: number): KnownCluster {
    const { record, configuration, revision } = known
    const now = readClock()
    const stored = this.#usage.read()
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
