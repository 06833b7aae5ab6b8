/**
 * Keeps the instance of a service with replicas on this node (SPEC RS2, RS16): as a replica that follows whom
 * the core names, and as the primary between a start and a stop of the service.
 *
 * The core decides whom to follow, for whom to wait and who is promoted. This file repeats what failed, and
 * tells the core what came of its orders.
 */

import { setTimeout as sleep } from "node:timers/promises"
import { assert, broken } from "../../../../protocol/assert.ts"
import type { NodeConfig, ResourceConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { addressesOf } from "../../../../protocol/configuration/node-addresses.ts"
import {
  type AdjustedInstant,
  after,
  type Millis,
  type NodeId,
  type SiteId,
} from "../../../../protocol/units.ts"
import type { ReplicaOrder, ToldInstance } from "../../../core/step/replica.ts"
import { CommandReplica } from "../../../resources/command/replica.ts"
import type { KnownResource } from "../../../resources/kinds.ts"
import { replicatedDisk } from "../../../resources/ocf/description.ts"
import { createDrbd } from "../../../resources/ocf/drbd.ts"
import { createRedis } from "../../../resources/ocf/redis.ts"
import type { ServerNetwork } from "../../../resources/postgresql/instance.ts"
import { PostgresqlReplica } from "../../../resources/postgresql/replica.ts"
import type { Act, Outcome, Peer, ReplicaResource, RoleFinding } from "../../../resources/replica.ts"
import type { Action, Check, Finding, Resource, ResourceContext } from "../../../resources/resource.ts"
import { rightUntil } from "../../files/lease.ts"
import { monotonicNow } from "../../kernel/clock.ts"
import type { ControlEvent } from "../messages.ts"

type Follow = ReplicaOrder & { readonly kind: "follow" }
type WaitFor = ReplicaOrder & { readonly kind: "wait-for" }

/** Time in ms until what failed is tried again. */
const retryAfter = 1_000

/** Time in ms between two reports of a primary. A replica that falls behind is noticed by these. */
const progressInterval = 250

interface KeeperOptions {
  readonly service: Pick<ServiceConfig, "name" | "nodes" | "resources">
  /** Has the lease file of the service. */
  readonly runtimeDirectory: string
  /** That of this node. */
  readonly site: SiteId
  /** The nodes of the cluster now. They change while agents run. */
  readonly nodes: () => readonly NodeConfig[]
  /** They change with the ring keys. */
  readonly replicationPasswords: () => readonly string[]
  readonly emit: (event: ControlEvent) => void
}

/** The first resource of the service is the one with replicas (SPEC C16). */
export function createKeeper(options: KeeperOptions, context: ResourceContext): ReplicaKeeper {
  const [config] = options.service.resources
  assert(config !== undefined, "a service has a resource")
  const replica = replicaOf(config as KnownResource, options, context)
  return new ReplicaKeeper(options, config, replica, (text) => context.printed(config.name, text))
}

function replicaOf(config: KnownResource, options: KeeperOptions, context: ResourceContext): ReplicaResource {
  switch (config.kind) {
    case "command":
      return new CommandReplica(config, context)
    case "postgresql":
      return new PostgresqlReplica(config, serversOf(options, context), context)
    case "ocf":
      return config.agent === replicatedDisk
        ? createDrbd(config, options, context)
        : createRedis(config, options, context)
    default:
      return broken(`${config.kind} has no replicas (C16)`)
  }
}

function serversOf({ nodes, replicationPasswords }: KeeperOptions, context: ResourceContext): ServerNetwork {
  return {
    node: context.environment.QUORUMBEAT_NODE ?? "",
    addresses: () => addressesOf(nodes()),
    passwords: replicationPasswords,
  }
}

export class ReplicaKeeper {
  /** For the runner of the service: running means that this instance is the primary. */
  readonly primary: Resource
  readonly #options: KeeperOptions
  readonly #replica: ReplicaResource
  readonly #interval: Millis
  readonly #printed: (text: string) => void
  /** `stopped`: the runner is stopping the service, or has not found out what runs. */
  #role: "stopped" | "replica" | "primary" | "ended" = "stopped"
  /** The latest orders, and those that are carried out. */
  #followed: Follow | undefined
  #following: Follow | undefined
  #waited: WaitFor | undefined
  #waiting: WaitFor | undefined
  #asked: string | undefined
  /** Acts that exclude each other. The last one ends before the next begins. */
  #last: Promise<unknown> = Promise.resolve()
  #current: Act<unknown> | undefined
  /** The start of the instance that is under way, and why it fails. */
  #starting: Promise<string | undefined> | undefined
  #startAct: Act | undefined
  /** The order to wait that is being carried out. It may run beside a promotion, which waits for it. */
  #wait: Act | undefined
  #timer: NodeJS.Timeout | undefined
  #promotions = 0
  /** The promotion has succeeded. */
  #isOpen = false
  #toldDetails = ""
  #nextDetails = monotonicNow()

  constructor(
    options: KeeperOptions,
    config: ResourceConfig,
    replica: ReplicaResource,
    printed: (text: string) => void,
  ) {
    this.#options = options
    this.#replica = replica
    this.#interval = config.monitorInterval
    this.#printed = printed
    this.primary = {
      config,
      start: (epoch, deadline) => this.#start(epoch, deadline),
      stop: () => this.#stop(),
      monitor: () => this.#monitor(),
      obstacle: () => replica.obstacle(),
      close: () => replica.close(),
    }
  }

  follow(order: ReplicaOrder): void {
    switch (order.kind) {
      case "follow":
        this.#followed = order
        if (this.#role === "replica") this.#overtake()
        return this.#tendAfter(0)
      case "wait-for":
        this.#waited = order
        this.#wait?.cancel()
        if (this.#role === "primary" && this.#waiting !== undefined) void this.#waitAgain()
        return
      case "tell-position":
        this.#asked = order.set
        void this.#tellPosition(order.set)
        return
      case "prepare":
        void this.#prepare()
    }
  }

  /** A new control process found the primary that an earlier one had promoted. */
  resume(): void {
    this.#role = "primary"
    this.#isOpen = true
    // The next order to wait is carried out at once.
    this.#waiting = { kind: "wait-for", epoch: "", set: "", nodes: [] }
    void this.#tellProgress(undefined)
  }

  /** The service is stopped here, so the instance is a replica from now on. */
  beReplica(): void {
    if (this.#role !== "stopped") return
    this.#role = "replica"
    this.#tendAfter(0)
    if (this.#asked !== undefined) void this.#tellPosition(this.#asked)
  }

  /** The runner stops the instance next, and it is not started again. */
  end(): void {
    this.#role = "ended"
    clearTimeout(this.#timer)
    this.#current?.cancel()
    this.#wait?.cancel()
  }

  /** Whether the other resources of the service use the data directly, so that they end first. */
  get isDisk(): boolean {
    return this.#replica.isDisk === true
  }

  /**
   * Waits for the stop of a resource. Writes to a disk may be held back for another node, and a file system
   * could then not be unmounted. They are let through once the service has no right to act, because the gate
   * keeps them from clients (SPEC DR2).
   */
  async whileStopping<Result>(epoch: string, stopped: Promise<Result>): Promise<Result> {
    if (!this.isDisk) return stopped
    const { runtimeDirectory, service } = this.#options
    const deadline = monotonicNow()
    let isOver = false
    const ended = stopped.finally(() => {
      isOver = true
    })
    while (!isOver) {
      if (monotonicNow() >= rightUntil(runtimeDirectory, service.name, { epoch, deadline }))
        await this.#replica.waitFor([]).outcome
      await Promise.race([ended, sleep(retryAfter, undefined, { ref: false })])
    }
    return ended
  }

  /** Sends the replicas what they lack, unless that takes too long. The runner stops the instance next. */
  async demote(): Promise<void> {
    if (this.#role !== "primary") return
    const outcome = await this.#exclusively(() => this.#replica.demote())
    if (outcome.kind === "failed") this.#printed(`demote: ${outcome.reason}`)
  }

  /** The primary takes writes meanwhile. One that cannot prepare ends all the same. */
  async #prepare(): Promise<void> {
    const outcome = await this.#replica.prepare?.().outcome
    if (outcome?.kind === "failed") this.#printed(`prepare: ${outcome.reason}`)
    this.#tell({ kind: "prepared" })
  }

  #start(epoch: string, deadline: AdjustedInstant): Action {
    this.#role = "primary"
    this.#isOpen = false
    this.#waiting = undefined
    this.#overtake()
    let isCancelled = false
    const promoted = async (): Promise<string | undefined> => {
      const stopped = await this.#started()
      if (stopped !== undefined) return stopped
      const unknown = await this.#waitBefore(() => isCancelled)
      if (unknown !== undefined) return unknown
      void this.#tellProgress(epoch)
      if (isCancelled) return "cancelled"
      const { runtimeDirectory, service } = this.#options
      const until = (): AdjustedInstant => rightUntil(runtimeDirectory, service.name, { epoch, deadline })
      const failure = failureIn("promote", await this.#exclusively(() => this.#replica.promote(epoch, until)))
      this.#isOpen = failure === undefined
      return failure
    }
    const cancel = (): void => {
      isCancelled = true
      this.#current?.cancel()
      this.#wait?.cancel()
    }
    return { failure: promoted(), cancel }
  }

  /** The instance knows whom it waits for before it is promoted (SPEC RS8). */
  async #waitBefore(isCancelled: () => boolean): Promise<string | undefined> {
    for (;;) {
      const order = this.#waited
      if (order === undefined) return "not told whom to wait for"
      const failure = failureIn("wait-for", await this.#exclusively(() => this.#waitFor(order)))
      if (failure !== undefined) return failure
      if (isCancelled()) return "cancelled"
      this.#waiting = order
      this.#tell({ kind: "in-force", set: order.set })
      if (order === this.#waited) return undefined
    }
  }

  #waitFor({ nodes, epoch, missing = 0 }: WaitFor): Act {
    const peers = nodes.flatMap((id) => this.#peer(id, epoch) ?? [])
    if (peers.length === nodes.length) return this.#replica.waitFor(peers, missing)
    // The configuration of this process is about to change. Fewer nodes than ordered must never count.
    const outcome = Promise.resolve({ kind: "failed", reason: "a node is not known here yet" } as const)
    return { outcome, cancel: () => undefined }
  }

  /**
   * Carries the latest order out, again and again until it is in force. A primary that crashed may be a
   * replica again, which accepts the order, but cannot tell what others have (SPEC RS4).
   */
  async #waitAgain(): Promise<void> {
    if (this.#wait !== undefined) return
    while (this.#role === "primary" && this.#waited !== undefined && this.#waiting !== this.#waited) {
      const order = this.#waited
      this.#wait = this.#waitFor(order)
      const outcome = await this.#wait.outcome
      const failure = failureOf(outcome) ?? (await this.#ended())
      if (failure === undefined) {
        this.#waiting = order
        this.#tell({ kind: "in-force", set: order.set })
      } else if (order === this.#waited && this.#role === "primary") {
        this.#printed(`wait-for: ${failure}`)
        await sleep(retryAfter)
      }
    }
    this.#wait = undefined
  }

  async #ended(): Promise<string | undefined> {
    if (!this.#isOpen) return undefined
    const found = await this.#replica.monitor().outcome
    return found.kind === "done" && found.result.kind === "primary" ? undefined : "the primary has ended"
  }

  #stop(): Action {
    if (this.#role !== "ended") this.#role = "stopped"
    this.#following = undefined
    this.#current?.cancel()
    this.#wait?.cancel()
    const stopped = this.#exclusively(() => this.#replica.stop())
    return { failure: stopped.then(failureOf), cancel: () => this.#current?.cancel() }
  }

  #monitor(): Check {
    const { outcome, cancel } = this.#replica.monitor()
    const finding = outcome.then((answer): Finding => {
      if (answer.kind === "failed") return answer
      const { result } = answer
      if (result.kind === "failed") return result
      return { kind: result.kind === "primary" ? "running" : "stopped" }
    })
    return { finding, cancel }
  }

  /**
   * Cancels what an earlier order has begun. A start goes on, because the next order needs it as well, and a
   * second server would fail beside the first one.
   */
  #overtake(): void {
    if (this.#current !== this.#startAct) this.#current?.cancel()
  }

  /** Starts the instance as a replica, unless it runs. Returns why it does not run. */
  async #started(): Promise<string | undefined> {
    if (this.#starting !== undefined) return await this.#starting
    const found = await this.#replica.monitor().outcome
    if (found.kind === "done" && found.result.kind === "replica") return undefined
    this.#following = undefined
    this.#starting ??= this.#startAfter(found).finally(() => {
      this.#starting = undefined
    })
    return await this.#starting
  }

  async #startAfter(found: Outcome<RoleFinding>): Promise<string | undefined> {
    const asPartOfStart = (begin: () => Act): Promise<Outcome<undefined>> =>
      this.#exclusively(() => {
        this.#startAct = begin()
        return this.#startAct
      })
    if (found.kind === "failed" || found.result.kind === "failed") {
      const failure = failureIn("stop", await asPartOfStart(() => this.#replica.stop()))
      if (failure !== undefined) return failure
    }
    const failure = failureIn("start", await asPartOfStart(() => this.#replica.start()))
    // A person may have removed or replaced the data meanwhile.
    if (this.#asked !== undefined) void this.#tellPosition(this.#asked)
    return failure
  }

  #tendAfter(delay: number): void {
    clearTimeout(this.#timer)
    if (this.#role === "ended") return
    this.#timer = setTimeout(async () => {
      const order = this.#followed
      if (order === undefined || this.#role !== "replica") return
      const failure = await this.#keep(order)
      await this.#tellDetails()
      if (failure !== undefined && order === this.#followed) this.#printed(failure)
      // An order that came meanwhile has set the timer again.
      if (order === this.#followed) this.#tendAfter(failure === undefined ? this.#interval : retryAfter)
    }, delay)
  }

  /** Returns what keeps the instance from following as it should. */
  async #keep(order: Follow): Promise<string | undefined> {
    const isOver = (): boolean => this.#role !== "replica" || order !== this.#followed
    const found = await this.#replica.monitor().outcome
    if (isOver()) return undefined
    // A primary without a right is found by the checks of the service, and stopped (SPEC S22).
    if (found.kind === "done" && found.result.kind === "primary") return undefined
    const stopped = await this.#started()
    if (stopped !== undefined || isOver() || order === this.#following) return stopped
    const primary = order.primary && this.#peer(order.primary.node, order.primary.epoch)
    let followed = await this.#exclusively(() => this.#replica.follow(primary))
    if (followed.kind === "done" && followed.result === "diverged") {
      if (isOver() || !order.mayReplace || primary === undefined) return undefined
      this.#printed(`its data are not those of ${primary.name}, and are replaced`)
      const failure = failureIn("rejoin", await this.#exclusively(() => this.#replica.rejoin(primary)))
      if (failure !== undefined || isOver()) return failure
      followed = await this.#exclusively(() => this.#replica.follow(primary))
    }
    if (followed.kind === "failed") return `follow: ${followed.reason}`
    if (followed.result === "following" && !isOver()) this.#following = order
    return undefined
  }

  /** Until the instance is up and answers, or is asked for another set. */
  async #tellPosition(set: string): Promise<void> {
    while (this.#asked === set && this.#role === "replica") {
      const outcome = await this.#replica.position().outcome
      if (this.#asked !== set || this.#role !== "replica") return
      if (outcome.kind === "done") return this.#tell({ kind: "position", set, position: outcome.result })
      await sleep(retryAfter)
    }
  }

  /** Until the role changes, or another promotion begins to tell. */
  async #tellProgress(epoch: string | undefined): Promise<void> {
    this.#promotions += 1
    const promotion = this.#promotions
    while (this.#role === "primary" && promotion === this.#promotions) {
      const outcome = await this.#replica.progress(epoch).outcome
      if (outcome.kind === "done" && this.#role === "primary") {
        const { offset, replicas } = outcome.result
        const known = replicas.flatMap(({ name, offset: reached }) => {
          const node = this.#options.nodes().find((each) => each.name === name)?.id
          return node === undefined ? [] : [{ node, offset: reached }]
        })
        this.#tell({ kind: "progress", offset, replicas: known })
      }
      await this.#tellDetails()
      await sleep(this.#replica.progressInterval ?? progressInterval)
    }
  }

  async #tellDetails(): Promise<void> {
    if (this.#replica.details === undefined || monotonicNow() < this.#nextDetails) return
    this.#nextDetails = after(monotonicNow(), this.#interval)
    const outcome = await this.#replica.details().outcome
    if (outcome.kind === "failed") return
    const text = JSON.stringify(outcome.result)
    if (text !== this.#toldDetails) this.#tell({ kind: "details", details: outcome.result })
    this.#toldDetails = text
  }

  #tell(told: ToldInstance): void {
    this.#options.emit({ kind: "replica-told", service: this.#options.service.name, told })
  }

  #peer(id: NodeId, epoch: string): Peer | undefined {
    const { site, nodes } = this.#options
    const node = nodes().find((each) => each.id === id)
    const address = (node?.site === site ? node?.links[0] : node?.wan)?.host
    return node === undefined || address === undefined ? undefined : { name: node.name, address, epoch }
  }

  async #exclusively<Result>(begin: () => Act<Result>): Promise<Outcome<Result>> {
    const outcome = this.#last.then(async () => {
      const act = begin()
      this.#current = act
      const result = await act.outcome
      this.#current = undefined
      return result
    })
    // The caller learns of a fault, and the next act begins all the same.
    this.#last = outcome.catch(() => undefined)
    return outcome
  }
}

function failureOf(outcome: Outcome<unknown>): string | undefined {
  return outcome.kind === "failed" ? outcome.reason : undefined
}

function failureIn(verb: string, outcome: Outcome<unknown>): string | undefined {
  const reason = failureOf(outcome)
  return reason === undefined ? undefined : `${verb}: ${reason}`
}
