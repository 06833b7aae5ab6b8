/**
 * The rules for a disk that DRBD replicates between two nodes (SPEC DR). Operators' own devices
 * (`../ocf/drbd.ts`) and mirrored directories (`../directory/`) differ only in how the disk is set up, and in
 * where it has its position.
 *
 * A primary that loses its peer suspends all writes. They go on once the peer has left the in-sync set. If
 * the primary loses its right instead, its programs are killed before the writes are given up.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { NodeConfig, ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { reasonOf } from "../../../protocol/result.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import type { InstanceNote, Position } from "../../core/step/replica.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import type { DriverContext, Right } from "../context.ts"
import { Notes } from "../notes.ts"
import type { Peer, Progress, ReplicaResource, RoleFinding } from "../replica.ts"
import { Drbd, readVolumes, toolsProblem, type Volume } from "./commands.ts"
import { connectionNote, resyncNote } from "./notes.ts"
import type { Records } from "./records.ts"
import { type DiskState, HangWatch, stateOf } from "./state.ts"
import { Tools } from "./tools.ts"
import { killUsers, mappedOn } from "./users.ts"

/** Times in ms between two looks at DRBD's state: while a verb waits, and otherwise. */
const pollInterval = 50
const tendInterval = 500

/** Time in ms that DRBD gets to resume writes by itself when the peer is back. */
const needlessAfter = 2_000

/** The values of the record `stale`. */
export const staleness = { failed: "failed", unflushed: "unflushed" }

export const noData: Position = { epoch: "0", offset: 0 }

/** Tests replace the kernel. */
export interface Kernel {
  readonly volumes: () => readonly Volume[]
  readonly killUsers: typeof killUsers
  readonly mappedOn: typeof mappedOn
}

export const realKernel: Kernel = { volumes: () => readVolumes(), killUsers, mappedOn }

export abstract class DrbdReplica implements ReplicaResource {
  /** DRBD itself takes longer to notice that its peer is gone. */
  readonly progressInterval = 500
  protected readonly context: DriverContext
  protected readonly tools: Tools
  protected readonly drbd: Drbd
  protected readonly records: Records
  protected readonly shown = new Notes()
  readonly #config: ResourceConfig
  readonly #kernel: Kernel
  readonly #hangs = new HangWatch()
  readonly #timer: NodeJS.Timeout
  /** The nodes of the last `waitFor`. A new control process knows none until the core repeats the order. */
  #awaited: readonly Peer[] | undefined
  /** A verb is changing the role, so nothing else may connect the disk or resume its writes. */
  #isChanging = false
  #isFollowing = false
  /** The disk is detached, and it is settled whether it lacks acknowledged writes. */
  #isLossJudged = false
  #isHung = false
  /** Since when writes are suspended although the peer is in sync. */
  #needlessSince: number | undefined
  #mending: Promise<void> | undefined
  #tending: Promise<void> | undefined
  /** The failures that were logged since the last start. */
  readonly #logged = new Set<string>()
  #onFailure: (() => void) | undefined

  constructor(config: ResourceConfig, context: DriverContext, records: Records, kernel: Kernel) {
    this.#config = config
    this.#kernel = kernel
    this.context = context
    this.records = records
    this.tools = new Tools(config, context)
    this.drbd = new Drbd(this.tools)
    this.#timer = setInterval(() => this.#tick(), tendInterval).unref()
  }

  protected abstract get minors(): readonly number[]
  /** Names the port of the replication for operators. */
  protected abstract get portText(): string
  /** Attaches the disk as a secondary without a connection. */
  protected abstract setUp(signal: AbortSignal): Promise<void>
  /** Succeeds if nothing is set up. */
  protected abstract tearDown(signal: AbortSignal): Promise<void>
  /** `attempt` counts from 0, and selects the secret. `discards`: the peer wins after a split brain. */
  protected abstract connect(attempt: number, discards: boolean): Promise<void>
  /** How many secrets the peer may have. Each is tried twice, because a refused peer takes a new one. */
  protected abstract get secrets(): number
  protected abstract disconnect(): Promise<void>
  /** The position of a disk that is not the primary. Leaves the next higher offset unused. */
  protected abstract storedPosition(state: DiskState): Promise<Position>
  /** The primary's offset in this epoch, or undefined if the disk has none. */
  protected abstract writtenOffset(epoch: string | undefined): number | undefined
  /** Makes the disconnected disk the primary. `promoteDisk` does DRBD's part. */
  protected abstract becomePrimary(right: Right, signal: AbortSignal): Promise<void>
  /** The disk has the data of this activation, as its primary or because it is connected to it. */
  protected belongTo?(epoch: string): Promise<void>
  /** Called before the disk may receive writes, and once it receives no more. */
  protected beforeReceiving?(): Promise<void>
  protected afterReceiving?(): Promise<void>
  /** Makes the disk follow although it may have the only copy of acknowledged writes (SPEC DR6). */
  protected abstract replaceDiverged(primary: Peer, signal: AbortSignal): Promise<void>
  /** Whether the disk's users are ended or fenced for certain by the time that suspended writes are. */
  protected abstract get mayGiveUpWrites(): boolean
  /** Regular work while the disk is up. It may take long, and a stop waits for it. */
  protected abstract tend(state: DiskState): Promise<void>

  async start(signal: AbortSignal): Promise<void> {
    if (this.look().isUp) await this.stop(signal)
    await this.changing(() => this.setUp(signal))
    await this.records.reserve("shared", "stale")
    this.#logged.clear()
  }

  async stop(signal: AbortSignal): Promise<void> {
    // DRBD forgets with the stop that the disk had failed.
    if (this.look().hasLostDisk) await this.records.reserve("stale").catch((cause) => this.#complain(cause))
    await this.changing(() => this.tearDown(signal))
    this.#isLossJudged = false
    for (const topic of ["resync", "connection"]) this.shown.set(topic, undefined)
  }

  async monitor(): Promise<RoleFinding> {
    const state = this.look()
    if (!state.isUp) return { kind: "stopped" }
    const reason = this.failure(state)
    if (reason !== undefined) return { kind: "failed", reason }
    return { kind: state.isPrimary ? "primary" : "replica" }
  }

  watchExit(listener: () => void): void {
    this.#onFailure = listener
  }

  async follow(primary: Peer | undefined, signal: AbortSignal): Promise<"following" | "diverged"> {
    this.#isFollowing = false
    if (primary !== undefined) return (await this.#receive(primary, false, signal)) ? "following" : "diverged"
    await this.part()
    return "following"
  }

  async rejoin(primary: Peer, signal: AbortSignal): Promise<void> {
    if (this.look().isReceiving) return
    if (await this.mayDiscard()) {
      await this.part()
      if (await this.#receive(primary, true, signal)) return
    }
    await this.replaceDiverged(primary, signal)
  }

  async position(hasPrimary = false): Promise<Position> {
    const before = this.look()
    if (!before.isUp || before.hasLostDisk) throw new Error("DRBD has no disk")
    // An old primary that returns must not begin a resync before the next one is chosen (SPEC DR3).
    if (!hasPrimary && !before.isReceiving && !before.isPrimary) await this.part()
    const state = this.look()
    const stored = await this.storedPosition(state)
    if (!state.isUsable || stored.offset === 0) return stored
    const isAhead = await this.#hasOwnGeneration()
    const stale = this.records.get("stale")
    // A disk that went on without the primary's has more than that one, whatever its cache has lost.
    const isStale = stale === staleness.failed || (stale === staleness.unflushed && !isAhead)
    return { epoch: isStale ? "0" : stored.epoch, offset: stored.offset + (isAhead ? 1 : 0) }
  }

  async waitFor(nodes: readonly Peer[], _missing: number, signal: AbortSignal): Promise<void> {
    if (nodes.length === 0) await this.records.set("shared", "")
    this.#awaited = nodes
    // A release that was begun under the last order must not come after this one has taken effect.
    await this.#mending
    if (this.look().isPrimary) {
      await this.#mend()
      await this.#until((state) => nodes.length === 0 || state.isMirrored, signal)
    }
    if (nodes.length > 0 && this.#awaited === nodes) await this.records.set("shared", this.peer?.name ?? "")
  }

  async promote(right: Right, signal: AbortSignal): Promise<void> {
    await this.changing(async () => {
      await this.part()
      await this.becomePrimary(right, signal)
      await this.records.set("stale", "")
      if (this.peer !== undefined) await this.connect(0, false)
    })
    // A peer that does not connect leaves the in-sync set, and another `waitFor` reports that.
    await this.#until((state) => state.isMirrored || this.#awaited?.length === 0, signal)
    await this.belongTo?.(right.epoch)
  }

  async progress(epoch: string | undefined): Promise<Progress> {
    // The peer has this offset if it is still mirrored afterwards.
    const written = this.writtenOffset(epoch)
    const { isUp, isPrimary, isMirrored } = this.look()
    if (!isUp) throw new Error("DRBD has no disk")
    void this.#mend().catch((cause) => this.#complain(cause))
    const offset = written ?? 0
    const name = isPrimary && isMirrored ? this.peer?.name : undefined
    return { offset, markable: written, replicas: name === undefined ? [] : [{ name, offset }] }
  }

  async demote(): Promise<void> {
    // Everything that the file system has written is already on both nodes.
  }

  /** SPEC DR2. DRBD cannot fail a suspended write reliably, so no program may live to see it complete. */
  async releaseWrites(): Promise<void> {
    const { isSuspended, minors } = this.look()
    if (!isSuspended || !this.mayGiveUpWrites) return
    this.#awaited = undefined
    const killed = await this.#kernel.killUsers(minors)
    if (killed.length > 0)
      this.context.log(`writes are suspended, so processes were killed: ${killed.join(", ")}`)
    const { volumes } = this.look()
    // The peer is back, or the local disk is still busy. The keeper calls again.
    if (volumes.some(({ isSuspended, localRequests }) => !isSuspended || localRequests > 0)) return
    this.#isLossJudged = true
    for (const minor of minors) await this.drbd.dropDisk(minor)
    for (const minor of minors) await this.drbd.resume(minor)
    // LVM cannot deactivate a volume group whose metadata it can no longer read.
    const mapped = this.#kernel.mappedOn(minors)
    if (mapped.length > 0) await this.drbd.unmapWhenClosed(mapped)
  }

  async obstacle(): Promise<Obstacle | undefined> {
    const detail = toolsProblem()
    return detail === undefined ? undefined : { cause: "no-program", detail }
  }

  notes(): readonly InstanceNote[] {
    return this.shown.all
  }

  close(): void {
    clearInterval(this.#timer)
  }

  /** The service's other node. */
  protected get peer(): NodeConfig | undefined {
    const { nodes, serviceNodes, environment } = this.context
    return nodes().find(({ id, name }) => serviceNodes().includes(id) && name !== environment.QUORUMBEAT_NODE)
  }

  /** Reads DRBD's state, and remembers a failure of the disk (SPEC DR7). Spawns no process. */
  protected look(): DiskState {
    const { minors } = this
    const state = stateOf(this.#kernel.volumes().filter(({ minor }) => minors.includes(minor)))
    // An ordinary stop also detaches the disk, once it is neither connected nor the primary.
    const isInUse = state.isPrimary || !state.isStandAlone
    if (state.hasLostDisk && isInUse && !this.#isLossJudged) {
      this.#isLossJudged = true
      // Writes go on without this disk only if the peer has a usable one.
      const wasAlone = state.isPrimary && this.#awaited?.length === 0 && !state.isMirrored
      if (!wasAlone && !state.hasPeerLostDisk)
        void this.records.set("stale", staleness.failed).catch((cause) => this.#complain(cause))
    }
    return state
  }

  /** Why a disk that is up cannot keep its role. */
  protected failure(state: DiskState): string | undefined {
    if (state.hasLostDisk) return endings.diskLost
    // With `on-io-error pass_on`, DRBD keeps a disk that has failed a write.
    if (state.isPrimary && !state.isUsable) return "the local disk has failed a write"
    if (this.#isHung) return endings.diskHung
    // The keeper restarts the instance, and makes it follow again.
    return this.#isFollowing && state.isStandAlone ? "DRBD has dropped the connection" : undefined
  }

  /** SPEC DR4. Without a right, the caller must know that no other node can be promoted. */
  protected async promoteDisk(right: Right | undefined, signal: AbortSignal): Promise<void> {
    const { isUsable, text, minors } = this.look()
    if (!isUsable) throw new Error(`the data is not up to date: ${text}`)
    await this.drbd.promote(minors, right, signal)
  }

  /** SPEC DR6. */
  protected async mayDiscard(): Promise<boolean> {
    if (this.look().isIncomplete) return true
    // If this disk began no generation of its own, it is the peer that lacks one.
    return this.records.get("shared") !== "" && (await this.#hasOwnGeneration("every"))
  }

  /** Runs a step that changes the role or the disk, after the regular work has ended. */
  protected async changing(step: () => Promise<void>): Promise<void> {
    this.#isChanging = true
    this.#isFollowing = false
    try {
      const isBusy = (): boolean => this.#mending !== undefined || this.#tending !== undefined
      if (await pollUntil(isBusy, (busy) => !busy, this.#config.stopTimeout, pollInterval))
        throw new Error("an earlier request to the disk has not completed")
      await step()
    } finally {
      this.#isChanging = false
    }
  }

  async #hasOwnGeneration(which: "some" | "every" = "some"): Promise<boolean> {
    const all = await Promise.all(this.minors.map((minor) => this.drbd.generations(minor)))
    return all[which](({ bitmap }) => bitmap !== undefined)
  }

  /** Ends the connection. Two verbs may do that at once, and one of them then gets an error. */
  protected async part(): Promise<void> {
    if (!this.look().isStandAlone)
      await this.disconnect().catch((cause) => {
        if (!this.look().isStandAlone) throw cause
      })
    await this.afterReceiving?.()
  }

  /** Returns false if DRBD refuses the peer's data, as it does after a split brain. */
  async #receive(primary: Peer, discards: boolean, signal: AbortSignal): Promise<boolean> {
    await this.beforeReceiving?.()
    let earlier: string | undefined
    for (let attempt = 0; attempt < 2 * this.secrets; attempt += 1) {
      if (attempt === 1) earlier = await this.drbd.lastRefusal(this.minors)
      if (this.look().isStandAlone) await this.connect(attempt, discards)
      // The primary may still have to connect, too.
      if (!(await this.#until((state) => state.isReceiving || state.isStandAlone, signal)).isReceiving)
        continue
      await this.records.set("shared", "")
      await this.belongTo?.(primary.epoch)
      this.#isFollowing = true
      return true
    }
    if ((await this.drbd.lastRefusal(this.minors)) !== earlier) return false
    throw new Error("DRBD cannot connect: check the node's address and the port, and see the kernel's log")
  }

  async #until(holds: (state: DiskState) => boolean, signal: AbortSignal): Promise<DiskState> {
    const deadline = performance.now() + this.#config.startTimeout
    for (; ; await sleep(pollInterval)) {
      const state = this.look()
      if (signal.aborted) throw new Error("cancelled")
      if (holds(state)) return state
      if (!state.isUp || state.hasLostDisk) throw new Error("DRBD has no disk")
      if (performance.now() > deadline) throw new Error(`DRBD has not connected to its peer: ${state.text}`)
    }
  }

  /** On the primary: suspends or resumes writes as the set demands, and lets the peer connect again. */
  #mend(): Promise<void> {
    const { isPrimary, isSuspended, isStandAlone, isMirrored, hasPeerLostDisk, minors } = this.look()
    const now = performance.now()
    this.#needlessSince = isSuspended && isMirrored ? (this.#needlessSince ?? now) : undefined
    // DRBD suspends nothing when the peer's disk fails, and does not end a suspension that it has not begun.
    const suspends = !isSuspended && hasPeerLostDisk && (this.#awaited?.length ?? 0) > 0
    const isNeedless = now - (this.#needlessSince ?? now) > needlessAfter
    const resumes = isSuspended && (this.#awaited?.length === 0 || isNeedless)
    // DRBD drops the connection if the peer has diverged.
    const connects = isStandAlone && !this.#isChanging && !this.#isLossJudged && this.peer !== undefined
    if (!isPrimary || !(suspends || resumes || connects)) return Promise.resolve()
    const mend = async (): Promise<void> => {
      if (suspends) {
        for (const minor of minors) await this.drbd.suspend(minor)
        // Until now, DRBD has completed writes that only this disk has.
        await this.records.set("shared", "")
      }
      if (resumes) for (const minor of minors) await this.drbd.resume(minor)
      if (connects) await this.connect(0, false)
    }
    this.#mending ??= mend().finally(() => {
      this.#mending = undefined
    })
    return this.#mending
  }

  #tick(): void {
    const state = this.look()
    // An operator may have attached it again.
    if (state.isUsable && !state.isSuspended) this.#isLossJudged = false
    this.#isHung = this.#hangs.isHung(state, performance.now())
    if (this.#isChanging || !state.isUp) return
    if (state.isPrimary && (state.hasLostDisk || this.#isHung)) this.#onFailure?.()
    this.shown.set("resync", resyncNote(state))
    this.shown.set("connection", connectionNote(state, this.portText))
    const tend = async (): Promise<void> => {
      if (state.isReceiving && state.isUsable && state.isMirrored) await this.records.set("stale", "")
      await this.tend(state)
    }
    this.#tending ??= tend()
      .catch((cause) => this.#complain(cause))
      .finally(() => {
        this.#tending = undefined
      })
  }

  /** Logs a failure of work that is repeated, but only once. */
  #complain(cause: unknown): void {
    const reason = reasonOf(cause)
    if (!this.#logged.has(reason)) this.context.log(reason)
    this.#logged.add(reason)
  }
}
