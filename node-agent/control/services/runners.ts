/** Holds a runner for each service that may run on this node, and applies configuration changes to them. */

import { isSameService } from "../../../protocol/configuration/change/change.ts"
import { hasPrograms } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type {
  ClusterConfig,
  NodeConfig,
  ResourceConfig,
  ServiceConfig,
} from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { dependentsOf } from "../../../protocol/configuration/stop-times.ts"
import { type ServiceName, serviceName } from "../../../protocol/units.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import type { FoundService, OperatorCommand } from "../../core/step/events.ts"
import { isClusterAddress } from "../../host/files/address-record.ts"
import { leaseFilePath } from "../../host/files/lease.ts"
import type { Leftover } from "../../host/programs/leftovers.ts"
import { kinds } from "../../resources/kinds.ts"
import { UnitGuards } from "../../resources/systemd/guards.ts"
import type { Impairment, PointerDoubt } from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { InstanceAnswer, InstanceRequest } from "../api/instance-requests.ts"
import { PortWatch } from "../clients/port-watch.ts"
import type { Log } from "../log-writer.ts"
import type { ControlEvent } from "../messages.ts"
import { abandonedServices, activationPath, readActivation } from "./activation-file.ts"
import { clusterHostsOf } from "./cluster-hosts.ts"
import { dependentsFirst, hasActiveDependent } from "./dependents.ts"
import { FailedRehearsals } from "./failed-rehearsals.ts"
import { PointerBudgets } from "./pointer-budget.ts"
import { readDefinitions, writeDefinitions } from "./replaced/definitions-file.ts"
import { OldServices } from "./replaced/old-services.ts"
import { keepProofsOf } from "./sequence/monitor-proof.ts"
import { ServiceRunner } from "./service.ts"
import { removeServiceFiles } from "./service-files.ts"
import { WatchdogKeeper } from "./watchdog.ts"

export interface RunnersOptions {
  readonly config: ClusterConfig
  readonly node: Pick<NodeConfig, "id" | "name" | "site">
  readonly runtimeDirectory: string
  readonly stateDirectory?: string
  /** The current passwords. They change with the ring keys. */
  readonly replicationPasswords: () => readonly string[]
  /** The address of the last connection to the witness. */
  readonly witnessAddress?: () => string | undefined
  readonly log: Log
  readonly emit: (event: ControlEvent) => void
}

export class ServiceRunners {
  readonly ports: PortWatch
  readonly rehearsals: FailedRehearsals
  readonly oldServices: OldServices
  readonly guards: UnitGuards
  readonly watchdog: WatchdogKeeper
  readonly #options: RunnersOptions
  readonly #runners = new Map<ServiceName, ServiceRunner>()
  #config: ClusterConfig
  /** The configuration of the previous control process, if it left services that this one does not have. */
  readonly #inherited: ClusterConfig
  /** Changes are applied one at a time. */
  #changes: Promise<void> = Promise.resolve()
  readonly #pointerBudgets = new PointerBudgets(() => this.#config)

  constructor(
    options: RunnersOptions,
    command: (command: OperatorCommand) => Promise<CommandResult | undefined>,
  ) {
    this.ports = new PortWatch({
      ...options,
      config: () => this.#config,
      runningEpoch: (service) => this.get(service)?.runningEpoch,
      ask: (node, text) => command({ kind: "ask", node, text }),
    })
    this.rehearsals = new FailedRehearsals(options.stateDirectory, options.emit)
    this.watchdog = new WatchdogKeeper(options.emit)
    this.oldServices = new OldServices(options.emit)
    this.guards = new UnitGuards({
      runtimeDirectory: options.runtimeDirectory,
      activationPath: (service) => activationPath(options.runtimeDirectory, service),
      resources: () => this.#nodeResources(),
      warn: (reason) => options.emit({ kind: "file-unusable", file: "systemd drop-in", reason }),
    })
    this.#options = options
    this.#config = options.config
    const previous = readDefinitions(options, "services", options.config)
    this.#inherited = this.#leftBy(previous).length > 0 ? previous : options.config
    for (const service of viewOf(options.config, options.node.id).services)
      if (this.#isKept(this.#inherited, service)) this.#create(service)
  }

  /** `undefined` if the service does not run on this node. */
  get(service: ServiceName): ServiceRunner | undefined {
    return this.#runners.get(service)
  }

  get impairments(): readonly Impairment[] {
    return [...this.#runners].flatMap(([service, { impairments }]) =>
      impairments.map((each) => ({ service, ...each })),
    )
  }

  get pointerDoubts(): readonly PointerDoubt[] {
    return [...this.#runners.values()].flatMap(({ pointers }) => pointers.doubts)
  }

  see(status: NodeStatus): void {
    this.guards.see(status)
    this.ports.see(status)
    for (const runner of this.#runners.values()) runner.see(status)
  }

  /** `leftovers` are the operations that a previous control process left behind. */
  async discover(leftovers: readonly Leftover[]): Promise<readonly FoundService[]> {
    const { services } = this.#config
    const kept = services.filter((service) => this.#isKept(this.#inherited, service))
    const left = this.#leftBy(this.#inherited)
    const guarded = this.#guard(this.#inherited)
    this.#replace(
      this.#inherited,
      [...left.map((each) => this.#runnerOf(each, { isInherited: true })), ...this.#abandonedRunners(left)],
      services.filter((service) => !kept.includes(service)),
    )
    await guarded
    return await this.#discoverAll(kept, leftovers)
  }

  /** Precedes the first probe of a service, so that no start meets the guard of an earlier one. */
  #guard(config: ClusterConfig): Promise<void> {
    return this.guards.configure(viewOf(config, this.#options.node.id).services)
  }

  #nodeResources(): readonly ResourceConfig[] {
    const { services, clones } = viewOf(this.#config, this.#options.node.id)
    return [...services, ...clones].flatMap(({ resources }) => resources)
  }

  /** Resolves when the changes so far are applied, with whether all their stops have succeeded. */
  async settled(): Promise<boolean> {
    await this.#changes
    return this.oldServices.failedStops.length === 0
  }

  #isKept(previous: ClusterConfig, { name }: ServiceConfig): boolean {
    return previous === this.#config || isSameService(previous, this.#config, name, kinds)
  }

  /** Services that were started under that configuration, and have since been removed or replaced. */
  #leftBy(previous: ClusterConfig): readonly ServiceConfig[] {
    const { node, runtimeDirectory } = this.#options
    return viewOf(previous, node.id).services.filter(
      (each) => !this.#isKept(previous, each) && readActivation(runtimeDirectory, each.name) !== undefined,
    )
  }

  /** Services whose old definition is not `known`. A restart is the way out of their failing stops. */
  #abandonedRunners(known: readonly ServiceConfig[]): readonly ServiceRunner[] {
    const { runtimeDirectory, node } = this.#options
    return abandonedServices(runtimeDirectory, this.#config, node.id)
      .filter(({ name }) => !known.some((each) => each.name === name))
      .filter(({ name }) => readActivation(runtimeDirectory, name)?.phase !== "stopping")
      .map((service) => this.#runnerOf(service))
  }

  /**
   * Stops removed and changed services, then probes and reports the changed and new ones (SPEC LC8). Other
   * services are not touched.
   */
  configure(config: ClusterConfig): void {
    const before = this.#config
    this.#config = config
    this.rehearsals.configure(config.services.filter(({ nodes }) => nodes.includes(this.#options.node.id)))
    const replaced = before.services.filter(({ name }) => !isSameService(before, config, name, kinds))
    const outdated = replaced.flatMap(({ name }) => this.#runners.get(name) ?? [])
    const fresh = config.services.filter(
      ({ name }) =>
        replaced.some((each) => each.name === name) || !before.services.some((each) => each.name === name),
    )
    for (const { name } of replaced) this.#runners.delete(name)
    this.#configureRunners()
    if (config !== before) this.#replace(before, outdated, fresh)
  }

  #replace(before: ClusterConfig, outdated: readonly ServiceRunner[], fresh: readonly ServiceConfig[]): void {
    const config = this.#config
    this.#changes = this.#changes.then(async () => {
      await dependentsFirst(before, outdated, async (runner) => {
        // A dependent's failing stop has ended only if this process is exiting.
        const dependents = dependentsOf(before.services, runner.name)
        if (!this.oldServices.failedStops.some(({ service }) => dependents.includes(service)))
          await this.oldServices.stop(runner)
      })
      // A report would let other nodes start a service that is still running here.
      if (this.oldServices.failedStops.length > 0) return
      writeDefinitions(this.#options, "services", config)
      this.#removeOldProofs()
      await this.#guard(config)
      if (outdated.length === 0 && fresh.length === 0) return
      for (const { name } of outdated) removeServiceFiles(this.#options.runtimeDirectory, name)
      // A later change may have removed or replaced a service meanwhile. That change then reports it.
      const wanted = fresh.filter(({ name }) => isSameService(config, this.#config, name, kinds))
      for (const service of viewOf({ ...config, services: wanted }, this.#options.node.id).services)
        if (!this.#runners.has(service.name)) this.#create(service)
      const found = await this.#discoverAll(wanted, [])
      this.#options.emit({ kind: "control-connected", found })
    })
  }

  #removeOldProofs(): void {
    const { stateDirectory, node } = this.#options
    if (stateDirectory !== undefined) keepProofsOf(stateDirectory, viewOf(this.#config, node.id).services)
  }

  async shutDown(): Promise<void> {
    this.oldServices.end()
    await this.#changes
    const { services } = viewOf(this.#config, this.#options.node.id)
    const fenced = new Set(services.filter(({ proof }) => proof.kind === "watchdog").map(({ name }) => name))
    if (fenced.size === 0) this.#releaseWatchdog()
    await dependentsFirst(this.#config, [...this.#runners.values()], async (runner) => {
      if (this.#mustStay(runner.name)) return
      await runner.shutDown()
      if (runner.isStopped && fenced.delete(runner.name) && fenced.size === 0) this.#releaseWatchdog()
    })
    await this.guards.settled()
  }

  #releaseWatchdog(): void {
    if (this.oldServices.failedStops.length === 0)
      void this.watchdog.release(this.#config, this.#options.node.id)
  }

  /** A dependent has failed to stop. Addresses go all the same, because no data is lost without them. */
  #mustStay(name: ServiceName): boolean {
    if (!hasActiveDependent(this.#options.runtimeDirectory, this.#config, name)) return false
    return this.#config.services.some((each) => each.name === name && hasPrograms(each, kinds))
  }

  /** Answers a request about an instance. `noted` gets the outcome of one that orders a job. */
  answer({ service, begin }: InstanceRequest, noted: (outcome: string) => void): InstanceAnswer {
    const jobs = this.get(serviceName(service))?.jobs
    if (jobs === undefined) return { error: `it has no replica of ${service}` }
    if (begin === undefined) return jobs.report
    const error = jobs.begin(begin)
    noted(error ?? "begun")
    return error === undefined ? jobs.report : { error }
  }

  #configureRunners(): void {
    for (const service of viewOf(this.#config, this.#options.node.id).services)
      this.#runners.get(service.name)?.configure(service)
  }

  /** The results of the prechecks are added last, because they may change while other services are probed. */
  async #discoverAll(
    services: readonly ServiceConfig[],
    leftovers: readonly Leftover[],
  ): Promise<readonly FoundService[]> {
    this.#configureRunners()
    const found = await Promise.all(services.map(({ name }) => this.#discover(name, leftovers)))
    return found.map((each) => {
      const expected = this.#runners.get(each.service)?.expected
      return expected === undefined ? each : { ...each, expected }
    })
  }

  async #discover(service: ServiceName, leftovers: readonly Leftover[]): Promise<FoundService> {
    const left = leftovers.filter((each) => each.service === service && each.action !== "point")
    const runner = this.#runners.get(service)
    const isInterrupted = left.some(
      ({ action, resource }) => action !== "change" && !runner?.runsWithout(resource),
    )
    const found = await runner?.discover(isInterrupted)
    if (found === undefined)
      return { service, state: "stopped", epoch: undefined, reason: "not for this node" }
    const alive = left.find(({ ended }) => !ended)
    if (alive === undefined) return found
    return { ...found, state: "unknown", reason: `a ${alive.action} of ${alive.resource} cannot be killed` }
  }

  #create(service: ServiceConfig): void {
    this.#runners.set(service.name, this.#runnerOf(service))
  }

  #runnerOf(service: ServiceConfig, { isInherited = false } = {}): ServiceRunner {
    const { node, runtimeDirectory, replicationPasswords, log, emit, stateDirectory } = this.#options
    return new ServiceRunner({
      isInherited,
      service,
      site: node.site,
      nodes: () => this.#config.nodes,
      nodeResources: () => this.#nodeResources(),
      servicePointers: () =>
        viewOf(this.#config, node.id).services.find(({ name }) => name === service.name)?.pointers ?? [],
      pointerBudgets: this.#pointerBudgets,
      takenPort: () => this.ports.takenPort(service.name),
      isClusterAddress: (address) =>
        stateDirectory !== undefined && isClusterAddress(stateDirectory, address),
      clusterHosts: () => clusterHostsOf(this.#config, node.id, this.#options.witnessAddress?.()),
      runtimeDirectory,
      stateDirectory,
      replicationPasswords,
      environment: {
        QUORUMBEAT_CLUSTER: this.#config.name,
        QUORUMBEAT_NODE: node.name,
        QUORUMBEAT_SITE: node.site,
        QUORUMBEAT_SERVICE: service.name,
        QUORUMBEAT_LEASE_FILE: leaseFilePath(runtimeDirectory, service.name),
      },
      printed: (name, resource, text) => log("info", "resource-output", { service: name, resource, text }),
      emit,
    })
  }
}
