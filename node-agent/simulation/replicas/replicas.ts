/**
 * Services with replicas, modelled as a replicated register (SPEC RS). Instances outlive the agent. They use
 * the agents' network or their own, and have clients on each machine, which no gate blocks.
 *
 * An order of the agent takes time, and one that is under way when the control process exits may still take
 * effect.
 */
import type { NodeId, ServiceName } from "../../../protocol/units.ts"
import { leavesSuccessor, successorWithin } from "../../core/replicated/in-sync.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import { commitWaits, type InstanceReport, type Primary, type ReplicaOrder } from "../../core/step/replica.ts"
import type { Environment } from "../environment.ts"
import type { Host } from "../machine.ts"
import { Instance } from "./instance.ts"
import { type RejoinStep, rejoin } from "./rejoin.ts"
import { cutTo, type Data, lengthOf } from "./writes.ts"

type Follow = ReplicaOrder & { readonly kind: "follow" }
type WaitFor = ReplicaOrder & { readonly kind: "wait-for" }

/** Interval in ms at which all instances write, send and confirm. */
const period = 20
/** Time in ms between two reports of a primary. */
const progressEvery = 200
/** A replica is treated as connected for this many ms after its last message. */
const connectedFor = 150
const rejoinTime = 400
const handoverTime = 500
const preparationTime = 100

const waitingCommit = { topic: commitWaits, effect: "info", text: "a commit waits" } as const

interface ReplicationNetwork {
  readonly hosts: ReadonlyMap<NodeId, Host>
  /** Whether the agents' network is cut on the replication path. */
  isCut(from: Host, to: Host): boolean
}

export class WorldReplicas {
  /** Directed pairs (`1>2`) between which no data get through. */
  readonly cuts = new Set<string>()
  /** Each partition between agents cuts replication as well. */
  sharesNetwork = false
  /** Keys `node:service`: the instance does not start, for example because its disk is full. */
  readonly unstartable = new Set<string>()
  /** Keys `node:service`: the instance does not become primary. */
  readonly unpromotable = new Set<string>()
  /** Keys `node:service`: a promoted instance makes no write. */
  readonly unopened = new Set<string>()
  /** Delay in ms until a command that has outlived its control process finishes. */
  lateBy = 1_000
  /** Time in ms between the steps of a rejoin. */
  stepTime = 0
  readonly #instances = new Map<string, Instance>()
  readonly #followed = new Map<Instance, Follow>()
  readonly #around: Environment
  readonly #hosts: ReadonlyMap<NodeId, Host>
  readonly #world: ReplicationNetwork
  #isTicking = false

  constructor(around: Environment, world: ReplicationNetwork) {
    this.#around = around
    this.#hosts = world.hosts
    this.#world = world
  }

  instance(node: NodeId, service: ServiceName): Instance {
    const key = `${node}:${service}`
    const instance = this.#instances.get(key) ?? new Instance()
    this.#instances.set(key, instance)
    return instance
  }

  carryOut(host: Host, { service, order }: NodeEffect & { readonly kind: "replicate" }): void {
    this.#begin()
    const instance = this.instance(host.id, service)
    switch (order.kind) {
      case "follow":
        this.#followed.set(instance, order)
        return this.#byControl(host, () => this.#follow(host, service, order))
      case "maintain":
        return
      case "prepare":
        return this.#byControl(host, () => this.#tell(host, service, { kind: "prepared" }), preparationTime)
      case "tell-position":
        return this.#byControl(host, () => this.#tellPosition(host, service, order.set))
      case "wait-for":
        instance.ordered = order.set
        instance.awaitsRepair = order.awaitsRepair === true
        return this.#orderToWait(host, service, order)
    }
  }

  /** Dropped if the control process has exited by then. */
  #byControl(host: Host, run: () => void, delay = 10): void {
    const { controlLife } = host
    this.#around.after(host, this.#around.varied(delay), () => {
      if (host.control && host.controlLife === controlLife) run()
    })
  }

  #tell(host: Host, service: ServiceName, reported: InstanceReport): void {
    if (host.control) this.#around.tell(host, { kind: "replica-told", service, told: reported })
  }

  /** Retries until there is a newer order, because the primary may open later. */
  #follow(host: Host, service: ServiceName, order: Follow, reported?: boolean): void {
    const instance = this.instance(host.id, service)
    if (this.#followed.get(instance) !== order || instance.role === "primary") return
    if (instance.role === "off" && this.unstartable.has(`${host.id}:${service}`))
      return this.#byControl(host, () => this.#follow(host, service, order), 300)
    if (instance.role === "off") instance.role = "replica"
    instance.source = order.primary
    const data = this.#sourceOf(host, service, order.primary)?.data
    const isPromotable = data && instance.canFollow(data)
    if (order.primary !== undefined && isPromotable !== undefined && isPromotable !== reported)
      this.#tell(host, service, { kind: "standing", standing: { epoch: order.primary.epoch, isPromotable } })
    if (order.mayReplace && data !== undefined && !instance.canFollow(data)) {
      instance.source = undefined
      instance.rejoinStep = "check"
      return this.#byControl(host, () => this.#rejoin(host, service, order), rejoinTime)
    }
    this.#byControl(host, () => this.#follow(host, service, order, isPromotable), 300)
  }

  #rejoin(host: Host, service: ServiceName, order: Follow): void {
    const instance = this.instance(host.id, service)
    const source = this.#sourceOf(host, service, order.primary)
    const steps = source && rejoin(instance, source, order)
    const { life } = instance
    const take = (step: RejoinStep | undefined): void => {
      instance.rejoinStep = undefined
      if (this.#followed.get(instance) !== order) return
      const isUp = instance.life === life && instance.role === "replica"
      if (isUp && step !== instance.failsAt && this.#sourceOf(host, service, order.primary) !== undefined) {
        const old = instance.data
        instance.rejoinStep = steps?.next().value
        if (instance.data !== old) this.#around.hooks?.replaced(host, service, old)
      }
      const next = instance.rejoinStep
      if (next === undefined) this.#follow(host, service, order)
      else if (this.stepTime === 0) take(next)
      else this.#byControl(host, () => take(next), this.stepTime)
    }
    take(steps?.next().value)
  }

  #tellPosition(host: Host, service: ServiceName, set: string): void {
    const { role, data } = this.instance(host.id, service)
    if (role === "off") return this.#byControl(host, () => this.#tellPosition(host, service, set))
    const position = {
      epoch: data?.epoch ?? "0",
      offset: lengthOf(data),
      ...(data && { identity: data.identity }),
    }
    this.#tell(host, service, { kind: "position", set, position })
  }

  /** The command that executes it may outlive the control process and finish late. */
  #orderToWait(host: Host, service: ServiceName, order: WaitFor): void {
    const { controlLife } = host
    this.#around.at(this.#around.varied(30), () => {
      if (host.controlLife === controlLife) this.#waitFor(host, service, order)
      else this.#around.at(this.#around.varied(this.lateBy), () => this.#waitFor(host, service, order))
    })
  }

  #waitFor(host: Host, service: ServiceName, order: WaitFor): void {
    const { set, nodes, epoch, missing = 0 } = order
    const instance = this.instance(host.id, service)
    if (!instance.waitFor(set, nodes, missing)) return
    const length = instance.role === "primary" ? lengthOf(instance.data) : 0
    const look = (): void => {
      // The primary of this activation has stopped, and only a primary can tell what others have.
      const isOver = instance.epoch === epoch && instance.role !== "primary"
      if (instance.set !== set || isOver) return
      instance.hasSuccessor = instance.isWith(length) && leavesSuccessor(order)
      if (instance.isWith(length)) this.#tell(host, service, { kind: "in-force", set })
      else this.#around.at(period, look)
    }
    look()
  }

  /**
   * The instance learns which replicas to wait for before it is promoted (SPEC RS8). Answers once all of them
   * have its first write (SPEC RS9).
   */
  promote(host: Host, service: ServiceName, epoch: string, answer: (failure?: string) => void): void {
    const instance = this.instance(host.id, service)
    const key = `${host.id}:${service}`
    if (this.unpromotable.has(key) || this.unstartable.has(key)) return answer("told to fail")
    const { life } = instance
    const look = (): void => {
      if (instance.life !== life) answer("ended")
      else if (instance.set === instance.ordered) this.#promote(host, service, epoch, answer)
      else this.#byControl(host, look, period)
    }
    look()
  }

  #promote(host: Host, service: ServiceName, epoch: string, answer: (failure?: string) => void): void {
    const instance = this.instance(host.id, service)
    this.#around.hooks?.promoted(host, service)
    const position = { epoch: instance.data?.epoch ?? "0", offset: lengthOf(instance.data) }
    this.#tell(host, service, { kind: "fork", epoch, position })
    instance.promote(epoch)
    const { life } = instance
    this.#report(host, service, instance, life)
    const open = (): void => {
      if (instance.life !== life) return answer("ended")
      if (this.unopened.has(`${host.id}:${service}`)) return this.#byControl(host, open, period)
      instance.open()
      this.#answerOpen(host, service, instance, answer)
    }
    open()
  }

  /** Clients see nothing that the replicas do not have (SPEC RS9). */
  #answerOpen(
    host: Host,
    service: ServiceName,
    instance: Instance,
    answer: (failure?: string) => void,
  ): void {
    const { life, data: first } = instance
    const look = (): void => {
      if (instance.life !== life) answer("ended")
      else if (instance.isWith(lengthOf(first))) {
        // The first write holds no data of a client, and a detached node lacks it (SPEC RS40).
        this.#around.hooks?.opened(host, service, instance.isHeld ? first?.before : first)
        instance.openEpoch = instance.epoch
        answer()
      } else this.#byControl(host, look, period)
    }
    look()
  }

  /** Runs on a primary, and repeats until the primary or the control process stops. */
  #report(host: Host, service: ServiceName, instance: Instance, life: number): void {
    if (instance.role !== "primary" || instance.life !== life) return
    const now = this.#around.now()
    const replicas = [...instance.confirmed].flatMap(([node, { length, at }]) =>
      now - at > connectedFor ? [] : [{ node, offset: length }],
    )
    const { data, isOpening, openEpoch } = instance
    const mark = data && !isOpening && { markable: data.length, identity: data.identity }
    this.#tell(host, service, { kind: "progress", offset: lengthOf(data), replicas, openEpoch, ...mark })
    this.#byControl(host, () => this.#report(host, service, instance, life), progressEvery)
  }

  /** A new control process finds a primary. */
  connected(host: Host): void {
    for (const { name, replicas } of host.config.services) {
      const instance = this.instance(host.id, name)
      if (replicas === true) this.#report(host, name, instance, instance.life)
    }
  }

  /** Stops the primary once its replicas have caught up, or after a timeout. */
  demote(host: Host, service: ServiceName, answer: () => void): void {
    const instance = this.instance(host.id, service)
    const { life } = instance
    const latest = this.#around.now() + handoverTime
    instance.isEnding = true
    const look = (): void => {
      const isLate = this.#around.now() >= latest
      if (instance.life === life && !isLate && !instance.isWith(lengthOf(instance.data)))
        return this.#byControl(host, look, period)
      if (instance.life === life) instance.end()
      answer()
    }
    look()
  }

  /** Answers once the primary has acknowledged a further write, or has stopped. */
  commit(host: Host, service: ServiceName, answer: () => void): void {
    const instance = this.instance(host.id, service)
    const length = lengthOf(instance.data)
    let isNoted = false
    const waits = (): boolean => {
      if (instance.isHeld && !isNoted) this.#tell(host, service, { kind: "notes", notes: [waitingCommit] })
      isNoted ||= instance.isHeld
      return instance.acknowledged <= length
    }
    this.#whilePrimary(host, instance, waits, () => {
      if (isNoted) this.#tell(host, service, { kind: "notes", notes: [] })
      answer()
    })
  }

  /** Stops the primary of a failed start once a replica could take over, or after a timeout (SPEC RS42). */
  endForSuccessor(host: Host, service: ServiceName, answer: () => void): void {
    const instance = this.instance(host.id, service)
    const { life } = instance
    const latest = this.#around.now() + successorWithin
    const waits = (): boolean =>
      !instance.hasSuccessor && (instance.awaitsRepair || this.#around.now() < latest)
    this.#whilePrimary(host, instance, waits, () => {
      if (instance.life === life) instance.end()
      answer()
    })
  }

  #whilePrimary(host: Host, instance: Instance, waits: () => boolean, then: () => void): void {
    if (instance.role !== "primary" || !waits()) return then()
    this.#byControl(host, () => this.#whilePrimary(host, instance, waits, then), period)
  }

  /** Stops the instance. It always restarts as a replica, whatever its role was (SPEC RS2). */
  end(host: Host, service: ServiceName): void {
    this.instance(host.id, service).end()
  }

  powerOff(host: Host): void {
    for (const { name, replicas } of host.config.services)
      if (replicas === true) this.instance(host.id, name).powerOff()
  }

  #begin(): void {
    if (this.#isTicking) return
    this.#isTicking = true
    const tick = (): void => {
      for (const host of this.#hosts.values()) if (host.suspendedAt === undefined) this.#work(host)
      this.#around.hooks?.replicated()
      this.#around.at(period, tick)
    }
    tick()
  }

  #work(host: Host): void {
    for (const { name, replicas } of host.config.services) {
      if (replicas !== true) continue
      const instance = this.instance(host.id, name)
      if (instance.role === "primary") {
        instance.write()
        this.#acknowledge(host, name, instance)
      } else this.#receive(host, name, instance)
    }
  }

  #acknowledge(host: Host, service: ServiceName, instance: Instance): void {
    const write = instance.acknowledge()
    if (write !== undefined) this.#around.hooks?.acknowledged(host, service, write)
  }

  /** The instance that a replica can reach now, if it is a primary at that epoch. */
  #sourceOf(host: Host, service: ServiceName, primary: Primary | undefined): Instance | undefined {
    if (primary === undefined || this.#isCut(primary.node, host.id)) return undefined
    const source = this.instance(primary.node, service)
    const isUp = this.#hosts.get(primary.node)?.suspendedAt === undefined
    return isUp && source.role === "primary" && source.epoch === primary.epoch ? source : undefined
  }

  #isCut(from: NodeId, to: NodeId): boolean {
    if (this.cuts.has(`${from}>${to}`)) return true
    const sender = this.#hosts.get(from)
    const receiver = this.#hosts.get(to)
    return this.sharesNetwork && !!sender && !!receiver && this.#world.isCut(sender, receiver)
  }

  #receive(host: Host, service: ServiceName, instance: Instance): void {
    const source = this.#sourceOf(host, service, instance.source)
    if (source === undefined || instance.role !== "replica") return
    const { life } = instance
    const from = instance.source
    const data = cutTo(source.data, lengthOf(instance.data) + instance.speed)
    this.#around.at(this.#around.varied(2), () => {
      const isSame = instance.life === life && instance.source === from && instance.role === "replica"
      if (!isSame || host.suspendedAt !== undefined || !instance.canFollow(data)) return
      instance.data = data
      if (from !== undefined && !this.#isCut(host.id, from.node)) this.#confirm(host, service, source, data)
    })
  }

  #confirm(host: Host, service: ServiceName, source: Instance, data: Data): void {
    const { life, epoch } = source
    this.#around.at(this.#around.varied(2), () => {
      if (source.life !== life || source.epoch !== epoch) return
      source.confirmed.set(host.id, { length: lengthOf(data), at: this.#around.now() })
      const primary = [...this.#hosts.values()].find(({ id }) => this.instance(id, service) === source)
      if (primary !== undefined && primary.suspendedAt === undefined)
        this.#acknowledge(primary, service, source)
    })
  }
}
