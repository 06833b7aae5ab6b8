/**
 * The control process: witness, resources, health, log and local API (SPEC H2). It may be slow, hang or be
 * killed without harm to the ring.
 *
 * When the real-time process exits for any reason, its rights are lost. The control process then stops every
 * service that is not known to be stopped, and exits.
 */

import { assert } from "../../protocol/assert.ts"
import { formatUdpAddress } from "../../protocol/configuration/address.ts"
import { hazardWarnings } from "../../protocol/configuration/checks/hazards.ts"
import type { ClusterConfig, NodeConfig } from "../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../protocol/result.ts"
import { readNodeKey } from "../host/files/key.ts"
import { fileWithKey, isKeyChangeOpen, watchKeyFile } from "../host/files/node-key-files.ts"
import { Responder } from "../host/joining/discovery/responder.ts"
import { monotonicNow, wallNow, wallTimeOf } from "../host/kernel/clock.ts"
import { endLeftovers, type Leftover } from "../host/programs/leftovers.ts"
import { operationsDirectory } from "../host/programs/operation.ts"
import { kinds } from "../resources/kinds.ts"
import { ShutdownOrder } from "../resources/systemd/shutdown-order.ts"
import { judge } from "../status/verdict/verdict.ts"
import type { ActiveConfiguration, Configured } from "./active-configuration.ts"
import { answerersOf } from "./api/answerer.ts"
import { apiSocketPath, LocalApi } from "./api/local-api.ts"
import { activeVirtualIps } from "./api/virtual-ips.ts"
import { HealthChecks } from "./checks/checks.ts"
import { FenceDevices } from "./fence/devices.ts"
import { HealthPorts } from "./health/ports.ts"
import { healthSampler } from "./health-sampler.ts"
import { answerTo } from "./history/answers.ts"
import { commandWords } from "./history/command-words.ts"
import { runDoctor } from "./history/doctor.ts"
import { History } from "./history/history.ts"
import { Hooks } from "./hooks/hooks.ts"
import { createLog, isLogged, type Log, writeLogLine } from "./log-writer.ts"
import { MachineWatch, watchedChecks } from "./machine-watch.ts"
import type { ControlEffect, ControlSetup, FromControl, StatusReport, ToControl } from "./messages.ts"
import { MetricsServer } from "./metrics/server.ts"
import { liftRealtimeLimit } from "./normal-limits.ts"
import { OwnFile, runningConfiguration } from "./own-file.ts"
import { NodePages } from "./receivers/node-pages.ts"
import { NodeReceivers } from "./receivers/node-receivers.ts"
import { ReceiverStore } from "./receivers/store.ts"
import { Clones } from "./services/clones.ts"
import { performOn } from "./services/effects.ts"
import { LocalDataWatch } from "./services/local-data.ts"
import { NetworkProbe } from "./services/network-probe.ts"
import { type RunnersOptions, ServiceRunners } from "./services/runners.ts"
import { StartFiles } from "./start-files.ts"
import { StatusBuilder } from "./status/builder.ts"
import { updateProblems } from "./status/problem-beat.ts"
import { ProblemReporter } from "./status/problems.ts"
import { TraceFile } from "./trace-file.ts"
import { RoutedWitnessClient } from "./witness/routed-client.ts"
import { postOf } from "./witness/with-verdict.ts"

export class Control {
  readonly #setup: Omit<ControlSetup, keyof Configured>
  readonly #active: ActiveConfiguration
  /** The fields that no live change can alter. The core enforces that. */
  readonly #node: Pick<NodeConfig, "id" | "name" | "site">
  readonly #send: (message: FromControl) => void
  readonly #log: Log
  readonly #trace: TraceFile | undefined
  readonly #witness: RoutedWitnessClient
  readonly #services: ServiceRunners
  readonly #shutdownOrder: ShutdownOrder
  readonly #clones: Clones
  readonly #checks: HealthChecks
  readonly #fences: FenceDevices
  readonly #api: LocalApi
  /** `undefined` if this node does not page. */
  readonly #pages: NodePages | undefined
  readonly #hooks: Hooks
  readonly #history: History
  readonly #answererFor: ReturnType<typeof answerersOf>
  readonly #networks: NetworkProbe
  readonly #machine: MachineWatch
  /** `undefined` if this node serves no metrics. */
  readonly #metrics: MetricsServer | undefined
  readonly #healthPorts: HealthPorts
  /** `undefined` if discovery is turned off. */
  readonly #responder: Responder | undefined
  readonly #statuses = new StatusBuilder()
  readonly #problems = new ProblemReporter()
  readonly #nextSample = healthSampler(monotonicNow)
  readonly #leftovers: Promise<readonly Leftover[]>
  readonly #ownFile: OwnFile
  readonly #startFiles: StartFiles
  #replicationPasswords: readonly string[]
  /** Why the local API is not listening, or empty. */
  #apiProblem = ""
  /** Whether the state of the services has been reported to the core. */
  #isConnected = false

  constructor(
    setup: Omit<ControlSetup, keyof Configured>,
    active: ActiveConfiguration,
    send: (message: FromControl) => void,
  ) {
    const node = active.current.config.nodes.find(({ id }) => id === setup.self)
    assert(node !== undefined, "the agent is a node of its configuration")
    this.#setup = setup
    this.#active = active
    this.#replicationPasswords = setup.replicationPasswords
    this.#node = node
    this.#send = send
    this.#log = createLog(setup.self, setup.logLevel)
    const notLifted = liftRealtimeLimit()
    if (notLifted !== undefined) this.#log("warn", "realtime-limit-kept", { reason: notLifted })
    for (const reason of hazardWarnings(active.current.config, kinds))
      this.#log("warn", "configuration-hazard", { reason })
    this.#trace =
      setup.traceFile === undefined
        ? undefined
        : new TraceFile(setup.traceFile, (reason) => this.#unusable(setup.traceFile ?? "", reason))
    this.#witness = this.#derive((config) => this.#createWitness(config))
    const store = new ReceiverStore(setup.stateDirectory, active.current.config.name)
    const { alertsFile: file } = setup
    this.#pages =
      file === undefined
        ? undefined
        : this.#derive(
            (config) =>
              new NodePages({
                config,
                file,
                stateDirectory: setup.stateDirectory,
                log: this.#log,
                unusable: (reason) => this.#unusable(file, reason),
                added: () => store.receivers,
              }),
          )
    this.#hooks = new Hooks({
      programs: setup.hooks,
      environment: {
        QUORUMBEAT_CLUSTER: active.current.config.name,
        QUORUMBEAT_SITE: node.site,
        QUORUMBEAT_NODE: node.name,
      },
      log: this.#log,
    })
    this.#history = new History({
      directory: setup.stateDirectory,
      unusable: (reason) => this.#unusable("the history", reason),
      timeline: { config: () => active.current.config },
    })
    this.#machine = new MachineWatch({
      check: () => runDoctor(setup, node, watchedChecks),
      emit: (event) => send({ kind: "event", event }),
    })
    const { metrics } = setup
    this.#metrics =
      metrics === undefined
        ? undefined
        : this.#derive(
            (config) =>
              new MetricsServer(
                metrics,
                config,
                (report) => judge(this.#api.answerTo(report)),
                (reason) => this.#unusable(`metrics at ${formatUdpAddress(metrics)}`, reason),
              ),
          )
    this.#responder = this.#createResponder()
    const runners: Omit<RunnersOptions, "config"> = {
      node,
      runtimeDirectory: setup.runtimeDirectory,
      log: this.#log,
      stateDirectory: setup.stateDirectory,
      replicationPasswords: () => this.#replicationPasswords,
      emit: (event) => send({ kind: "event", event }),
    }
    this.#services = this.#deriveRunners(
      (config) =>
        new ServiceRunners({ ...runners, config, witnessAddress: () => this.#witness.address }, (command) =>
          this.#api.run(command),
        ),
    )
    this.#clones = this.#deriveRunners((config) => new Clones({ ...runners, config }))
    this.#shutdownOrder = this.#derive(
      (config) => new ShutdownOrder(config, node.id, (reason) => this.#unusable("systemd unit", reason)),
    )
    this.#checks = this.#derive((config) => new HealthChecks({ ...runners, config }))
    this.#fences = this.#derive((config) => new FenceDevices({ ...runners, self: setup.self, config }))
    this.#api = new LocalApi(
      (request, command, by) =>
        send({ kind: "command", request, command: by ? { ...command, by } : command }),
      (request) => send({ kind: "keep-record", request }),
    )
    this.#api.failed = (reason) => this.#log("error", "request-failed", { reason })
    if (this.#metrics !== undefined) this.#metrics.failed = this.#api.failed
    this.#healthPorts = this.#derive(
      (config) =>
        new HealthPorts({
          config,
          node,
          runtimeDirectory: setup.runtimeDirectory,
          failed: this.#api.failed,
          runningEpoch: (service) => this.#services.get(service)?.runningEpoch,
          report: () => this.#api.status,
          unusable: (what, reason) =>
            this.#send({
              kind: "event",
              event: { kind: "health-port-unbound", detail: `${what}: ${reason}` },
            }),
        }),
    )
    this.#api.unboundHealthPorts = () => this.#healthPorts.unbound
    const showConfiguration = (shown: Configured): void => {
      this.#api.configuration = runningConfiguration(shown)
    }
    active.derive(showConfiguration, (_, next) => showConfiguration(next))
    this.#ownFile = active.derive(
      (first) =>
        new OwnFile(setup.configFile, runningConfiguration(first), (differences) =>
          send({ kind: "event", event: { kind: "file-compared", differences } }),
        ),
      (own, next) => own.configure(runningConfiguration(next)),
    )
    const files = { ...setup, config: () => active.current.config }
    this.#startFiles = new StartFiles({
      ...files,
      text: () => this.#api.configuration?.text,
      replicationPasswords: () => this.#replicationPasswords,
    })
    this.#api.fileFaults = () => this.#startFiles.faults
    const ask = (to: NodeConfig["id"], text: string) => this.#api.run({ kind: "ask", node: to, text })
    this.#api.receivers = this.#pages && new NodeReceivers(node.name, this.#pages, { ...files, store, ask })
    this.#api.localData = new LocalDataWatch({ ...files, ask })
    this.#api.witness = this.#witness
    this.#api.outdatedKey = watchKeyFile(this.#setup.nodeKeyFile, () =>
      this.#publicKeyIn(this.#active.current.config),
    )
    this.#api.unacceptedKey = () => {
      const { nodeKeyFile } = this.#setup
      return isKeyChangeOpen(nodeKeyFile, this.#publicKeyIn(this.#api.configuration?.config))
        ? nodeKeyFile
        : undefined
    }
    this.#api.instance = (request) =>
      this.#services.answer(request, (result) => {
        const what = `service-${request.begin} ${request.service} ${node.name}`
        this.#history.noteCommand({ by: request.by, what, result }, wallNow())
      })
    this.#api.cleanedUp = (service) => {
      this.#services.get(service)?.confirmStopped()
      this.#services.ports.forget(service)
      for (const { oldServices } of [this.#services, this.#clones]) oldServices.confirmStopped(service)
    }
    this.#api.areDropInsPending = () => this.#services.guards.isBehind
    this.#api.pointerDoubts = () => this.#services.pointerDoubts
    this.#api.impairments = () => this.#services.impairments
    this.#api.failedStops = () =>
      [this.#services, this.#clones].flatMap((each) => each.oldServices.failedStops)
    this.#api.historySince = (from) => this.#history.since(from)
    this.#api.successorRuns = (status) => this.#history.lastRuns.onSuccessors(status, active.current.config)
    if (this.#metrics !== undefined) this.#metrics.successorRuns = this.#api.successorRuns
    this.#api.virtualIps = (status) => activeVirtualIps(active.current.config, status)
    this.#api.send = send
    this.#api.noteCommand = (by, command) =>
      this.#history.beginCommand(by, commandWords(command, active.current.config), wallNow())
    const parts = { api: this.#api, services: this.#services, log: this.#log }
    this.#networks = new NetworkProbe({ ...parts, active, node, send, witness: this.#witness })
    this.#answererFor = answerersOf({ ...parts, networks: this.#networks, setup, active, node, send })
    this.#leftovers = endLeftovers(operationsDirectory(setup.runtimeDirectory))
  }

  #derive<Part extends Configurable>(create: (config: ClusterConfig) => Part): Part {
    return this.#active.derive(
      ({ config }) => create(config),
      (part, { config }) => part.configure(config),
    )
  }

  /**
   * Runners get changes only after their first report. A runner that was replaced earlier would report
   * nothing, and its replacement would probe before the leftovers are killed (SPEC H6).
   */
  #deriveRunners<Part extends Configurable>(create: (config: ClusterConfig) => Part): Part {
    return this.#active.derive(
      ({ config }) => create(config),
      (part, { config }) => {
        if (this.#isConnected) part.configure(config)
      },
    )
  }

  /** Kills the starts and stops that a previous control process left behind, then reports the services. */
  async connect(): Promise<void> {
    this.#fences.start()
    this.#witness.watch()
    await this.#openApi()
    const leftovers = await this.#leftovers
    for (const { service, resource, action, ended } of leftovers) {
      this.#log("warn", "leftover-ended", { service, resource, action, ended })
    }
    const found = await this.#services.discover(leftovers)
    this.#send({ kind: "event", event: { kind: "control-connected", found } })
    this.#isConnected = true
    this.#healthPorts.listen()
    this.#clones.start(leftovers)
    for (const runners of [this.#services, this.#clones]) runners.configure(this.#active.current.config)
    void this.#reportOldStops()
  }

  /** Other services may then get the resources of those that changes have replaced (SPEC LC27). */
  async #reportOldStops(): Promise<void> {
    const { checksum } = this.#active.current.config
    this.#api.unsettledChanges += 1
    const results = await Promise.all([this.#services.settled(), this.#clones.settled()])
    this.#api.unsettledChanges -= 1
    if (!results.includes(false))
      this.#send({ kind: "event", event: { kind: "old-services-stopped", checksum } })
  }

  received(message: Exclude<ToControl, { kind: "setup" | "keep-services" }>): void {
    switch (message.kind) {
      case "effect":
        this.#perform(message.effect)
        break
      case "reconfigure":
        this.#active.change(message)
        if (this.#isConnected) void this.#reportOldStops()
        break
      case "passwords-changed":
        this.#replicationPasswords = message.replicationPasswords
        break
      case "answer":
        this.#api.answered(message.request, message.result)
        break
      case "ping":
        this.#send({ kind: "pong", id: message.id, sample: this.#nextSample() })
        if (message.unchangedAt !== undefined) this.#confirmStatus(message.unchangedAt)
        void this.#openApi()
        if (this.#isConnected) this.#healthPorts.listen()
        this.#ownFile.check()
        if (updateProblems(this.#problems, this.#api, this.#pages, this.#active.current.config))
          this.#send({ kind: "event", event: { kind: "problems-changed" } })
        break
      case "log":
        for (const part of [this.#history.log, this.#services.rehearsals]) part.note(message.line)
        if (isLogged(message.line.level, this.#setup.logLevel)) writeLogLine(this.#setup.self, message.line)
        break
      case "state":
        this.#showStatus(this.#statuses.statusAfter(message))
        break
      case "trace":
        this.#trace?.append(message.line)
        break
    }
  }

  #showStatus(report: StatusReport): void {
    const { status, at } = report
    this.#api.status = report
    this.#problems.see(status, performance.now())
    this.#showEverySecond(status)
    this.#fences.see(status.peers)
    this.#services.watchdog.see(report.host.watchdog)
    this.#hooks.see(status)
    this.#history.see(status, wallTimeOf(at))
    this.#metrics?.see(report, this.#machine.faults)
  }

  #confirmStatus(at: StatusReport["at"]): void {
    this.#api.confirm(at)
    if (this.#api.status !== undefined) this.#showEverySecond(this.#api.status.status)
  }

  /** These parts also do their periodic work when they see a status. */
  #showEverySecond(status: StatusReport["status"]): void {
    this.#api.receivers?.see(status)
    this.#services.see(status)
    this.#api.localData?.see(status.services)
    this.#shutdownOrder.see(status)
    this.#pages?.see(status, this.#problems.direct)
  }

  /** Tried every second, because the socket file may have been removed, or the disk may have been full. */
  async #openApi(): Promise<void> {
    const path = apiSocketPath(this.#setup.runtimeDirectory)
    try {
      await this.#api.listen(path)
      this.#apiProblem = ""
    } catch (cause) {
      const reason = reasonOf(cause)
      if (reason !== this.#apiProblem) this.#unusable(path, reason)
      this.#apiProblem = reason
    }
  }

  /** Reports a problem with a file that no service depends on. */
  #unusable(file: string, reason: string): void {
    this.#send({ kind: "event", event: { kind: "file-unusable", file, reason } })
  }

  async shutDown(): Promise<void> {
    this.#shutdownOrder.leave()
    this.#api.close()
    this.#fences.close()
    this.#machine.close()
    this.#startFiles.close()
    const checksEnded = this.#checks.close()
    // A start that a previous control process left behind would otherwise finish after the stop.
    await this.#leftovers
    await this.#services.shutDown()
    await this.#clones.shutDown()
    this.#witness.close()
    this.#pages?.close()
    this.#metrics?.close()
    this.#healthPorts.close()
    this.#responder?.close()
    await checksEnded
    await this.#hooks.close()
    await this.#shutdownOrder.close()
    await this.#history.close()
    await this.#trace?.close()
  }

  #perform(effect: ControlEffect): void {
    switch (effect.kind) {
      case "keep-clone":
        return this.#clones.keep(effect.service, effect.order)
      case "probe-networks":
        return void this.#networks.probe(effect.older)
      case "permit-fence":
        return this.#fences.permit(effect.operation, effect.deadline)
      case "fence-node":
        return void this.#fences.fence(effect.operation, effect.node)
      case "post-summary": {
        const { config } = this.#active.current
        this.#problems.paged = this.#pages?.report
        const summary = this.#problems.attachTo(postOf(effect.summary, config, this.#api, wallNow()))
        return void this.#witness.post({ ...effect, summary })
      }
      case "answer-question":
        return void this.#answerQuestion(effect)
      default:
        performOn(this.#services.get(effect.service), effect)
    }
  }

  async #answerQuestion({ from, id, text }: ControlEffect & { kind: "answer-question" }): Promise<void> {
    const answer = await answerTo(text, this.#answererFor(from))
    this.#send({ kind: "event", event: { kind: "question-answered", from, id, text: answer } })
  }

  #createResponder(): Responder | undefined {
    const { discoverable } = this.#setup
    const { config } = this.#active.current
    if (discoverable === "none") return undefined
    const names = discoverable === "names" ? { node: this.#node.name, cluster: config.name } : {}
    return new Responder({
      answer: ({ code }) => (code === undefined ? { is: "agent", ...names } : undefined),
      unusable: (reason) => this.#unusable(`the answer to \`quorumbeat discover\``, reason),
    })
  }

  #publicKeyIn(config: ClusterConfig | undefined): string | undefined {
    return config?.nodes.find(({ id }) => id === this.#node.id)?.publicKey
  }

  #createWitness(config: ClusterConfig): RoutedWitnessClient {
    const { nodeKeyFile } = this.#setup
    const readKey = (file = nodeKeyFile) => {
      const key = readNodeKey(file)
      if (key.kind === "ok") return key.value
      this.#log("error", "node-key-unusable", { reason: key.error })
      return undefined
    }
    return new RoutedWitnessClient({
      config,
      self: this.#node,
      key: readKey(fileWithKey(nodeKeyFile, this.#publicKeyIn(config))),
      readKey,
      authorityFile: this.#setup.witnessAuthorityFile,
      stateDirectory: this.#setup.stateDirectory,
      log: this.#log,
      emit: (event) => this.#send({ kind: "event", event }),
    })
  }
}

interface Configurable {
  configure(config: ClusterConfig): void
}
