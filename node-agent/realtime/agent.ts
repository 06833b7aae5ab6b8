/**
 * The real-time process. It connects the core to the sockets, the disk, the kernel and the control process.
 * It decides nothing: it turns inputs into events for the core and executes the core's effects.
 */

import { randomBytes } from "node:crypto"
import { reasonOf } from "../../protocol/result.ts"
import type { Instant } from "../../protocol/units.ts"
import { ActiveConfiguration, type Configured } from "../control/active-configuration.ts"
import { ControlLink, type ControlProcess } from "../control/link.ts"
import { isLogged, writeLogLine } from "../control/log-writer.ts"
import type { LogLine } from "../control/messages.ts"
import { ownProgram, spawnControl } from "../control/start.ts"
import { nextDeadline, step } from "../core/node.ts"
import { runSoFar } from "../core/recovery/blackout.ts"
import { createNode } from "../core/start.ts"
import type { NodeState } from "../core/state.ts"
import type { LogLevel, NodeEffect } from "../core/step/effects.ts"
import type { LinkId, NodeEvent } from "../core/step/events.ts"
import { RemovalNotices } from "../host/datagrams/removal-notices.ts"
import { ConfigFile } from "../host/files/cluster-toml.ts"
import { configurationReader } from "../host/files/configuration-document.ts"
import { replicationPassword } from "../host/files/cryptography.ts"
import type { LeaseFiles } from "../host/files/lease.ts"
import { StateWriter } from "../host/files/state.ts"
import { FlightFiles } from "../host/flight/files.ts"
import { FlightRecorder } from "../host/flight/recorder.ts"
import {
  forOthers,
  type Handover,
  monotonicNow,
  RightsClock,
  rawClock,
  wallNow,
} from "../host/kernel/clock.ts"
import { Gate } from "../host/kernel/gate/gate.ts"
import { bootId } from "../host/kernel/machine-identity.ts"
import { Orphans } from "../host/kernel/orphans.ts"
import { ServiceManager } from "../host/kernel/service-manager.ts"
import { modprobePids } from "../host/watchdog/softdog.ts"
import { Watchdog } from "../host/watchdog/watchdog.ts"
import { kinds } from "../resources/kinds.ts"
import { DeadDiskWatch, isMirrorStopping } from "./dead-disk.ts"
import { gateAtStart, gateChanged, writeGate } from "./gated-services.ts"
import { Housekeeper } from "./housekeeping.ts"
import { KeyRotation } from "./key-rotation.ts"
import { LastRunFile } from "./last-run-file.ts"
import type { AgentOptions } from "./launch.ts"
import { createLeaseFiles } from "./leases.ts"
import { Links } from "./links.ts"
import { MarksFile } from "./marks-file.ts"
import { OwnAddresses } from "./own-addresses.ts"
import { type ExitEffect, type Performers, perform } from "./perform.ts"
import { RunLoop } from "./run-loop.ts"
import { exitUnfinished, Shutdown } from "./shutdown.ts"
import { StartGuard } from "./start-guard.ts"
import { logStart } from "./start-log.ts"
import { machineClocks, SuspendWatch } from "./suspend-watch.ts"
import { Tracer } from "./trace.ts"
import { TraceBatch } from "./trace-batch.ts"

const exitBroken = 70

/**
 * Runs until the core asks to exit. Resolves with the configuration to restart with, if any. A broken
 * invariant makes the process exit immediately.
 */
export function runAgent(options: AgentOptions & Configured): Promise<Configured | undefined> {
  return new Promise((resolve) => {
    const agent = new Agent(options, new ActiveConfiguration(options), resolve)
    agent.start()
  })
}

class Agent {
  readonly #options: AgentOptions
  readonly #active: ActiveConfiguration
  readonly #ended: (next: Configured | undefined) => void
  readonly #clock: RightsClock
  readonly #suspendWatch: SuspendWatch
  readonly #orphans: Orphans | undefined
  readonly #leases: LeaseFiles
  readonly #ownAddresses: OwnAddresses
  readonly #gate: Gate
  readonly #state: StateWriter
  readonly #marks: MarksFile
  readonly #lastRun: LastRunFile
  readonly #control: ControlLink
  readonly #links: Links
  readonly #keys: KeyRotation
  readonly #removals: RemovalNotices
  readonly #guard: StartGuard
  readonly #recorder = new FlightRecorder()
  readonly #node: NodeState
  readonly #firstEffects: readonly NodeEffect[]
  readonly #configFile: ConfigFile
  readonly #flights: FlightFiles
  readonly #watchdog: Watchdog
  readonly #serviceManager: ServiceManager
  readonly #shutdown: Shutdown
  readonly #housekeeper: Housekeeper
  readonly #loop: RunLoop
  readonly #deadDisk = new DeadDiskWatch()
  readonly #tracer = new Tracer()
  readonly #trace = new TraceBatch((line) => this.#control.report({ kind: "trace", line }))
  #handover: Handover | undefined
  #isFeedDue = false
  #isExiting = false
  #disarmed: Promise<void> | undefined

  /**
   * Creates the parts. Their order matters:
   *
   * 1. The lease files are closed first, so services that a previous agent left running lose their right to
   *    act.
   * 2. The gate closes all virtual IPs. Only then may the core, which is told the gate's state, grant
   *    rights.
   * 3. The control link is created before the sockets, because it forwards their log lines.
   * 4. The loop comes last. Other parts deliver events only in later turns of Node's event loop, when it
   *    exists.
   */
  constructor(
    options: AgentOptions,
    active: ActiveConfiguration,
    ended: (next: Configured | undefined) => void,
  ) {
    this.#options = options
    this.#active = active
    this.#ended = ended
    this.#clock = new RightsClock(rawClock(options.native))
    this.#suspendWatch = new SuspendWatch(machineClocks(options.native))
    this.#orphans = options.native === undefined ? undefined : new Orphans(options.native)
    this.#leases = createLeaseFiles(options, active, (unwritten) =>
      this.#deliver({ kind: "lease-files-changed", unwritten }),
    )
    this.#ownAddresses = new OwnAddresses({ ...options, ...active.current })
    this.#gate = this.#createGate()
    this.#state = this.#createStateWriter()
    this.#marks = new MarksFile(options.stateDirectory, (file, reason) => this.#unusable(file, reason))
    this.#lastRun = new LastRunFile(options.stateDirectory)
    this.#control = active.derive(
      (first) => this.#createControl(first),
      (control, { config, document }) => control.reconfigure(config, document),
    )
    this.#links = active.derive(
      (first) => this.#createLinks(first),
      (links, { config }) => links.configure(config),
    )
    this.#keys = this.#createKeys()
    this.#guard = new StartGuard({
      ...options,
      hasAddress: (host) => this.#links.udp.hasAddress(host),
      changed: (hold) => this.#deliver({ kind: "hold-changed", hold }),
      log: (level, event, fields) => this.#log(level, event, fields),
    })
    const { node, effects } = this.#createNode()
    this.#node = node
    this.#firstEffects = effects
    this.#recorder.begin(node)
    const deliver = this.#deliver.bind(this)
    const { cryptography } = this.#keys
    this.#removals = new RemovalNotices({ node, cryptography, now: this.#clock.now, deliver })
    const names = { cluster: node.config.name, node: node.self.name }
    this.#configFile = active.derive(
      () => new ConfigFile(options.configFile, (reason) => this.#unusable(options.configFile, reason)),
      (file, { document }) => file.replace(document),
    )
    this.#flights = new FlightFiles(options.stateDirectory, this.#recorder, names, this.#clock.now)
    this.#watchdog = this.#createWatchdog()
    this.#serviceManager = new ServiceManager(options.native, this.#clock.now())
    this.#shutdown = active.derive(
      ({ config }) => new Shutdown(this.#serviceManager, config, options.self),
      (shutdown, { config }) => shutdown.configure(config),
    )
    this.#housekeeper = this.#createHousekeeper()
    this.#loop = this.#createLoop()
  }

  start(): void {
    logStart(this.#options, { cluster: this.#node.config.name, gate: this.#gate.state }, this.#log.bind(this))
    this.#shutdown.listen((signal) => {
      this.#log("info", "stop-requested", { signal })
      this.#deliver({ kind: "stop-requested" })
      this.#storeRun()
    })
    process.on("uncaughtException", (cause) => this.#broken(cause))
    process.on("unhandledRejection", (cause) => this.#broken(cause))
    this.#control.start()
    if (this.#options.traceFile !== undefined)
      this.#trace.add(this.#tracer.startLines(this.#node, bootId(), wallNow(), this.#clock), [])
    this.#loop.start(this.#firstEffects)
    this.#storeRun()
  }

  #storeRun(): void {
    this.#lastRun.write(this.#node.incarnation, runSoFar(this.#node, { isExiting: this.#isExiting }))
  }

  #createGate(): Gate {
    const { native = "the C library cannot be called" } = this.#options
    const changed = () => this.#deliver(gateChanged(this.#gate.state))
    const log = this.#log.bind(this)
    return this.#active.derive(
      ({ config }) => new Gate({ ...this.#ownAddresses.gated(config), native, changed, log }),
      (gate, { config }) => gate.configure(this.#ownAddresses.gated(config)),
    )
  }

  #createStateWriter(): StateWriter {
    return new StateWriter({
      directory: this.#options.stateDirectory,
      persisted: (write, isFull) => this.#deliver({ kind: "persisted", write, isFull }),
      failed: (write, reason) => this.#deliver({ kind: "persist-failed", write, reason }),
    })
  }

  #createControl({ config, document }: Configured): ControlLink {
    const { configFile, self, runtimeDirectory, stateDirectory, metrics } = this.#options
    const { nodeKeyFile, witnessAuthorityFile, alertsFile, hooks, logLevel, traceFile } = this.#options
    const { ringKeys, ringKeyFiles, discoverable } = this.#options
    return new ControlLink({
      start: () => this.#startControl(),
      setup: {
        config,
        document,
        configFile,
        self,
        runtimeDirectory,
        stateDirectory,
        metrics,
        discoverable,
        nodeKeyFile,
        ringKeyFiles,
        witnessAuthorityFile,
        alertsFile,
        hooks,
        logLevel,
        traceFile,
        replicationPasswords: ringKeys.keys.map(replicationPassword),
      },
      now: this.#clock.now,
      event: (event) => this.#deliver(this.#keys.opened(this.#node, event)),
      keepRecord: (request) => void this.#answerWithRecord(request),
      statusWanted: () => this.#housekeeper.wantStatus(this.#clock.now()),
      command: (request, command) => this.#deliver({ kind: "operator-commanded", request, command }),
      health: (sample) => this.#housekeeper.noteHealth(sample),
      stderr: (line) => (isLogged(line.level, logLevel) ? writeLogLine(self, line) : undefined),
      log: (level, event, fields) => this.#log(level, event, fields),
    })
  }

  #startControl(): ControlProcess {
    const { lockDescriptor, realtime } = this.#options
    const control = realtime.forChildren(() => spawnControl(ownProgram(), lockDescriptor, realtime))
    if (this.#orphans !== undefined) this.#orphans.own = control.shellPid
    return control
  }

  #createLinks({ config }: Configured): Links {
    const { self, native, bindToDevice, scheduling, realtime } = this.#options
    return new Links({
      config,
      self,
      native,
      bindToDevice,
      scheduling,
      realtime,
      now: monotonicNow,
      received: (link, bytes) => this.#received(link, bytes),
      replaced: (link, slot) => this.#deliver({ kind: "frame-replaced", link, slot }),
      answerForeign: (bytes, host) => this.#removals.answer(bytes, host),
      log: (level, event, fields) => this.#log(level, event, fields),
    })
  }

  #createKeys(): KeyRotation {
    const { ringKeys, self, nodeKeyFile, native } = this.#options
    return new KeyRotation({
      stored: ringKeys,
      self,
      nodeKeyFile,
      native,
      config: () => this.#node.config,
      deliver: (event) => this.#deliver(event),
      replicationPasswords: (passwords) => this.#control.changePasswords(passwords),
      log: (level, event, fields) => this.#log(level, event, fields),
    })
  }

  #createNode(): ReturnType<typeof createNode> {
    const { self, state, ringKeys } = this.#options
    return createNode(
      {
        kinds,
        ...this.#active.current,
        self,
        durable: state.kind === "ok" ? state.state : undefined,
        marks: this.#marks.read(),
        lastRun: this.#lastRun.read(state.kind === "ok" ? state.state.incarnation : undefined),
        cryptography: this.#recorder.listening(this.#keys.cryptography),
        ringKeys: ringKeys.keys.map((key) => key.id),
        rotating: ringKeys.rotating?.keys,
        sessionNonce: randomBytes(16),
        readConfiguration: configurationReader(),
        seed: randomBytes(4).readUInt32LE(),
        ...gateAtStart(this.#gate.state),
        hold: this.#guard.hold,
        wall: wallNow(),
      },
      this.#clock.now(),
    )
  }

  #createWatchdog(): Watchdog {
    return new Watchdog({
      native: this.#options.native,
      stateDirectory: this.#options.stateDirectory,
      configured: () => this.#node.self.watchdog,
      deliver: (event) => this.#deliver(event),
    })
  }

  #createHousekeeper(): Housekeeper {
    return new Housekeeper({
      node: this.#node,
      clock: this.#clock,
      control: this.#control,
      links: this.#links,
      gate: this.#gate,
      watchdog: this.#watchdog,
      realtime: this.#options.realtime,
      serviceManager: this.#serviceManager,
      hasMetrics: this.#options.metrics !== undefined,
      checks: [
        () => this.#ownAddresses.check(this.#gate),
        () => this.#gate.check(),
        () => this.#leases.check(),
        () => this.#state.check(isMirrorStopping(this.#node)),
        () => this.#deadDisk.check(this.#node),
        () => this.#marks.check(),
        () => this.#storeRun(),
        () => this.#links.udp.check(),
        () => this.#guard.check(),
        () => this.#orphans?.collect([...this.#links.spares.processes, ...modprobePids]),
      ],
      loop: () => this.#loop,
      deliver: (event) => this.#deliver(event),
    })
  }

  #performers(): Performers {
    return {
      node: this.#node,
      clock: this.#clock,
      active: this.#active,
      links: this.#links,
      state: this.#state,
      marks: this.#marks,
      leases: this.#leases,
      gate: this.#gate,
      control: this.#control,
      housekeeper: this.#housekeeper,
      watchdog: this.#watchdog,
      guard: this.#guard,
      keys: this.#keys,
      feedAfterStep: () => {
        this.#isFeedDue = true
      },
      disarmWatchdog: () => {
        this.#disarmed = this.#watchdog.disarm()
      },
      keepRecord: (reason) => void this.#keepRecord(reason),
      log: (level, event, fields) => this.#log(level, event, fields),
      exit: (effect) => void this.#exit(effect),
    }
  }

  #createLoop(): RunLoop {
    const performers = this.#performers()
    return new RunLoop({
      machine: {
        step: (event, now) => step(this.#node, event, now),
        nextDeadline: () => nextDeadline(this.#node),
      },
      now: this.#clock.now,
      timerFor: this.#clock.timerFor,
      before: () => this.#suspended(),
      perform: (effect) => {
        this.#handover ??= this.#clock.forOneStep()
        perform(performers, forOthers(this.#keys.sealed(this.#node, effect), this.#handover))
      },
      completed: (event, effects, at) => this.#completed(event, effects, at),
      housekeeping: this.#housekeeper,
      failed: (cause) => this.#broken(cause),
    })
  }

  #suspended(): NodeEvent | undefined {
    const slept = this.#suspendWatch.check()
    if (slept === undefined) return undefined
    this.#housekeeper.noteSuspend()
    return { kind: "suspended", slept }
  }

  #deliver(event: NodeEvent): void {
    this.#loop.deliver(event)
  }

  /** Returns whether the core accepted the datagram. */
  #received(link: LinkId, bytes: Uint8Array): boolean {
    if (this.#removals.read(bytes)) return false
    const { dropped } = this.#node
    this.#deliver({ kind: "datagram-received", link, bytes })
    return this.#node.dropped === dropped
  }

  /** Reports a problem with a file that no service depends on. */
  #unusable(file: string, reason: string): void {
    this.#deliver({ kind: "file-unusable", file, reason })
  }

  /** Called after each step. The watchdog is fed only here, so a step that hangs stops the feeding. */
  #completed(event: NodeEvent, effects: readonly NodeEffect[], at: Instant): void {
    this.#handover = undefined
    this.#ownAddresses.afterStep(this.#gate, this.#node)
    writeGate(this.#gate, this.#node)
    this.#recorder.record(this.#node, event, effects, at)
    if (this.#isFeedDue) {
      this.#isFeedDue = false
      this.#watchdog.feed()
    }
    this.#housekeeper.status.noteEffects(effects, at)
    this.#flights.noteEffects(effects, (reason) => void this.#keepRecord(reason))
    if (this.#options.traceFile === undefined) return
    this.#trace.add(this.#tracer.stepLines(this.#node, event, effects, at), effects)
  }

  async #keepRecord(reason: string): Promise<void> {
    try {
      const path = await this.#flights.keepAfter(reason)
      if (path !== undefined) this.#log("info", "record-kept", { path, reason })
    } catch (cause) {
      this.#unusable("the flight record", reasonOf(cause))
    }
  }

  async #answerWithRecord(request: number): Promise<void> {
    this.#control.answer({ kind: "answer", request, result: await this.#flights.keepAsked() })
  }

  #log(level: LogLevel, event: string, fields: LogLine["fields"]): void {
    if (level === "debug" && this.#options.logLevel !== "debug") return
    this.#control.report({ kind: "log", line: { at: wallNow(), level, event, fields } })
  }

  async #exit({ reason, next, isLate, keepsServices }: ExitEffect): Promise<void> {
    this.#log("info", "agent-ending", { reason })
    this.#loop.stop()
    this.#isExiting = true
    this.#storeRun()
    this.#links.close()
    if (keepsServices) this.#gate.remove()
    if (keepsServices) this.#control.keepServices()
    // This final status tells the hooks that everything has stopped.
    this.#housekeeper.status.report(this.#clock.now())
    await this.#disarmed
    this.#trace.flush()
    const { controlTimeout } = this.#shutdown
    await Promise.all([this.#control.finish(controlTimeout), this.#configFile.finish(controlTimeout)])
    await Promise.all([this.#marks.finish(), this.#lastRun.finish()])
    this.#gate.close()
    if (keepsServices) this.#ownAddresses.giveToMachine()
    this.#ownAddresses.close()
    if (this.#shutdown.isRequested && isLate) process.exit(exitUnfinished)
    this.#ended(this.#shutdown.isRequested ? undefined : next)
  }

  /**
   * Exits after a broken invariant or an unexpected error. The node's rights expire at their deadlines, and
   * the control process stops the services.
   */
  #broken(cause: unknown): never {
    const reason = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause)
    writeLogLine(this.#options.self, {
      at: wallNow(),
      level: "error",
      event: "agent-broken",
      fields: { reason },
    })
    try {
      this.#trace.flush()
      this.#flights.keepSync("broken")
    } catch {
      // The disk or the recorder may be the broken part. The reason was logged above.
    }
    process.exit(exitBroken)
  }
}
