/**
 * The simulator as tests use it. It adds the faults and commands that `quorumbeat simulate` has no use for, and
 * an oracle (`oracle/`) that checks after each step, in true time, the invariants. The oracle cannot be
 * switched off, and the tidy test lets no other test file use the bare simulator.
 */

import type { NodeState } from "../../../node-agent/core/state.ts"
import type { CommandResult, NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { NodeEvent, OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { updateOrders } from "../../../node-agent/core/step/order-state.ts"
import { newestSet } from "../../../node-agent/core/ticket/in-sync-sites.ts"
import { type Host, wallClock } from "../../../node-agent/simulation/machine.ts"
import type { SimulatorOptions } from "../../../node-agent/simulation/options.ts"
import { startProcess } from "../../../node-agent/simulation/process.ts"
import { cutTo, type Data, lengthOf } from "../../../node-agent/simulation/replicas/writes.ts"
import { isActive } from "../../../node-agent/simulation/services.ts"
import { type Cause, Simulator } from "../../../node-agent/simulation/simulator.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { millis, type NodeId, nodeId, type ServiceName, serviceName } from "../../../protocol/units.ts"
import type { ArbiterState } from "../../../worker/portable/arbiter/state.ts"
import { WorldCopies } from "./copies.ts"
import { LeaseDisks } from "./lease-disks.ts"
import { Books } from "./oracle/books.ts"
import { Oracle } from "./oracle/oracle.ts"
import { checkDependents, checkResources } from "./oracle/stops.ts"
import { Pauses, parted } from "./pauses.ts"
import { WorldRingKeys } from "./ring-keys.ts"
import { TimeDaemons } from "./time-daemons.ts"
import { traceLine } from "./trace.ts"
import { WorldWitness } from "./witness.ts"

export type { LogLine } from "../../../node-agent/simulation/simulator.ts"

export interface WorldOptions extends SimulatorOptions {
  /** Time between two measurements of a node's health and wall clock; 0: never. */
  readonly healthEvery?: number
  /** Called with a line for each step. */
  readonly trace?: ((line: string) => void) | undefined
  /** Without it, the machines have just booted and all counters are at their beginning. */
  readonly ageing?: Ageing | undefined
}

/** Makes a world old (`../age/ages.ts`). */
export interface Ageing {
  /** Before anything runs. */
  begin(world: World): void
  installed(host: Host): void
  started(node: NodeState): void
}

export interface Answer {
  readonly request: number
  readonly result: CommandResult
}

/** A machine's disks at one moment. */
export interface Snapshot {
  readonly id: NodeId
  readonly service: ServiceName
  readonly data: Data
  readonly state: Pick<Host, "disk" | "marks">
}

export class World extends Simulator {
  declare readonly witness: WorldWitness
  readonly copies: WorldCopies
  readonly ringKeys: WorldRingKeys
  readonly books: Books
  readonly answers: Answer[] = []
  readonly #oracle: Oracle
  readonly #standstills: Pauses
  readonly #leaseDisks: LeaseDisks
  readonly #trace: WorldOptions["trace"]
  readonly #healthEvery: number
  #nextRequest = 1
  /** Not private, because the simulator's constructor calls `install` before private fields exist. */
  protected readonly ageing: Ageing | undefined

  constructor(config: ClusterConfig, { trace, healthEvery = 0, ageing, ...options }: WorldOptions = {}) {
    super(
      config,
      options,
      {
        posted: (host, counter) => this.#oracle.grants.posted(host, counter, this.now),
        granted: (host, answer) => this.#oracle.grants.granted(host, answer),
        serviceStarted: (host, service) => this.#oracle.leaseFiles.started(host, service, this.now),
        serviceStopping: (host, service) => checkDependents(host, service, violated),
        resourceStopping: (host, service, resource, stillRunning) =>
          checkResources(host, { service, resource, stillRunning }, violated),
        acceptsLease: (host, service, lease) => {
          this.#oracle.leaseFiles.ordered(host, service, lease)
          return this.#leaseDisks.takes(host, service)
        },
        leaseWritten: (host, service) => this.#oracle.leaseFiles.leased(host, service, this.now),
        leaseRewritten: (host, service) => this.#oracle.leaseFiles.adjusted(host, service, this.now),
        promoted: (host, service) => this.books.promoted(host.id, service),
        opened: (host, service, data) => this.books.read(host.id, service, data),
        acknowledged: (host, service, write) => {
          this.books.acknowledge(host.id, service, write)
          const config = host.config.services.find(({ name }) => name === service)
          if (config !== undefined) this.books.checkCopies(config, write)
        },
        replaced: (host, service, old) => this.books.replaced(host.id, service, old),
        replicated: () => this.books.check(),
      },
      WorldWitness,
    )
    const { around, hosts, witness } = this
    this.ageing = ageing
    for (const host of hosts.values()) ageing?.installed(host)
    ageing?.begin(this)
    this.#trace = trace
    this.#healthEvery = healthEvery
    this.#oracle = new Oracle(hosts, () => witness.state)
    witness.forgot = () => this.#oracle.acknowledged.forgotten()
    this.#standstills = new Pauses(around, this.#oracle, hosts, (host) => this.wake(host))
    this.#leaseDisks = new LeaseDisks(around)
    new TimeDaemons(around, this.#oracle, hosts, this.options).start()
    const violated = (rule: string, what: string) => this.#oracle.violated(this.now, rule, what)
    this.ringKeys = new WorldRingKeys(around, hosts, violated)
    this.copies = new WorldCopies({
      ...{ around, violated, witness },
      start: (host, hold) =>
        startProcess(host, { ...this.options, instead: undefined, hold }, this.random, this.now),
    })
    const stores = { hosts, config: () => this.newest, witness: () => witness.state }
    this.books = new Books(stores, (node, service) => this.replicas.instance(node, service), violated)
  }

  get cuts(): Set<string> {
    return this.network.cuts
  }

  /** Datagrams sent so far. */
  get sent(): number {
    return this.network.sent
  }

  /** Additional delay of a link of a directed pair (`1>2/0`), in ms. */
  get slowed(): Map<string, () => number> {
    return this.network.slowed
  }

  /** Share of datagrams lost on a link of a directed pair. */
  get lossy(): Map<string, number> {
    return this.network.lossy
  }

  get loss(): number {
    return this.network.faults.loss
  }

  set loss(share: number) {
    this.network.faults.loss = share
  }

  get violations(): readonly string[] {
    return this.#oracle.violations
  }

  tolerate(isTolerated: Oracle["isTolerated"]): void {
    this.#oracle.isTolerated = isTolerated
  }

  /** Number of commands that were acknowledged to operators. */
  get acknowledged(): number {
    return this.#oracle.acknowledged.count
  }

  /** The newest configuration that became active. */
  get newest(): ClusterConfig {
    return newestConfig(this.hosts, this.config)
  }

  get witnessUp(): boolean {
    return this.witness.up
  }

  set witnessUp(up: boolean) {
    this.witness.up = up
  }

  get arbiter(): ArbiterState {
    return this.witness.state
  }

  core(id: number): NodeState {
    const { node } = this.host(id)
    if (node === undefined) throw new Error(`node ${id} is not running`)
    return node
  }

  /** `kill -9` of the agent. Its services continue until their lease files expire. */
  kill(...ids: readonly number[]): void {
    for (const id of ids) this.endAgent(this.host(id))
  }

  /** As before 0.4.0: the running agents keep settings in the state of their site, so other sites miss a stop. */
  keepSettingsPerSite(): void {
    for (const { node } of this.hosts.values()) if (node) updateOrders(node, { isKept: false })
  }

  /** The state file is lost or torn, so the next start remembers nothing. */
  loseDisk(id: number): void {
    this.host(id).disk = undefined
    this.#oracle.ended(this.host(id), true)
  }

  /** SIGSTOP and SIGCONT: time passes and the process does nothing. */
  freeze(id: number): void {
    this.host(id).frozen = true
  }

  thaw(id: number): void {
    this.#standstills.thaw(this.host(id))
  }

  /** The whole machine is frozen, its monotonic clock included. */
  suspend(id: number): void {
    this.#standstills.suspend(this.host(id))
  }

  resume(id: number): void {
    this.#standstills.resume(this.host(id))
  }

  /**
   * A hypervisor resumes the guest after `suspend`. Nothing in the guest can tell, and its remaining
   * rights stay valid.
   */
  resumeUnaware(id: number): void {
    this.#standstills.resumeUnaware(this.host(id))
  }

  /** The control process exits, and its operations with it. */
  loseControl(id: number): void {
    this.services.loseControl(this.host(id))
  }

  connectControl(id: number): void {
    const host = this.host(id)
    host.control = true
    this.controlConnects(host)
  }

  setGate(id: number, gate: Host["gate"]): void {
    const host = this.host(id)
    if (host.gate === gate) return
    host.gate = gate
    this.event(host.id, {
      kind: "gate-changed",
      missing: gate === "ready" ? undefined : "told to be lost",
      blocks: gate === "blocking",
    })
  }

  /** The service exits on its own. Its monitor detects it. */
  die(id: number, service: string): void {
    this.services.die(this.host(id), serviceName(service))
  }

  /** The node cannot run the service for some time, for example because a cable is pulled. */
  obstruct(id: number, service: string, duration: number): void {
    this.services.obstruct(this.host(id), serviceName(service), duration)
  }

  /** From now on, the lease files of services that fence themselves cannot be written, or can again. */
  fillLeaseDisk(id: number, isFull: boolean): void {
    this.#leaseDisks.set(this.host(id), isFull)
  }

  /** Starts the service by hand, outside the cluster. A probe by the control process finds it. */
  startByHand(id: number, service: string): void {
    this.services.startByHand(this.host(id), serviceName(service))
  }

  heal(): void {
    this.cuts.clear()
  }

  command(id: number, command: OperatorCommand): number {
    const request = this.#nextRequest++
    if (command.kind === "ask") this.#oracle.questions.asked(request, command.text)
    if (command.kind === "witness-accept") this.witness.accept()
    if (command.kind === "service-accept-loss") this.#acceptLoss(this.core(id), command)
    this.event(nodeId(id), { kind: "operator-commanded", request, command })
    return request
  }

  /** Nodes on which the service may act and does: it runs, and its lease file is valid at its epoch. */
  active(service: string): readonly NodeId[] {
    return [...this.hosts.values()]
      .filter((host) => isActive(host, serviceName(service), this.now))
      .map(({ id }) => id)
  }

  /** Epoch that the service runs with on a node. */
  epochOf(id: number, service: string): string | undefined {
    return this.host(id).running.get(serviceName(service))
  }

  /** The last writes never reached the disk, or an operator restored an old backup. */
  loseWrites(host: Host, service: ServiceName, count: number): void {
    const instance = this.replicas.instance(host.id, service)
    this.books.broke(host.id, service)
    instance.end()
    instance.data = cutTo(instance.data, Math.max(0, lengthOf(instance.data) - count))
  }

  snapshot(node: number, service: ServiceName): Snapshot {
    const { id, disk, marks } = this.host(node)
    return { id, service, data: this.replicas.instance(id, service).data, state: { disk, marks } }
  }

  /** Powers the machine off and reverts it. It stays off. */
  revert({ id, service, data, state }: Snapshot, what: "data" | "data-and-state"): void {
    this.powerOff(id)
    this.books.broke(id, service)
    Object.assign(this.replicas.instance(id, service), { data, needsCopy: data === undefined })
    if (what === "data") return
    Object.assign(this.host(id), state)
    this.#oracle.ended(this.host(id), true)
  }

  /** Powers the machine off and gives it an empty data disk. It stays off. */
  wipe(id: number, service: ServiceName): void {
    this.revert({ ...this.snapshot(id, service), data: undefined }, "data")
  }

  /** `service reinit`: the data is set aside, and a full copy follows. */
  reinit(id: NodeId, service: ServiceName): void {
    const instance = this.replicas.instance(id, service)
    instance.setAside = [...instance.setAside, instance.data]
    instance.data = undefined
  }

  /** An operator accepts the loss of the writes that the named node is missing. */
  #acceptLoss(
    core: NodeState,
    { service, node }: OperatorCommand & { readonly kind: "service-accept-loss" },
  ): void {
    const config = core.config.services.find(({ name }) => name === service)
    // Under a force, the operator also gives up the sets that only absent nodes know (SPEC FQ10).
    const set = core.view?.isForced ? this.books.newest(service) : config && newestSet(core, config)
    this.books.accept(service, set?.number ?? "0", node)
  }

  override install(config: ClusterConfig, id: NodeId): void {
    const others = [...this.hosts.values()]
    super.install(config, id)
    const host = this.host(id)
    this.ageing?.installed(host)
    // The remaining rights of a guest that was frozen belong to the views of its site, whichever nodes
    // join them.
    const siblings = others.filter(({ site }) => site === host.site)
    host.exposedUntil = Math.max(0, ...siblings.map(({ exposedUntil }) => exposedUntil))
  }

  /** No process starts on a suspended machine, so the start waits until the machine resumes. */
  protected override startAgent(host: Host, instead?: ClusterConfig): boolean {
    if (host.suspendedAt !== undefined) {
      host.held.push(() => host.node === undefined && this.startAgent(host, instead))
      return false
    }
    this.ringKeys.prepare(host)
    const isStarted = super.startAgent(host, instead)
    if (isStarted && host.node !== undefined) this.ageing?.started(host.node)
    if (isStarted && this.#healthEvery > 0) this.#sampleHealth(host)
    return isStarted
  }

  #sampleHealth(host: Host): void {
    this.event(host.id, healthSample(host, this.now))
    this.around.after(host, this.#healthEvery, () => this.#sampleHealth(host))
  }

  protected override endAgent(host: Host): void {
    super.endAgent(host)
    this.#oracle.ended(host, false)
  }

  override event(id: NodeId, event: NodeEvent): void {
    const host = this.host(id)
    if (host.frozen) return this.#standstills.hold(host, event)
    if (host.node !== undefined && event.kind === "ring-keys-changed") host.ringKeysInUse = event.keys
    super.event(id, event)
  }

  protected override stepped(host: Host, effects: readonly NodeEffect[], cause: Cause): void {
    this.#trace?.(traceLine(this.now, host.id, cause, effects))
    this.#oracle.handled(host, this.now)
    if (host.stall > 0 && effects.some((effect) => effect.kind === "write-lease"))
      this.#carryOutLate(host, effects)
    else this.carryOut(host, effects)
    // This may deliver an event, and an agent carries out the effects of its start before any other.
    if (cause.kind === "started") this.#leaseDisks.started(host)
  }

  /** The process is stopped between a decision and its effects: all of them, or the lease files. */
  #carryOutLate(host: Host, effects: readonly NodeEffect[]): void {
    const { life, stall } = host
    const [early, late] = parted(effects, this.steps % 2 === 0)
    host.stall = 0
    for (const effect of early) this.effect(host, effect)
    if (early.length > 0) this.#oracle.stepped(host, this.now)
    this.#standstills.interrupt(host, stall, () => host.life === life && this.carryOut(host, late))
  }

  protected override carryOut(host: Host, effects: readonly NodeEffect[]): void {
    super.carryOut(host, effects)
    this.#oracle.stepped(host, this.now)
  }

  protected override effect(host: Host, effect: NodeEffect): void {
    if (effect.kind === "change-ring-keys" || effect.kind === "seal-ring-key")
      this.ringKeys.carryOut(host, effect)
    else if (effect.kind === "answer-operator") {
      this.answers.push(effect)
      this.#oracle.acknowledged.answered(host, effect, this.now)
      this.#oracle.questions.answered(host, effect, this.now)
    } else super.effect(host, effect)
  }
}

/** The agent's measurements on an idle machine. */
export function healthSample(host: Host, now: number): NodeEvent {
  return {
    kind: "health-sampled",
    cpuLoadPercent: 10,
    memoryPressurePercent: 5,
    clockDeviationMicros: Math.round(1000 * host.wallOffset),
    clockSource: "ntp",
    lateness: millis(0),
    wall: wallClock(host, now),
    ...(host.clockRates === undefined ? {} : { clocks: host.clockRates }),
  }
}

/** The newest configuration that became active on any machine, or `first`. */
function newestConfig(hosts: ReadonlyMap<NodeId, Host>, first: ClusterConfig): ClusterConfig {
  const active = [...hosts.values()].filter(({ disk }) => disk?.configuration?.document != null)
  return active.reduce((newest, { config }) => (config.version > newest.version ? config : newest), first)
}
