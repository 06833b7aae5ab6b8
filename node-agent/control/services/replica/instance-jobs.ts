/**
 * The work that operators order for the local instance of a service with replicas, and their own work on it
 * during maintenance (SPEC RS31 to RS34).
 *
 * A job runs in this process, so it continues if the command that ordered it is interrupted.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { ResourceConfig } from "../../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import { comparePositions } from "../../../core/replicated/in-sync.ts"
import { type InstanceNote, type Position, primaryDown } from "../../../core/step/replica.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import { pollUntil } from "../../../host/kernel/waiting/poll.ts"
import type { Right } from "../../../resources/context.ts"
import { Notes } from "../../../resources/notes.ts"
import type { Operations, Peer, Reinit, ReplicaResource, RoleFinding } from "../../../resources/replica.ts"
import { failureOf } from "../../../resources/resource.ts"
import type { NodeStatus } from "../../../status/report/status.ts"
import { provenPosition } from "./proven-position.ts"

export const jobKinds = ["restart", "reinit", "reinit-delete-first", "release"] as const
export type JobKind = (typeof jobKinds)[number]

export interface Job {
  readonly kind: JobKind | "reopen"
  readonly state: "running" | "done" | "failed"
  /** The reason of a failure, or advice for the operator. */
  readonly text?: string | undefined
}

export interface JobsReport {
  /** Without operations, only a replica can restart. */
  readonly has_operations: boolean
  /** The latest job of this control process. */
  readonly job?: Job | undefined
}

/** The keeper, as jobs see it. */
export interface Kept {
  readonly role: () => "stopped" | "replica" | "primary" | "ended"
  /** The epoch of an open primary, and the last offset that it reported. */
  readonly written: () => Position | undefined
  /** The latest follow order has taken effect. */
  readonly isFollowing: () => boolean
  /** The replica has acknowledged writes that the primary lacks. */
  readonly isHeld: () => boolean
  /** The primary whose data may replace the local data (SPEC RS16). */
  readonly source: () => Peer | undefined
  /** Cancels the verb in progress. The follow order is carried out again afterwards. */
  readonly interrupt: () => void
  readonly exclusively: <Result>(verb: (signal: AbortSignal) => Promise<Result>) => Promise<Result>
  /** Runs a verb in place of a start, so that a promotion waits for it and does not cancel it. */
  readonly asStart: (verb: (signal: AbortSignal) => Promise<void>) => Promise<void>
  readonly log: (text: string) => void
}

/** Times in ms. A replica that does not confirm leaves the in-sync set after `patience_ms`. */
const leaveTimeout = 90_000
const followTimeout = 15_000
const reopenInterval = 3_000
const poll = 50
/** How often a primary is promoted after one crash before it counts as failed. */
const crashAttemptsMax = 3

export class InstanceJobs {
  readonly #replica: ReplicaResource
  readonly #config: ResourceConfig
  readonly #kept: Kept
  readonly #notes = new Notes()
  #job: Job | undefined
  #isMaintained = false
  /** The keeper must neither start the instance nor make it follow. */
  #hold: "reinit" | "release" | undefined
  /** The primary is down on purpose, for a limited time. */
  #isReturning = false
  /** How often a job has taken the primary down. */
  #downs = 0
  /** Why the primary was not promoted again. */
  #refusal: { readonly text: string; readonly retryAt: number } | undefined
  /** The position of the primary when it went down in maintenance, where its data may have been replaced. */
  #before: Position | undefined
  /** The epoch of the primary that did not come back after a crash. */
  #failedEpoch: string | undefined
  #service: NodeStatus["services"][number] | undefined
  #node = ""

  constructor(replica: ReplicaResource, config: ResourceConfig, kept: Kept) {
    this.#replica = replica
    this.#config = config
    this.#kept = kept
  }

  get notes(): readonly InstanceNote[] {
    if (this.#kept.role() !== "primary") this.#notes.set(primaryDown, undefined)
    return this.#notes.all
  }

  get report(): JobsReport {
    return { has_operations: this.#replica.operations !== undefined, job: this.#job }
  }

  get isPrimaryDown(): boolean {
    return this.notes.some(({ topic }) => topic === primaryDown)
  }

  /** An operator has given up the data of a kind that makes no copy of its own (SPEC RS38). */
  get awaitsRejoin(): boolean {
    return this.#job?.kind === "reinit" && this.#job.state === "running" && !this.#replica.operations
  }

  get isHolding(): boolean {
    return this.#hold !== undefined
  }

  get isMaintained(): boolean {
    return this.#isMaintained
  }

  set isMaintained(isOn: boolean) {
    this.#isMaintained = isOn
    if (!isOn) this.#notes.set("maintenance", undefined)
  }

  /** A released instance is a replica again as soon as the service is not about to be removed. */
  see({ node, services }: NodeStatus, service: string): void {
    this.#node = node.name
    this.#service = services.find(({ name }) => name === service)
    if (this.#hold === "release" && this.#job?.state !== "running" && !this.#mayRelease())
      this.#hold = undefined
  }

  /** Whether the keeper leaves a replica in this state to the operator (SPEC RS31). */
  leavesAlone(found: RoleFinding): boolean {
    const isLeft = this.#isMaintained && found.kind !== "replica"
    const text = `its replica is ${found.kind === "failed" ? `not usable: ${found.reason}` : "stopped"}`
    const fix = "Start it by hand, or end maintenance, and the agent starts it."
    this.#notes.set("maintenance", isLeft ? { effect: "no-failover", text, fix } : undefined)
    return isLeft
  }

  /** Checks the primary. One that was started by hand in maintenance is a replica, and is promoted again. */
  async checkPrimary(find: () => Promise<RoleFinding>): Promise<RoleFinding> {
    const before = this.#job
    const downs = this.#downs
    const found = this.#isReturning ? undefined : await find()
    // During the check, a job has begun, has taken the primary down or has ended.
    if (found === undefined || this.#job !== before || this.#downs !== downs) return { kind: "primary" }
    const { operations } = this.#replica
    const epoch = this.#kept.written()?.epoch
    const mayReturn = !this.#isMaintained && epoch !== undefined && epoch !== this.#failedEpoch
    if (found.kind === "replica" && mayReturn && operations?.crash?.isRecovering()) {
      if (before?.state !== "running") this.#run("reopen", () => this.#afterCrash(operations))
      return { kind: "primary" }
    }
    if (found.kind === "primary" || !this.#isMaintained) {
      this.#notes.set(primaryDown, undefined)
      this.#refusal = undefined
      return found
    }
    this.#before = this.#kept.written() ?? this.#before
    if (found.kind === "stopped") this.#refusal = undefined
    const state = { stopped: "it is stopped", replica: this.#refusal?.text ?? "it runs as a replica" }
    const again =
      operations === undefined ? "End" : "Start it by hand, and the agent promotes it again. Or end"
    this.#noteDown(
      found.kind === "failed" ? found.reason : state[found.kind],
      `${again} maintenance, and the service fails over.`,
    )
    const isDue = before?.state !== "running" && performance.now() >= (this.#refusal?.retryAt ?? 0)
    if (found.kind !== "stopped" && operations !== undefined && isDue)
      this.#run("reopen", () => this.#reopen(operations))
    return found
  }

  /** Data that has gone back during maintenance is below every floor, also afterwards (SPEC RS31.1). */
  verified(position: Position): Position {
    const before = this.#before
    return before !== undefined && comparePositions(position, before) < 0
      ? { ...position, epoch: "0" }
      : position
  }

  /** Returns the reason if the job cannot begin. Succeeds if a job of this kind is already running. */
  begin(kind: JobKind): string | undefined {
    if (this.#job?.state === "running")
      return this.#job.kind === kind ? undefined : `a ${this.#job.kind} is in progress`
    const { operations } = this.#replica
    const isPrimary = this.#kept.role() === "primary"
    if (kind !== "release" && this.#isMaintained) return "the service is in maintenance"
    if (kind === "restart" && !isPrimary) return this.#run(kind, () => this.#restartReplica())
    // The keeper calls `rejoin` for a held replica while this job runs (SPEC RS38).
    if (kind === "reinit" && operations === undefined && this.#kept.isHeld())
      return this.#run(kind, () => this.#untilFollowing())
    if (operations === undefined) return `resources of kind ${this.#config.kind} do not support this`
    if (kind === "restart") return this.#run(kind, () => this.#restartPrimary(operations))
    const how = kind === "reinit" ? "beside" : "delete-first"
    if (kind !== "release")
      return isPrimary ? "it has the primary" : this.#run(kind, () => this.#reinit(operations, how))
    if (!this.#mayRelease()) return "the service is not stopped, or this is not the only node in sync"
    return this.#run(kind, () => this.#release(operations))
  }

  #run(kind: Job["kind"], work: () => Promise<string> | Promise<void>): undefined {
    const before = this.#job
    this.#job = { kind, state: "running" }
    const end = (state: Job["state"], text: string | undefined): void => {
      this.#job = { kind, state, text }
      // A refused promotion is tried again and again.
      if (state === "done" || text !== before?.text)
        this.#kept.log(`${kind}: ${state === "done" ? state : text}`)
    }
    work().then(
      (text) => end("done", text ?? undefined),
      (cause) => end("failed", reasonOf(cause)),
    )
  }

  async #restartReplica(): Promise<void> {
    const replica = this.#replica
    await replica.operations?.checkRestart()
    // A replica that has just joined the in-sync set is still carrying out its new follow order.
    if (!(await pollUntil(this.#kept.isFollowing, Boolean, followTimeout, poll)))
      throw new Error("its replica does not follow the primary")
    if (this.#kept.role() !== "replica") throw new Error("its role has changed")
    await this.#kept.asStart(async (signal) => {
      if (replica.operations !== undefined) return await replica.operations.restart(undefined, signal)
      await replica.stop(signal)
      await replica.start(signal)
    })
    await this.#untilFollowing()
  }

  /** SPEC RS32. If it fails, the next check finds no primary, and the service fails over. */
  async #restartPrimary(operations: Operations): Promise<void> {
    await operations.checkRestart()
    // The shutdown works without the preparation, only more slowly.
    await failureOf(this.#replica.prepare?.() ?? Promise.resolve())
    await this.#withPrimaryDown("it is restarting", async (right, signal) => {
      const written = this.#kept.written()
      await operations.restart(right, signal)
      if (written !== undefined) await provenPosition(this.#replica, written)
      await operations.reopen(right, signal)
    })
  }

  /** SPEC RS32.1. If it fails, the next check finds no primary, and the service fails over. */
  async #afterCrash(operations: Operations): Promise<void> {
    const { crash } = operations
    const written = this.#kept.written()
    // The next check may come before this job has its turn.
    this.#isReturning = true
    const recover = async (right: Right, signal: AbortSignal): Promise<void> => {
      for (let attempt = 1; ; attempt += 1) {
        await crash?.recover(signal)
        try {
          const obstacle = await this.#replica.obstacle()
          if (obstacle !== undefined) throw new Error(obstacle.detail)
          if (written !== undefined) await provenPosition(this.#replica, written)
          return await operations.reopen(right, signal)
        } catch (cause) {
          // Another process may have crashed meanwhile.
          if (signal.aborted || attempt === crashAttemptsMax) throw cause
        }
      }
    }
    try {
      await this.#withPrimaryDown("it is recovering from the crash of a process", recover)
    } catch (cause) {
      // The driver cannot be relied on to remember this, because its disk may be full.
      this.#failedEpoch = written?.epoch
      throw cause
    } finally {
      this.#isReturning = false
    }
  }

  /** SPEC RS31. */
  async #reopen(operations: Operations): Promise<void> {
    try {
      const written = this.#kept.written()
      const position = await this.#replica.position()
      if (position.epoch !== written?.epoch || comparePositions(position, written) < 0)
        throw new Error("its data lacks writes that it had before, so the agent does not promote it")
      if (!this.#isMaintained) throw new Error("maintenance has ended")
      await this.#withPrimaryDown("it is being promoted again", (right, signal) =>
        operations.reopen(right, signal),
      )
    } catch (cause) {
      this.#refusal = { text: reasonOf(cause), retryAt: performance.now() + reopenInterval }
      throw cause
    }
  }

  async #withPrimaryDown(
    text: string,
    work: (right: Right, signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const timeLimit = this.#config.stopTimeout + this.#config.startTimeout
    await this.#kept.exclusively(async (signal) => {
      const epoch = this.#kept.written()?.epoch
      if (epoch === undefined) throw new Error("it has no open primary")
      const timeout = AbortSignal.timeout(timeLimit)
      this.#isReturning = true
      this.#downs += 1
      this.#noteDown(text)
      try {
        await work({ epoch, deadline: monotonicNow() }, AbortSignal.any([signal, timeout]))
        this.#notes.set(primaryDown, undefined)
      } catch (cause) {
        throw timeout.aborted ? new Error(`the primary was not back within ${timeLimit} ms`) : cause
      } finally {
        this.#isReturning = false
      }
    })
  }

  /** Without a fix the primary returns by itself, which is no reason for an alert. */
  #noteDown(reason: string, fix?: string): void {
    const effect = fix === undefined ? "info" : "fault"
    this.#notes.set(primaryDown, { effect, text: `its primary takes no writes: ${reason}`, fix })
  }

  /**
   * SPEC RS33. While the node leaves the in-sync set, its instance keeps running, so it can still be promoted
   * if the primary fails.
   */
  async #reinit(operations: Operations, how: Reinit): Promise<void> {
    const kept = this.#kept
    const timeout = AbortSignal.timeout(leaveTimeout)
    this.#hold = "reinit"
    try {
      kept.interrupt()
      // A damaged instance cannot take the order, and confirms nothing either.
      if (kept.source() === undefined)
        await failureOf(kept.exclusively((signal) => this.#replica.follow(undefined, signal)))
      for (let isCopied = false; !isCopied; await sleep(poll)) {
        if (kept.role() !== "replica" || this.#isMaintained || timeout.aborted)
          throw new Error("the node has not left the in-sync set of a running primary, so its data is kept")
        isCopied = await kept.exclusively(async (signal) => {
          const source = kept.source()
          if (source !== undefined) await operations.reinit(source, how, signal)
          return source !== undefined
        })
      }
    } finally {
      this.#hold = undefined
    }
    await this.#untilFollowing()
  }

  async #untilFollowing(): Promise<void> {
    while (!this.#kept.isFollowing()) {
      if (this.#kept.role() !== "replica") throw new Error("its role has changed")
      await sleep(poll)
    }
  }

  /** SPEC RS34. No other node can be promoted or released while the in-sync set has only this one. */
  #mayRelease(): boolean {
    const { expected, owner, replicas = [] } = this.#service ?? {}
    const inSync = replicas.filter((each) => each.in_sync).map(({ node }) => node)
    const isStopped = expected === false && owner === undefined && this.#kept.role() === "replica"
    return isStopped && inSync.length === 1 && inSync[0] === this.#node
  }

  #release(operations: Operations): Promise<string> {
    this.#hold = "release"
    this.#kept.interrupt()
    return this.#kept.exclusively((signal) => operations.release(signal))
  }
}
