/**
 * A cluster in virtual time: real cores, codecs and sealing, and the real arbiter. Only the network, the
 * disks, the path to the witness and the processes are simulated. One seed determines everything.
 *
 * The tests extend this class with more faults and with an oracle that checks every step.
 */

import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { type NodeId, nodeId } from "../../protocol/units.ts"
import { nextDeadline, step } from "../core/node.ts"
import { runSoFar } from "../core/recovery/blackout.ts"
import type { LogLevel, NodeEffect } from "../core/step/effects.ts"
import type { NodeEvent } from "../core/step/events.ts"
import { createRandom, draw, type Random } from "../core/step/random.ts"
import type { OlderMember } from "../core/step/reach.ts"
import { Agenda } from "./agenda.ts"
import { findingsOf, type Interfaces, probeTimeOf } from "./control/networks.ts"
import { persist } from "./disk.ts"
import type { Environment, Hooks } from "./environment.ts"
import { WorldFences } from "./fences.ts"
import { createHost, type Host, localTime, nextToWake, timerFor, wakeTime } from "./machine.ts"
import { Network } from "./network.ts"
import { type SimulatorOptions, simulatorDefaults } from "./options.ts"
import { startProcess } from "./process.ts"
import { Processors } from "./processors.ts"
import { WorldReplicas } from "./replicas/replicas.ts"
import { WorldServices } from "./services.ts"
import { Uplink } from "./uplink.ts"
import { WorldWatchdogs } from "./watchdog.ts"
import { SimulatedWitness } from "./witness.ts"

export interface LogLine {
  readonly at: number
  readonly node: NodeId
  readonly level: LogLevel
  readonly event: string
  readonly fields: Readonly<Record<string, unknown>>
}

/** The cause of a step: an event, or the start of the agent. */
export type Cause = NodeEvent | { readonly kind: "started" }

export class Simulator {
  readonly config: ClusterConfig
  readonly hosts = new Map<NodeId, Host>()
  readonly witness: SimulatedWitness
  readonly services: WorldServices
  readonly replicas: WorldReplicas
  readonly watchdogs: WorldWatchdogs
  readonly fences: WorldFences
  readonly log: LogLine[] = []
  now = 0
  /** Number of steps of all nodes. */
  steps = 0
  /**
   * The world reports a spin after this many wake-ups of one node in a row within a millisecond of each
   * other.
   */
  wakesMax = 200
  /** Set it before the start. Without it, the machines do not probe their networks. */
  interfaces: Interfaces | undefined
  readonly network: Network
  readonly processors: Processors
  readonly uplink: Uplink
  protected readonly options: Required<SimulatorOptions>
  protected readonly random: Random
  protected readonly around: Environment
  readonly #agenda = new Agenda()

  constructor(config: ClusterConfig, options: SimulatorOptions, hooks?: Hooks, Witness = SimulatedWitness) {
    this.config = config
    this.options = { ...simulatorDefaults, rateError: config.timings.rho, ...options }
    this.random = createRandom(this.options.seed)
    this.witness = new Witness(
      config,
      (delay, run) => this.after(delay, run),
      () => this.now,
    )
    for (const { id } of config.nodes) this.install(config, id)
    const around: Environment = {
      now: () => this.now,
      at: (delay, run) => this.after(delay, run),
      after: (host, delay, run) => this.#after(host, delay, run),
      tell: (host, event) => this.event(host.id, event),
      varied: (delay) => this.#varied(delay),
      hooks,
    }
    this.around = around
    this.watchdogs = new WorldWatchdogs(around, (host) => this.powerOff(host.id), this.options.adjustment)
    this.fences = new WorldFences(around, this.options.fenceDelay, (id) => this.powerOff(id))
    const isCut = (from: Host, to: Host) => this.network.isConnectionCut(from, to)
    this.replicas = new WorldReplicas(around, { hosts: this.hosts, isCut })
    this.services = new WorldServices(around, this.replicas, () => this.#varied(this.options.serviceDelay))
    this.processors = new Processors(this.options.cpu, (delay, run) => this.after(delay, run))
    this.network = new Network(this.options, this.random, {
      now: () => this.now,
      after: (delay, run) => this.after(delay, run),
      host: (id) => this.hosts.get(nodeId(id)),
      arrive: (to, link, bytes) =>
        this.processors.run(to, () => this.event(to.id, { kind: "datagram-received", link, bytes })),
      replaced: (from, link, slot) => this.event(from.id, { kind: "frame-replaced", link, slot }),
    })
    this.uplink = new Uplink({
      cuts: this.network.cuts,
      witness: this.witness,
      url: config.witness?.url,
      options: this.options,
      random: this.random,
      around,
    })
  }

  /** Adds a machine with this file and a fresh record. */
  install(config: ClusterConfig, id: NodeId): void {
    this.hosts.set(id, createHost(config, id, this.options.rateError, this.random))
  }

  host(id: number): Host {
    const host = this.hosts.get(nodeId(id))
    if (host === undefined) throw new Error(`no node ${id}`)
    return host
  }

  /** Starts all nodes, or the named ones. */
  start(...ids: readonly number[]): void {
    for (const id of ids.length > 0 ? ids : this.hosts.keys()) this.startAgent(this.host(id))
  }

  /** Returns false for a node that was removed, because it does not start. */
  protected startAgent(host: Host, instead?: ClusterConfig): boolean {
    const process = startProcess(host, { ...this.options, instead }, this.random, this.now)
    if (process === undefined) return false
    const { node, effects } = process
    host.node = node
    // A starting agent closes the previous agent's lease files. A service that is still running uses the
    // deadline that it read earlier.
    for (const service of host.leases.keys()) if (!host.running.has(service)) host.leases.delete(service)
    this.stepped(host, effects, { kind: "started" })
    this.#after(host, 20, () => {
      if (host.control) this.controlConnects(host)
    })
    return true
  }

  /** Powers the machine off, which stops everything on it. */
  powerOff(...ids: readonly number[]): void {
    for (const id of ids) this.endAgent(this.host(id))
    for (const id of ids) {
      this.host(id).running.clear()
      this.replicas.powerOff(this.host(id))
      this.host(id).leases.clear()
      this.watchdogs.off(this.host(id))
    }
  }

  protected endAgent(host: Host): void {
    if (host.node !== undefined) host.lastRun &&= runSoFar(host.node)
    host.node = undefined
    host.life += 1
    host.diskFreeAt = this.now
    this.watchdogs.closed(host)
    this.services.ended(host)
  }

  protected controlConnects(host: Host): void {
    if (this.interfaces !== undefined) this.event(host.id, { kind: "network-probe-ready" })
    this.event(host.id, { kind: "control-connected", found: this.services.found(host) })
    this.services.stopRemoved(host)
    this.replicas.connected(host)
    this.services.checks.start(host)
  }

  /** Both directions between two nodes, two sites, or a site and `@witness`. */
  cut(a: string | number, b: string | number): void {
    this.network.cuts.add(`${a}>${b}`)
    this.network.cuts.add(`${b}>${a}`)
  }

  event(id: NodeId, event: NodeEvent): void {
    const host = this.host(id)
    if (host.node === undefined) return
    const effects = step(host.node, event, localTime(host, this.now))
    this.steps += 1
    this.stepped(host, effects, event)
  }

  protected stepped(host: Host, effects: readonly NodeEffect[], _cause: Cause): void {
    this.carryOut(host, effects)
  }

  /** Runs for `duration` ms of true time. */
  run(duration: number): void {
    this.runUntil(() => false, duration)
  }

  /** Runs until `condition` holds. Returns false if it did not within `limit` ms. */
  runUntil(condition: () => boolean, limit: number): boolean {
    const end = this.now + limit
    while (!condition()) {
      const waker = nextToWake(this.hosts)
      const wakeAt = waker?.wakeAt ?? Number.POSITIVE_INFINITY
      const dueAt = this.#agenda.next
      const next = Math.min(wakeAt, dueAt)
      if (next > end || next === Number.POSITIVE_INFINITY) {
        this.now = end
        return condition()
      }
      this.now = Math.max(this.now, next)
      if (waker !== undefined && wakeAt < dueAt) this.wake(waker)
      else this.#agenda.runNext()
    }
    return true
  }

  protected wake(host: Host): void {
    host.wakeAt = Number.POSITIVE_INFINITY
    host.timer = undefined
    host.wakes = this.now - host.lastWake < 1 ? host.wakes + 1 : 0
    host.lastWake = this.now
    if (host.wakes > this.wakesMax)
      throw new Error(`node ${host.id} asks to be woken again and again at ${this.now}`)
    this.processors.wake(host, () => this.event(host.id, { kind: "deadline-reached" }))
  }

  protected carryOut(host: Host, effects: readonly NodeEffect[]): void {
    for (const effect of effects) this.effect(host, effect)
    host.timer = timerFor(host, host.node === undefined ? undefined : nextDeadline(host.node), this.now)
    host.wakeAt = wakeTime(host, this.now)
  }

  #varied(delay: number, jitter = this.options.jitter): number {
    return delay * (1 - jitter + 2 * jitter * draw(this.random))
  }

  /** Calls `run` after `delay` ms of true time. */
  after(delay: number, run: () => void): void {
    this.#agenda.add(this.now + delay, run)
  }

  /** Dropped if the process has exited by then. */
  #after(host: Host, delay: number, run: () => void): void {
    const { life } = host
    this.after(delay, () => {
      if (host.life === life) run()
    })
  }

  #probeNetworks(host: Host, older: readonly OlderMember[]): void {
    if (this.interfaces === undefined || !host.control) return
    const reaching = older.filter(({ node, link }) => this.interfaces?.stateOf(this.host(node), link).gateway)
    const findings = { ...findingsOf(host, this.interfaces, this.uplink.isOpen(host)), reaching }
    this.#after(host, probeTimeOf(findings), () => this.event(host.id, { kind: "networks-probed", findings }))
  }

  /** Ignores effects that only result from operator commands. */
  protected effect(host: Host, effect: NodeEffect): void {
    switch (effect.kind) {
      case "send":
        this.network.send(host, effect, this.processors.send())
        break
      case "persist":
        persist(host, effect, this.around, this.options.diskDelay)
        break
      case "store-marks":
        this.around.after(host, this.options.diskDelay, () => {
          if (!host.diskFull) host.marks = effect.marks
        })
        break
      case "post-summary":
        this.uplink.post(host, effect)
        break
      case "start-service":
      case "stop-service":
      case "drain-service":
      case "look-at-service":
      case "keep-clone":
      case "answer-question":
      case "write-lease":
        this.services.carryOut(host, effect)
        break
      case "probe-networks":
        this.#probeNetworks(host, effect.older)
        break
      case "replicate":
        this.replicas.carryOut(host, effect)
        break
      case "fence-node":
      case "permit-fence":
        this.fences.carryOut(host, effect)
        break
      case "arm-watchdog":
      case "set-watchdog":
      case "pause-watchdog":
      case "resume-watchdog":
      case "test-watchdog":
      case "feed-watchdog":
      case "disarm-watchdog":
        this.watchdogs.carryOut(host, effect)
        break
      case "log":
        this.log.push({ ...effect, at: this.now, node: host.id })
        break
      case "reconfigure":
        this.services.configure(host, effect.config)
        break
      case "exit":
        this.endAgent(host)
        if (effect.next !== undefined)
          this.#after(host, 200, () => this.startAgent(host, effect.next?.config))
    }
  }
}
