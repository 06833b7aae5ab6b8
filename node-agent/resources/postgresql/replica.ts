/**
 * Implements the verbs of `../replica.ts` for PostgreSQL. They run one at a time, and each reports a reason
 * when it fails.
 *
 * A node without data has no server to run. It is treated as an empty replica until it takes a base backup
 * from the primary, or becomes the first primary of a new database.
 */

import { addressesOf } from "../../../protocol/configuration/node-addresses.ts"
import { attempt } from "../../../protocol/result.ts"
import type { Millis } from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import type { InstanceDetails, InstanceNote, Keep, Position } from "../../core/step/replica.ts"
import type { DriverContext, Right } from "../context.ts"
import type { Peer, Progress, ReplicaResource, RoleFinding } from "../replica.ts"
import type { Waits } from "../waits.ts"
import { Adoption } from "./adoption/adoption.ts"
import { initdbOptions } from "./adoption/initdb.ts"
import { needsOf } from "./adoption/listening.ts"
import { missing } from "./agent-settings.ts"
import { Consumers } from "./consumers.ts"
import { provideDirectory } from "./data/beside.ts"
import { divergedData } from "./data/diverged.ts"
import { assertEmpty, fullFolderOf } from "./data/layout.ts"
import { defectOf, isRecoverable, noteOnData, recover } from "./data/recovery.ts"
import type { PostgresqlResource } from "./description.ts"
import { installationOf, notInstalled } from "./installation.ts"
import { Instance } from "./instance.ts"
import { PostgresqlOperations } from "./operations/operations.ts"
import { Crashes } from "./primary/crashes.ts"
import { markableOf } from "./primary/markable.ts"
import { isReplica, promote } from "./primary/promotion.ts"
import { senderAddress } from "./primary/senders.ts"
import { shutDownCleanly } from "./primary/shutdown.ts"
import { confirmationBy, hasWaitingCommit } from "./primary/waiting.ts"
import { RoleCheck } from "./role-check.ts"
import { hungDisk } from "./server.ts"
import { ifNotAccepting, type Rows } from "./session.ts"
import { reserveSlots } from "./slots/primary.ts"
import { readControlFile } from "./standby/control-file.ts"
import { noteSetAside } from "./standby/copying.ts"
import { follow, followNobody, replicaName } from "./standby/following.ts"
import { positionOf } from "./standby/position.ts"
import { Rejoining } from "./standby/rejoining.ts"
import { noteUnopened } from "./standby/timelines.ts"
import { parsePosition } from "./standby/wal.ts"
import { cancellable, limited, question } from "./verbs.ts"
import { Work } from "./work.ts"

export class PostgresqlReplica implements ReplicaResource {
  readonly operations: PostgresqlOperations
  readonly #context: DriverContext
  readonly #instance: Instance
  readonly #check: RoleCheck
  readonly #adoption: Adoption
  readonly #consumers: Consumers
  readonly #timeLimit: Millis
  readonly #work: Work
  readonly #rejoining: Rejoining
  /** The instance was started without data. */
  #waitsForData = false
  /** Whether there was data when the position was last reported. */
  #hadData = false
  /** The offset that was last reported. A promotion has to reach it (SPEC PG9). */
  #reported = 0
  /** The synchronous standbys to set once there is data. */
  #noted: readonly string[] = []
  /** During a promotion the instance is reported as a replica, until it is open. */
  #isPromoting = false
  /** Epoch of this process's last promotion. It is not visible in the database until the primary is open. */
  #epoch: string | undefined
  /** The timeline before the last promotion, as long as writes have been blocked ever since (SPEC PG4.4). */
  #blockedAfter: number | undefined
  /** The postmaster at the last call of `progress`. */
  #seenPid: number | undefined

  constructor(config: PostgresqlResource, context: DriverContext) {
    const network = {
      node: context.environment.QUORUMBEAT_NODE ?? "",
      addresses: (node?: string) =>
        addressesOf(context.nodes().filter(({ name }) => node === undefined || name === node)),
      passwords: context.replicationPasswords,
      needs: () => {
        const nodes = context.nodes().filter(({ id }) => context.serviceNodes().includes(id))
        const self = nodes.find(({ name }) => name === context.environment.QUORUMBEAT_NODE)
        return needsOf(self, nodes, context.serviceResources ?? [])
      },
    }
    this.#context = context
    this.#instance = new Instance({ config, network, service: context.service, printed: context.log })
    this.#check = new RoleCheck(this.#instance)
    this.#consumers = new Consumers(this.#instance)
    this.#adoption = new Adoption(this.#instance)
    this.#work = new Work(context, this.#instance.notes)
    this.#rejoining = new Rejoining(this.#instance, this.#work, context.service)
    this.#timeLimit = config.monitorTimeout
    const crashes = new Crashes(this.#instance)
    this.operations = new PostgresqlOperations({
      instance: this.#instance,
      work: this.#work,
      context,
      verbs: this,
      crash: {
        isRecovering: () => crashes.isRecovering(this.#check.promoted),
        recover: (signal) => {
          this.#consumers.close()
          return crashes.recover(signal)
        },
      },
      reinit: (primary, how, signal) =>
        this.#replace(signal, () => this.#rejoining.reinit(primary, how, signal)),
    })
  }

  get waits(): Waits {
    return this.#instance.waits
  }

  watchExit(listener: () => void): void {
    this.#instance.exited = listener
  }

  /** The next check applies the settings. */
  configure(config: PostgresqlResource): void {
    this.#instance.options = { ...this.#instance.options, config }
  }

  maintain(isOn: boolean): void {
    this.#check.replay.isMaintained = isOn
  }

  start(signal: AbortSignal): Promise<void> {
    return cancellable(signal, async () => {
      await recover(this.#instance, this.#work, signal)
      if (!this.#instance.hasData) {
        this.#waitsForData = true
        return
      }
      if (this.#adoption.isPending) return await this.#adoption.start(signal)
      if (this.#instance.isRunning) {
        const isStandby = (): Promise<boolean> => isReplica(this.#instance).catch(ifNotAccepting(true))
        if (this.#instance.settings().phase === "replica" && (await this.#ask(isStandby)))
          return followNobody(this.#instance)
        await this.#instance.shutDown(signal)
      }
      await this.#instance.start(signal)
    })
  }

  stop(signal: AbortSignal): Promise<void> {
    return cancellable(signal, async () => {
      this.#waitsForData = false
      this.#instance.guard.ordered = undefined
      this.#check.promoted = undefined
      this.#check.replay.clear()
      this.#consumers.close()
      if (!this.#adoption.isPending) await this.#instance.end()
      // Without this record, a rejoin assumes acknowledged writes. That is safe, so a failure is ignored.
      attempt(() => this.#noteIfAlwaysBlocked())
    })
  }

  #noteIfAlwaysBlocked(): void {
    const before = this.#blockedAfter
    this.#blockedAfter = undefined
    if (before === undefined || this.#epoch === undefined) return
    const history = this.#instance.wal.history()
    const isOwnTimeline = history.at(-2)?.timeline === before
    if (isOwnTimeline) noteUnopened(this.#instance, history, this.#epoch)
  }

  monitor(): Promise<RoleFinding> {
    return this.#ask(async () => {
      if (!this.#isPromoting) this.operations.pending.look()
      const isReady = this.#waitsForData && !this.#instance.hasData && !isRecoverable(this.#instance)
      if (!this.#instance.isRunning) {
        this.#check.replay.clear()
        this.#consumers.close()
        return { kind: isReady ? "replica" : "stopped" }
      }
      if (this.#isPromoting || this.#adoption.watch()) return { kind: "replica" }
      const found = await this.#check.find(() => this.#isPromoting)
      // A promotion may have begun during the check.
      if (this.#isPromoting) return { kind: "replica" }
      this.#consumers.checked(found)
      return found
    })
  }

  follow(primary: Peer | undefined, signal: AbortSignal): Promise<"following" | "diverged"> {
    return cancellable(signal, async () => {
      this.#check.followed = undefined
      const { isUnfinished } = this.#instance
      await recover(this.#instance, this.#work, signal)
      if (!this.#instance.hasData) return "diverged"
      if (isUnfinished && !this.#instance.isRunning) await this.#instance.start(signal)
      const isUnmanaged = this.#adoption.isPending
      if (primary === undefined) {
        if (!isUnmanaged) followNobody(this.#instance)
        return "following"
      }
      if (isUnmanaged) await this.#adoption.beforeFollowing(primary, signal)
      const relation = await this.#instance.within(
        `the answer of ${primary.name} as the primary`,
        signal,
        (own) => follow(this.#instance, primary, own),
      )
      if (relation.kind !== "contained") return "diverged"
      for (const topic of ["promotion", "room"]) this.#instance.notes.set(topic, undefined)
      this.#check.followed = primary
      return "following"
    })
  }

  rejoin(primary: Peer, signal: AbortSignal, keep: Keep, markOffset?: number): Promise<void> {
    return this.#replace(signal, () => this.#rejoining.rejoin(primary, { keep, markOffset }, signal))
  }

  async #replace(signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    const note = (): void => this.#instance.notes.set("data", noteOnData(this.#instance))
    this.#reported = 0
    this.#check.followed = undefined
    note()
    await cancellable(signal, work).finally(note)
  }

  position(): Promise<Position> {
    return this.#ask(async (signal) => {
      // The keeper asks again, and then gets the position of the recovered data.
      if (isRecoverable(this.#instance)) throw new Error("the data is being replaced")
      this.#hadData = this.#instance.hasData
      // Without a position the cluster chooses no primary (SPEC RS18).
      if (this.#adoption.isPending) await this.#adoption.assertPossible()
      const position = this.#hadData ? await positionOf(this.#instance, signal) : { epoch: "0", offset: 0 }
      this.#reported = position.offset
      return position
    })
  }

  progress(): Promise<Progress> {
    return this.#ask(async () => {
      this.#noticeExit()
      const rows =
        await this.#instance.query(`SELECT '', pg_current_wal_flush_lsn(), pg_current_wal_insert_lsn(),
        pg_size_bytes(current_setting('wal_segment_size')), '' UNION ALL
        SELECT application_name, flush_lsn, replay_lsn, 0, ${senderAddress}
        FROM pg_stat_replication WHERE flush_lsn IS NOT NULL`)
      // Its standbys cannot follow such a server, and must not leave the in-sync set for that (SPEC PG21).
      if (!this.#isPromoting && (this.#check.promoted ?? this.#instance.pid) !== this.#instance.pid)
        throw new Error("the agent has not promoted this server")
      const genuine = rows.filter(
        ([name = "", , , , from = ""]) => !this.#instance.senders.isCopy(name, from),
      )
      const all = genuine.map(([name = "", flushed = "", replayed = ""]) => {
        return { name, offset: parsePosition(flushed), applied: parsePosition(replayed || flushed) }
      })
      this.#epoch ??= await this.#instance.epoch()
      const replicas = all.flatMap(({ name, ...reached }) => {
        const [node = "", itsEpoch] = name.split(" ")
        return itsEpoch === this.#epoch ? [{ name: node, ...reached }] : []
      })
      const [, flush = "", insert = "", segment] = rows.find(([name]) => name === "") ?? []
      const flushed = parsePosition(flush)
      const inserted = parsePosition(insert)
      const markable = markableOf({ flushed, inserted, segmentBytes: Number(segment) })
      const identity = readControlFile(this.#instance.data).system
      const isCommitWaiting = this.#noted.includes(missing) && (await hasWaitingCommit(this.#instance))
      // A client that cancels its wait is told that the commit has succeeded.
      if (isCommitWaiting) this.#blockedAfter = undefined
      return { offset: flushed, replicas, markable, identity, ...(isCommitWaiting && { isCommitWaiting }) }
    })
  }

  /** A server that another process has started exits without an event here. Each exit is reported once. */
  #noticeExit(): void {
    const before = this.#seenPid
    this.#seenPid = this.#instance.pid
    if (before !== undefined && this.#seenPid === undefined) this.#instance.exited()
  }

  details(): Promise<InstanceDetails> {
    return this.#ask(async () => {
      const diverged = divergedData(this.#instance)
      noteSetAside(this.#instance, diverged)
      this.#instance.notes.set("data", noteOnData(this.#instance))
      // On other nodes this is an obstacle. A primary runs on until it needs another WAL segment.
      const full = this.#check.promoted === undefined ? undefined : fullFolderOf(this.#instance.data)
      const text = `no space left in ${full}, so writes may fail`
      this.#instance.notes.set("space", full === undefined ? undefined : { effect: "fault", text })
      const query = (): Promise<Rows> => this.#instance.query(timelineQuery).catch(ifNotAccepting([]))
      const [[timeline] = []] = this.#instance.isRunning ? await query() : []
      return { timeline: timeline === undefined ? undefined : Number(timeline), diverged }
    })
  }

  notes(): readonly InstanceNote[] {
    return this.#instance.notes.all
  }

  waitFor(nodes: readonly Peer[], lacking: number, signal: AbortSignal): Promise<void> {
    const names = nodes.map(({ name, epoch }) => replicaName(name, epoch))
    const replicas = lacking > 0 ? [...names, missing] : names
    return cancellable(signal, async () => {
      this.#noted = replicas
      if (lacking === 0) this.#blockedAfter = undefined
      // During a promotion, data that the agent has never run is that of an unfinished initdb.
      if (!this.#instance.hasData || (this.#isPromoting && this.#adoption.isPending)) return
      if (this.#adoption.isPending) await this.#adoption.beforePromotion(signal)
      const what = confirmationBy(names)
      await this.#instance.within(what, signal, (own) => this.#instance.guard.waitFor(replicas, own))
    })
  }

  promote(right: Right, signal: AbortSignal): Promise<void> {
    return cancellable(signal, async () => {
      this.#isPromoting = true
      this.#epoch = right.epoch
      // After a crash the server is a standby again, and must not connect to its old primary.
      this.#check.followed = undefined
      try {
        const defect = defectOf(this.#instance)
        if (defect !== undefined) throw new Error(defect)
        // A copy may have been cancelled for this promotion.
        await recover(this.#instance, this.#work, signal)
        this.#instance.notes.set("room", undefined)
        // The cluster chose this node because of that data.
        if (this.#hadData && !this.#instance.hasData)
          throw new Error(`the data in ${this.#instance.data} has disappeared`)
        if (!this.#instance.hasData) await this.#create(signal)
        await this.#instance.within("the creation of slots", signal, () => reserveSlots(this.#instance))
        const before = this.#instance.wal.history().at(-1)?.timeline
        const lists = [this.#noted, this.#instance.settings().waitsFor]
        this.#blockedAfter = lists.every((each) => each.includes(missing)) ? before : undefined
        await this.#instance.reloads
          .needed(signal, (own) =>
            promote(this.#instance, right.epoch, () => this.#context.rightUntil(right), own, this.#reported),
          )
          .catch((cause) => {
            this.#blockedAfter = undefined
            throw cause
          })
        this.#check.replay.clear()
        this.#check.promoted = this.#instance.pid
      } finally {
        this.#isPromoting = false
      }
    })
  }

  /** A checkpoint now shortens the shutdown checkpoint, during which clients have to wait. */
  async prepare(): Promise<void> {
    const session = this.#instance.connect()
    await this.waits.during("a checkpoint before the switchover", () =>
      session.query("CHECKPOINT").finally(() => session.close()),
    )
    await this.#instance.readAhead.read()
  }

  demote(signal: AbortSignal): Promise<void> {
    const time = this.#instance.options.config.stopTimeout
    const reason = `the shutdown took longer than ${time} ms (stop_timeout_ms)`
    const limit = { time, reason, late: () => this.#instance.close() }
    return limited(limit, signal, (own) => shutDownCleanly(this.#instance, own))
  }

  async obstacle(): Promise<Obstacle | undefined> {
    const { data } = this.#instance
    const { config } = this.#instance.options
    if (this.#instance.isDiskHung) return { cause: "cannot-write", detail: hungDisk(data) }
    if (installationOf(config) === undefined) return { cause: "no-program", detail: notInstalled(config) }
    const frozen = await this.#instance.reloads.problem()
    if (frozen !== undefined) return { cause: "invalid-settings", detail: frozen }
    const full = this.#instance.hasData ? fullFolderOf(data) : undefined
    return full === undefined ? undefined : { cause: "cannot-write", detail: `no space left in ${full}` }
  }

  close(): void {
    this.#instance.guard.cancel()
    this.#consumers.close()
    this.#instance.close()
  }

  #ask<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return question(work, this.#timeLimit, () => this.#instance.close())
  }

  /** Runs initdb. The new server starts as a standby, like every other. */
  async #create(signal: AbortSignal): Promise<void> {
    const { data, owner } = this.#instance
    const { walDirectory } = this.#instance.options.config
    for (const folder of [data, walDirectory ?? data]) {
      assertEmpty(folder)
      provideDirectory(owner, folder)
    }
    const options = initdbOptions(this.#instance.options.config)
    const wal = walDirectory === undefined ? [] : [`--waldir=${walDirectory}`]
    await this.#work.run(
      "creating the database",
      this.#instance.command("initdb", ...wal, ...options),
      signal,
    )
    await this.#instance.start(signal)
    await this.#instance.guard.waitFor(this.#noted, signal)
    this.#instance.options.printed(`created a new database in ${data}, which belongs to ${owner.name}`)
  }
}

/** A standby's WAL receiver knows a new timeline before the next checkpoint does. */
const timelineQuery = `SELECT CASE WHEN pg_is_in_recovery()
  THEN coalesce((SELECT received_tli FROM pg_stat_wal_receiver), (SELECT timeline_id FROM pg_control_checkpoint()))
  ELSE ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int END`
