/**
 * Manages the local instance of a service with replicas (SPEC RS2, RS16). The instance is the primary between
 * a start and a stop of the service. Otherwise it is a replica of the node that the core names.
 *
 * The core decides which node to follow, which nodes to wait for and which node is promoted. This file
 * retries failed actions and reports the results to the core.
 */

import { setTimeout as sleep } from "node:timers/promises"
import { assert } from "../../../../protocol/assert.ts"
import type { ResourceConfig } from "../../../../protocol/configuration/cluster.ts"
import { after, type Millis, type NodeId, type SiteId } from "../../../../protocol/units.ts"
import { leavesSuccessor, successorWithin } from "../../../core/replicated/in-sync.ts"
import type { InstanceReport, ReplicaOrder } from "../../../core/step/replica.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { DriverContext, Right } from "../../../resources/context.ts"
import { driverOf } from "../../../resources/drivers.ts"
import type { Peer, ReplicaResource, RoleFinding } from "../../../resources/replica.ts"
import { type Finding, failedCheck, failedIn, failureOf, type Resource } from "../../../resources/resource.ts"
import { Waits } from "../../../resources/waits.ts"
import type { ControlEvent } from "../../messages.ts"
import { HandoverLog } from "./handover-log.ts"
import { InstanceJobs } from "./instance-jobs.ts"
import { InstanceNotes } from "./instance-notes.ts"
import { provenPosition } from "./proven-position.ts"
import { type Follow, Rejoins, supersedes } from "./rejoins.ts"
import { InstanceReporter } from "./reporter.ts"
import { releasingWrites } from "./suspended-writes.ts"

type WaitFor = ReplicaOrder & { readonly kind: "wait-for" }

/** Delay in ms before a failed action is retried. */
const retryAfter = 1_000

/** Time in ms between checks of whether a replica can take over. */
const successorInterval = 10

interface KeeperOptions {
  /** This node's site. */
  readonly site: SiteId
  readonly emit: (event: ControlEvent) => void
}

export function createKeeper(
  options: KeeperOptions,
  config: ResourceConfig,
  context: DriverContext,
): ReplicaKeeper {
  const replica = driverOf(config).replica?.(config, context)
  assert(replica !== undefined, `${config.kind} has replicas (C16)`)
  return new ReplicaKeeper(options, config, replica, context)
}

export class ReplicaKeeper {
  /** The resource as the service's runner sees it: "running" means that this instance is the primary. */
  readonly primary: Resource
  readonly jobs: InstanceJobs
  readonly waits: Waits
  readonly #options: KeeperOptions
  readonly #replica: ReplicaResource
  readonly #interval: Millis
  readonly #context: DriverContext
  /** `stopped`: the runner is stopping the service, or has not probed it yet. */
  #role: "stopped" | "replica" | "primary" | "ended" = "stopped"
  /** The latest order of each kind, and the one that has taken effect. */
  #followed: Follow | undefined
  #following: Follow | undefined
  #waited: WaitFor | undefined
  #waiting: WaitFor | undefined
  /** The queue of mutually exclusive verbs. Each finishes before the next begins. */
  #last: Promise<unknown> = Promise.resolve()
  #current: AbortController | undefined
  /** The instance start in progress. */
  #starting: Promise<void> | undefined
  #startVerb: AbortController | undefined
  /** The wait-for order in progress. It may run in parallel with a promotion, which waits for it. */
  #wait: AbortController | undefined
  #timer: NodeJS.Timeout | undefined
  /** The promotion has succeeded. */
  #isOpen = false
  readonly #rejoins = new Rejoins()
  readonly #notes: InstanceNotes
  readonly #reporter: InstanceReporter

  constructor(
    options: KeeperOptions,
    config: ResourceConfig,
    replica: ReplicaResource,
    context: DriverContext,
  ) {
    this.#options = options
    this.#replica = replica
    this.#interval = config.monitorInterval
    this.#context = context
    this.jobs = this.#createJobs(config)
    this.waits = replica.waits ?? new Waits(context.log)
    this.waits.changed = () => this.#notes.reportChanges()
    const handover = new HandoverLog(context.log)
    const own = () => [this.waits, this.jobs, this.#reporter].flatMap(({ notes }) => notes)
    const noted = { notes: () => [...own(), ...(replica.notes?.() ?? [])] }
    this.#notes = new InstanceNotes(noted, (notes) => this.#report({ kind: "notes", notes }))
    this.#reporter = new InstanceReporter(replica, this.#interval, {
      role: () => this.#role,
      isOpen: () => this.#isOpen,
      hasPrimary: () => this.#followed?.primary !== undefined,
      nodes: context.nodes,
      verified: (position) => this.jobs.verified(position),
      report: (each) => this.#report(each),
    })
    this.primary = {
      config,
      start: (right, signal) => this.#start(right, signal),
      stop: () => this.#stop(),
      monitor: (_epoch, signal) => this.#monitor(signal),
      obstacle: () => replica.obstacle(),
      precheck: () => replica.obstacle(),
      watchExit: (listener) => replica.watchExit?.(listener),
      see: (status) => {
        this.jobs.see(status, context.service)
        handover.see(
          status.services.find(({ name }) => name === context.service),
          monotonicNow(),
        )
      },
      configure: (next) => replica.configure?.(next),
      close: () => {
        this.#notes.close()
        replica.close?.()
      },
    }
  }

  #createJobs(config: ResourceConfig): InstanceJobs {
    return new InstanceJobs(this.#replica, config, {
      role: () => this.#role,
      written: () => {
        const epoch = this.#waited?.epoch
        const offset = this.#reporter.offset
        const isOpen = this.#role === "primary" && this.#isOpen
        return isOpen && epoch !== undefined && offset !== undefined ? { epoch, offset } : undefined
      },
      isFollowing: () => this.#following?.primary !== undefined && this.#following === this.#followed,
      isHeld: () => this.#followed?.isHeld === true,
      source: () => {
        const { primary, mayReplace, isHeld } = this.#followed ?? {}
        return (mayReplace || isHeld) && this.#role === "replica"
          ? primary && this.#peer(primary.node, primary.epoch)
          : undefined
      },
      interrupt: () => {
        this.#following = undefined
        this.#reportStanding(this.#followed, false)
        this.#rejoins.reset()
        this.#cancel()
      },
      exclusively: (verb) => this.#exclusively(verb),
      asStart: (verb) => this.#startBy(() => this.#asPartOfStart(verb)),
      log: this.#context.log,
    })
  }

  follow(order: ReplicaOrder): void {
    switch (order.kind) {
      case "maintain":
        this.jobs.isMaintained = order.isOn
        this.#rejoins.reset()
        return this.#replica.maintain?.(order.isOn)
      case "follow":
        if (supersedes(order, this.#followed)) {
          this.#rejoins.reset()
          if (this.#role === "replica") this.#preempt()
        }
        this.#followed = order
        return this.#reconcileAfter(0)
      case "wait-for":
        this.#waited = order
        this.#wait?.abort()
        if (this.#role === "primary" && this.#waiting !== undefined) void this.#waitAgain()
        return
      case "tell-position":
        void this.#reporter.position(order.set)
        return
      case "prepare":
        void this.#prepare()
    }
  }

  /** A new control process found the primary that an earlier one had promoted. */
  resume(): void {
    this.#role = "primary"
    this.#isOpen = true
    // The next wait-for order is executed immediately.
    this.#waiting = { kind: "wait-for", epoch: "", set: "", nodes: [] }
    void this.#reporter.progress(undefined)
  }

  /** The service is stopped here, so the instance is a replica from now on. */
  beReplica(): void {
    if (this.#role !== "stopped") return
    this.#role = "replica"
    this.#reconcileAfter(0)
    void this.#reporter.position()
  }

  /** The runner stops the instance next, and it is not started again. */
  end(): void {
    this.#role = "ended"
    clearTimeout(this.#timer)
    this.#notes.close()
    this.#cancel()
  }

  /** Whether the service's other resources use the data directly, and so must stop first. */
  get isDisk(): boolean {
    return this.#replica.releaseWrites !== undefined
  }

  /** Waits for a resource to stop, which may need the disk's suspended writes to end. */
  whileStopping<Result>(epoch: string, stopped: Promise<Result>): Promise<Result> {
    return this.isDisk ? releasingWrites(this.#replica, this.#context, epoch, stopped) : stopped
  }

  /**
   * A later resource has failed to start. Replicas can catch up only from a running primary, so it stays up
   * for a while if none is ready to take over (SPEC RS42), or until one has been repaired (RS43.1).
   */
  async awaitSuccessor(resource: string, signal: AbortSignal): Promise<void> {
    if (!this.#isOpen || this.#context.serviceNodes().length < 2) return
    this.#reporter.hasStartFailed = true
    this.#notes.reportChanges()
    const deadline = after(monotonicNow(), successorWithin)
    const isOver = (): boolean =>
      signal.aborted ||
      (monotonicNow() >= deadline && this.#waited?.awaitsRepair !== true) ||
      (this.#waiting !== undefined && leavesSuccessor(this.#waiting))
    await this.waits.during(
      `a replica that can take over, because ${resource} has failed to start`,
      async () => {
        while (!isOver()) await sleep(successorInterval)
      },
    )
  }

  /** Sends outstanding writes to the replicas, unless that takes too long. The runner then stops it. */
  async demote(): Promise<void> {
    if (this.#role !== "primary") return
    const failure = await failureOf(this.#exclusively((signal) => this.#replica.demote(signal)))
    if (failure !== undefined) this.#context.log(`demote: ${failure}`)
  }

  /** The primary still takes writes meanwhile. It is stopped even if the preparation fails. */
  async #prepare(): Promise<void> {
    const failure = await failureOf(this.#replica.prepare?.() ?? Promise.resolve())
    if (failure !== undefined) this.#context.log(`prepare: ${failure}`)
    this.#report({ kind: "prepared" })
  }

  async #start(right: Right, signal: AbortSignal): Promise<void> {
    this.#role = "primary"
    this.#isOpen = false
    this.#notes.noteAttempt(undefined)
    this.#waiting = undefined
    this.#preempt()
    const cancel = (): void => this.#cancel()
    signal.addEventListener("abort", cancel)
    try {
      await this.#ensureStarted()
      await this.#waitBefore(right.epoch, signal)
      const needed = this.#waited?.needed
      const position =
        needed &&
        (await this.waits.during("the position of the data", () => provenPosition(this.#replica, needed)))
      if (position) this.#report({ kind: "fork", epoch: right.epoch, position })
      void this.#reporter.progress(right.epoch)
      await this.#exclusively((own) => {
        // The start may have been cancelled while the promotion waited for its turn.
        if (signal.aborted) throw new Error("cancelled")
        return this.#replica.promote(right, own).catch(failedIn("promote"))
      })
      this.#isOpen = true
    } finally {
      signal.removeEventListener("abort", cancel)
    }
  }

  /** Sets the nodes to wait for before the instance is promoted (SPEC RS8). */
  async #waitBefore(epoch: string, signal: AbortSignal): Promise<void> {
    for (;;) {
      const order = await this.waits.during("the in-sync set", () => this.#orderOf(epoch, signal))
      await this.#exclusively((own) => this.#waitFor(order, own)).catch(failedIn("wait-for"))
      if (signal.aborted) throw new Error("cancelled")
      this.#waiting = order
      this.#report({ kind: "in-force", set: order.set })
      if (order === this.#waited) return
    }
  }

  /** The core sends the order after the start. That of an earlier activation may name too few nodes. */
  async #orderOf(epoch: string, signal: AbortSignal): Promise<WaitFor> {
    const deadline = after(monotonicNow(), this.primary.config.startTimeout)
    while (this.#waited?.epoch !== epoch) {
      if (signal.aborted) throw new Error("cancelled")
      if (monotonicNow() >= deadline) throw new Error("the in-sync set is not known yet")
      await sleep(1)
    }
    return this.#waited
  }

  async #waitFor({ nodes, epoch, missing = 0 }: WaitFor, signal: AbortSignal): Promise<void> {
    const peers = nodes.flatMap((id) => this.#peer(id, epoch) ?? [])
    // This process is about to get a new configuration. It must never wait for fewer nodes than ordered.
    if (peers.length !== nodes.length) throw new Error("a node is not known here yet")
    await this.#replica.waitFor(peers, missing, signal)
  }

  /**
   * Retries the latest order until it takes effect. A primary that crashed may be a replica again, which
   * accepts the order but cannot know what the other nodes have (SPEC RS4).
   */
  async #waitAgain(): Promise<void> {
    if (this.#wait !== undefined) return
    while (this.#role === "primary" && this.#waited !== undefined && this.#waiting !== this.#waited) {
      const order = this.#waited
      this.#wait = new AbortController()
      const failure = (await failureOf(this.#waitFor(order, this.#wait.signal))) ?? (await this.#ended())
      if (failure === undefined) {
        this.#waiting = order
        this.#report({ kind: "in-force", set: order.set })
      } else if (order === this.#waited && this.#role === "primary") {
        this.#context.log(`wait-for: ${failure}`)
        await sleep(retryAfter)
      }
    }
    this.#wait = undefined
  }

  async #ended(): Promise<string | undefined> {
    if (!this.#isOpen) return undefined
    return (await this.#find()).kind === "primary" ? undefined : "the primary has stopped"
  }

  #stop(): Promise<void> {
    if (this.#role !== "ended") this.#role = "stopped"
    this.#following = undefined
    this.#cancel()
    return this.#exclusively((signal) => this.#replica.stop(signal))
  }

  async #monitor(signal: AbortSignal | undefined): Promise<Finding> {
    const find = (): Promise<RoleFinding> => this.#find(signal)
    const found = await (this.#role === "primary" && this.#isOpen ? this.jobs.checkPrimary(find) : find())
    return found.kind === "failed" ? found : { kind: found.kind === "primary" ? "running" : "stopped" }
  }

  #find(signal?: AbortSignal): Promise<RoleFinding> {
    return this.#replica.monitor(signal).catch(failedCheck)
  }

  #cancel(): void {
    this.#current?.abort()
    this.#wait?.abort()
  }

  /**
   * Cancels the verb of an earlier order. A start continues, because the next order needs it too, and a
   * second server would fail next to the first.
   */
  #preempt(): void {
    if (this.#current !== this.#startVerb) this.#current?.abort()
  }

  /** Starts the instance as a replica, unless it is already running. `known` is the result of a new check. */
  async #ensureStarted(known?: RoleFinding): Promise<void> {
    if (this.#starting !== undefined) return await this.#starting
    // A failure is checked again before the instance is restarted for it.
    if (known?.kind === "replica") return
    const found = await this.waits.during("the check of the instance", () => this.#find())
    if (found.kind === "replica") return
    await this.#startBy(() => this.#startAfter(found))
  }

  #startBy(start: () => Promise<void>): Promise<void> {
    this.#following = undefined
    this.#notes.isStarting = true
    this.#starting ??= start().finally(() => {
      this.#notes.isStarting = false
      this.#starting = undefined
    })
    return this.#starting
  }

  async #startAfter(found: RoleFinding): Promise<void> {
    const run = (verb: "stop" | "start"): Promise<void> =>
      this.#asPartOfStart((signal) => this.#replica[verb](signal).catch(failedIn(verb)))
    if (found.kind === "failed") await run("stop")
    await run("start").finally(() => {
      // An operator may have removed or replaced the data meanwhile.
      void this.#reporter.position()
    })
  }

  #asPartOfStart(verb: (signal: AbortSignal) => Promise<void>): Promise<void> {
    return this.#exclusively((signal) => {
      // The final stop, a job or an operator's own stop may have come during the preceding check or verb.
      const isHeld = this.jobs.isHolding || this.jobs.isMaintained
      if (this.#role === "ended" || (this.#role === "replica" && isHeld)) throw new Error("cancelled")
      this.#startVerb = this.#current
      return verb(signal)
    })
  }

  #reconcileAfter(delay: number): void {
    clearTimeout(this.#timer)
    if (this.#role === "ended") return
    this.#timer = setTimeout(async () => {
      const order = this.#followed
      if (order === undefined || this.#role !== "replica") return
      const failure = await failureOf(this.#reconcile(order))
      await this.#reporter.details()
      // A newer order has already set the timer again.
      if (order !== this.#followed) return
      if (this.#role === "replica") this.#notes.noteAttempt(failure)
      if (failure !== undefined) this.#context.log(failure)
      const retry = Math.max(retryAfter, Math.min(this.#rejoins.dueIn, this.#interval))
      this.#reconcileAfter(failure === undefined ? this.#interval : retry)
    }, delay)
  }

  /** Throws if the instance cannot follow as ordered. */
  async #reconcile(order: Follow): Promise<void> {
    const isOver = (): boolean => this.#role !== "replica" || order !== this.#followed || this.jobs.isHolding
    await this.#rejoins.idle
    const found = await this.#find()
    // The service's monitor finds and stops a primary that has no right (SPEC S22).
    if (isOver() || found.kind === "primary" || this.jobs.leavesAlone(found)) return
    await this.#ensureStarted(found)
    if (isOver() || order === this.#following) return
    const primary = order.primary && this.#peer(order.primary.node, order.primary.epoch)
    const follows = async (): Promise<boolean> => {
      const result = await this.#exclusively((own) => this.#replica.follow(primary, own)).catch(
        failedIn("follow"),
      )
      if (isOver()) return true
      this.#reportStanding(order, result === "following")
      if (result === "following") this.#following = order
      return result === "following"
    }
    const mayReplace = order.mayReplace || (order.isHeld === true && this.jobs.awaitsRejoin)
    // A diverged node leaves the set because of its report, and then gets the order to replace its data.
    if ((await follows()) || !mayReplace || primary === undefined) return
    const mismatch = `its data does not match that of ${primary.name}`
    if (this.jobs.isMaintained) throw new Error(`${mismatch}, and is replaced after maintenance`)
    await this.#rejoins.attempt(async () => {
      this.#context.log(`${mismatch} and will be replaced`)
      await this.#exclusively(async (signal) => {
        if (!isOver()) await this.#replica.rejoin(primary, signal, order.keep ?? "all", order.markOffset)
      }).catch(failedIn("rejoin"))
      if (!isOver() && !(await follows())) throw new Error(`${mismatch}, even after a rejoin`)
    })
  }

  #reportStanding(order: Follow | undefined, isPromotable: boolean): void {
    const epoch = order?.primary?.epoch
    if (epoch !== undefined) this.#report({ kind: "standing", standing: { epoch, isPromotable } })
  }

  #report(reported: InstanceReport): void {
    this.#options.emit({ kind: "replica-told", service: this.#context.service, told: reported })
  }

  #peer(id: NodeId, epoch: string): Peer | undefined {
    const { site } = this.#options
    const node = this.#context.nodes().find((each) => each.id === id)
    const address = (node?.site === site ? node?.links[0] : node?.wan)?.host
    return node === undefined || address === undefined ? undefined : { name: node.name, address, epoch }
  }

  #exclusively<Result>(verb: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const result = this.#last.then(async () => {
      this.#current = new AbortController()
      try {
        return await verb(this.#current.signal)
      } finally {
        this.#current = undefined
      }
    })
    // The caller gets the failure, and the next verb runs regardless.
    this.#last = result.catch(() => undefined)
    return result
  }
}
