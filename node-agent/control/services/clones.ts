/**
 * The clones on this node (SPEC S29): services that run on all their nodes at the same time. The core decides
 * whether they should run. This file restarts them after a failure and reports their state to the core.
 */
import { canonicalJson } from "../../../protocol/canonical.ts"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import type { CloneConfig, ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { type AdjustedInstant, after, elapsed, millis, type ServiceName } from "../../../protocol/units.ts"
import type { CloneOrder } from "../../core/step/effects.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { Leftover } from "../../host/programs/leftovers.ts"
import { neverStarted } from "../../resources/resource.ts"
import type { ControlEvent } from "../messages.ts"
import { readActivation } from "./activation-file.ts"
import { hasActiveDependent } from "./dependents.ts"
import { readDefinitions, writeDefinitions } from "./replaced/definitions-file.ts"
import { OldServices } from "./replaced/old-services.ts"
import type { RunnersOptions } from "./runners.ts"
import { ServiceRunner } from "./service.ts"
import { removeServiceFiles } from "./service-files.ts"

/** Delay in ms before a failed start is retried. It doubles up to the maximum. */
const waitMin = 1_000
const waitMax = 60_000

/** The backoff is reset once a clone has run for this long. */
const stableAfter = 60_000

/** A clone gets at most this many restarts in place within this time in ms. */
const repeatsMax = 2
const repeatedWithin = 300_000

/** A clone needs no right to start. Only the timeouts of its resources apply. */
const startWithin = millis(3_600_000)

/** Time in ms between two looks whether the dependents of a clone have stopped. */
const dependentsInterval = 100

export class Clones {
  readonly oldServices: OldServices
  readonly #options: RunnersOptions
  readonly #keepers = new Map<ServiceName, { readonly text: string; readonly keeper: CloneKeeper }>()
  /** Old clones stop before their replacements start. */
  #changes: Promise<unknown> = Promise.resolve()
  #config: ClusterConfig

  constructor(options: RunnersOptions) {
    this.oldServices = new OldServices(options.emit)
    this.#options = options
    this.#config = options.config
  }

  /** Probes the clones. `leftovers` are the operations that a previous control process left behind. */
  start(leftovers: readonly Leftover[]): void {
    const { config, node, runtimeDirectory } = this.#options
    const textOf = ({ name, resources }: CloneConfig) => canonicalJson({ name, resources })
    const current = viewOf(config, node.id).clones.map(textOf)
    const left = viewOf(readDefinitions(this.#options, "clones", config), node.id).clones.filter(
      (each) => !current.includes(textOf(each)) && readActivation(runtimeDirectory, each.name) !== undefined,
    )
    this.#changes = Promise.all(left.map((clone) => this.#keeperOf(clone).removeInherited(this.oldServices)))
    this.#follow(this.#options.config, leftovers)
  }

  /** Resolves when the changes so far are applied, with whether all their stops have succeeded. */
  async settled(): Promise<boolean> {
    await this.#changes
    return this.oldServices.failedStops.length === 0
  }

  configure(config: ClusterConfig): void {
    this.#follow(config, [])
  }

  keep(service: ServiceName, order: CloneOrder): void {
    this.#keepers.get(service)?.keeper.follow(order)
  }

  async shutDown(): Promise<void> {
    this.oldServices.end()
    // Do this first, so that no replacement starts while the process is exiting.
    const stopping = [...this.#keepers.values()].map(({ keeper }) => keeper.shutDown())
    // The services have had their stops, so a change that still waits for a dependent would wait for ever.
    const isBlocked = this.#config.clones?.some(({ name }) => this.#isNeeded(name))
    await Promise.all([isBlocked ? undefined : this.#changes, ...stopping])
  }

  #isNeeded(name: ServiceName): boolean {
    return hasActiveDependent(this.#options.runtimeDirectory, this.#config, name)
  }

  #keeperOf(clone: CloneConfig): CloneKeeper {
    return new CloneKeeper(clone, this.#options, () => this.#isNeeded(clone.name))
  }

  #follow(config: ClusterConfig, leftovers: readonly Leftover[]): void {
    this.#config = config
    const here = viewOf(config, this.#options.node.id).clones
    const texts = new Map(here.map((clone) => [clone.name, canonicalJson(clone.resources)]))
    const outdated = [...this.#keepers].filter(([name, { text }]) => texts.get(name) !== text)
    for (const [name] of outdated) this.#keepers.delete(name)
    this.#changes = Promise.all([
      this.#changes,
      ...outdated.map(([, { keeper }]) => keeper.remove(this.oldServices)),
    ]).then(() => {
      if (this.oldServices.failedStops.length === 0) writeDefinitions(this.#options, "clones", config)
    })
    for (const clone of here.filter(({ name }) => !this.#keepers.has(name))) {
      const keeper = this.#keeperOf(clone)
      this.#keepers.set(clone.name, { keeper, text: texts.get(clone.name) ?? "" })
      const isInterrupted = leftovers.some(({ service }) => service === clone.name)
      void this.#changes.then(() => keeper.begin(isInterrupted))
    }
    for (const { name, nodes } of here) {
      const place = { index: nodes.indexOf(this.#options.node.id), count: nodes.length }
      Object.assign(this.#keepers.get(name)?.keeper.place ?? {}, place)
    }
  }
}

type State = "unknown" | "stopped" | "starting" | "running" | "failed" | "stopping"

class CloneKeeper {
  readonly #name: ServiceName
  readonly #runtimeDirectory: string
  readonly #createRunner: () => ServiceRunner
  /** Created in `begin`, because until then the old clone of this name uses the same files. */
  #runner: ServiceRunner | undefined
  #isEnded = false
  /** This node's index among the clone's nodes. Updated in place, because the clone keeps running. */
  readonly place = { index: 0, count: 0 }
  readonly #emit: (event: ControlEvent) => void
  readonly #isNeeded: () => boolean
  readonly #resources: CloneConfig["resources"]
  readonly #log: RunnersOptions["log"]
  /** When checks have found a resource failed. */
  #failures: readonly AdjustedInstant[] = []
  #order: CloneOrder | undefined
  #state: State = "unknown"
  /** The failed resource of a running clone. */
  #failed: string | undefined
  /** The reason for the last stop. */
  #stopReason = ""
  #operation = 0
  #wait = 0
  #startedAt = monotonicNow()
  #timer: NodeJS.Timeout | undefined
  #lastReport: string | undefined

  constructor(
    clone: CloneConfig,
    { runtimeDirectory, config, node, log, emit }: RunnersOptions,
    isNeeded: () => boolean,
  ) {
    this.#isNeeded = isNeeded
    this.#name = clone.name
    this.#resources = clone.resources
    this.#log = log
    this.#emit = emit
    this.#runtimeDirectory = runtimeDirectory
    this.#createRunner = () =>
      new ServiceRunner({
        service: clone,
        clone: this.place,
        nodes: () => [],
        site: node.site,
        runtimeDirectory,
        replicationPasswords: () => [],
        environment: {
          QUORUMBEAT_CLUSTER: config.name,
          QUORUMBEAT_NODE: node.name,
          QUORUMBEAT_SITE: node.site,
          QUORUMBEAT_SERVICE: clone.name,
        },
        printed: (name, resource, text) => log("info", "resource-output", { service: name, resource, text }),
        emit: (event) => this.#onEvent(event),
      })
  }

  /** A clone that was running before this process started keeps running. */
  async begin(isInterrupted: boolean): Promise<void> {
    if (this.#isEnded) return
    this.#runner = this.#createRunner()
    const { state, reason = endings.notRunning } = await this.#runner.discover(isInterrupted)
    if (this.#isEnded) return
    if (state === "running") this.#enter("running")
    else if (state === "stopped") this.#enter("stopped", reason)
    else this.#stop(reason)
  }

  follow(order: CloneOrder): void {
    // The core repeats its orders after each live change. That must not restart and double the backoff.
    if (order === this.#order) return
    this.#order = order
    this.#reconcile()
  }

  async shutDown(): Promise<void> {
    this.#end()
    if (!this.#isNeeded()) await this.#runner?.shutDown()
  }

  /** Stops a clone that an earlier control process started. */
  removeInherited(oldServices: OldServices): Promise<void> {
    this.#runner = this.#createRunner()
    return this.remove(oldServices)
  }

  async remove(oldServices: OldServices): Promise<void> {
    this.#end()
    if (this.#runner === undefined) return
    this.#report(false, "stopping for a change")
    if (this.#isNeeded()) await new Promise<void>((resolve) => this.#afterDependents(resolve))
    await oldServices.stop(this.#runner)
    if (!oldServices.failedStops.some(({ service }) => service === this.#name))
      removeServiceFiles(this.#runtimeDirectory, this.#name)
  }

  #end(): void {
    clearTimeout(this.#timer)
    this.#order = "leave"
    this.#state = "unknown"
    this.#isEnded = true
  }

  #onEvent(event: ControlEvent): void {
    if (this.#isEnded) return
    const reason = "reason" in event ? (event.reason ?? "") : ""
    switch (event.kind) {
      case "service-started":
        return this.#enter("running")
      case "service-found":
        // An operator started it by hand.
        return this.#state === "stopped" ? this.#stop("started by hand") : undefined
      case "service-died":
        if (this.#state !== "running") return
        if (this.#restartsInPlace(event.resource, reason)) return
        this.#failed = event.resource
        return this.#enter("failed", reason)
      case "service-start-failed":
        return event.mayStillRun ? this.#stop(reason) : this.#enter("stopped", reason)
      case "service-stopped":
        return this.#enter("stopped", this.#stopReason)
      case "service-stop-failed":
        this.#report(false, reason, "failed")
        // Otherwise a clone that had run for long would be retried without a pause.
        this.#startedAt = monotonicNow()
        return this.#withBackoff(() => this.#runner?.stop(this.#operation))
    }
  }

  /**
   * Restarts a resource while the clone still counts as running, so that the services which follow it stay
   * (SPEC S29.5). If the resource keeps crashing, the clone counts as stopped, and those services move.
   */
  #restartsInPlace(resource: string, reason: string): boolean {
    const now = monotonicNow()
    const { restartLimit = 0 } = this.#resources.find(({ name }) => name === resource) ?? {}
    const recent = this.#failures.filter((at) => elapsed(at, now) < defaults.failureTimeout)
    const isRepeated = recent.filter((at) => elapsed(at, now) < repeatedWithin).length >= repeatsMax
    this.#failures = [...recent, now].slice(-bounds.failures)
    if (this.#order !== "run" || recent.length >= restartLimit || isRepeated) return false
    this.#log("warn", "service-restarting", { service: this.#name, from: resource, reason })
    this.#state = "failed"
    this.#report(true, `${endings.restarting}: ${reason}`)
    this.#start(resource)
    return true
  }

  #enter(state: State, reason = ""): void {
    this.#state = state
    this.#report(state === "running", reason)
    this.#reconcile()
  }

  #report(runs: boolean, reason: string, stop?: "stopping" | "failed"): void {
    const summary = `${runs} ${reason} ${stop}`
    if (summary === this.#lastReport) return
    this.#lastReport = summary
    this.#emit({ kind: "clone-told", service: this.#name, runs, reason, stop })
  }

  /** Moves the clone towards the ordered state. */
  #reconcile(): void {
    const isUp = this.#state === "running" || this.#state === "failed"
    if (this.#order === "stop" && isUp) this.#stop("in standby")
    if (this.#order !== "run") return
    if (this.#state === "stopped") this.#withBackoff(() => this.#start(undefined))
    if (this.#state === "failed")
      this.#withBackoff(() => this.#afterDependents(() => this.#start(this.#failed)))
  }

  /** Runs immediately the first time, and then with exponential backoff. */
  #withBackoff(run: () => void): void {
    if (elapsed(this.#startedAt, monotonicNow()) > stableAfter) this.#wait = 0
    clearTimeout(this.#timer)
    this.#timer = setTimeout(run, this.#wait)
    this.#wait = Math.min(Math.max(waitMin, 2 * this.#wait), waitMax)
  }

  #start(from: string | undefined): void {
    if (this.#order !== "run" || (this.#state !== "stopped" && this.#state !== "failed")) return
    this.#state = "starting"
    this.#startedAt = monotonicNow()
    this.#operation += 1
    this.#runner?.start(this.#operation, neverStarted, after(monotonicNow(), startWithin), from)
  }

  #stop(reason: string): void {
    clearTimeout(this.#timer)
    this.#state = "stopping"
    this.#stopReason = reason
    this.#report(false, reason, "stopping")
    this.#operation += 1
    this.#afterDependents(() => this.#runner?.stop(this.#operation))
  }

  /** The core stops them when it learns that the clone is not running (SPEC S38.4). */
  #afterDependents(run: () => void): void {
    if (this.#isNeeded()) this.#timer = setTimeout(() => this.#afterDependents(run), dependentsInterval)
    else run()
  }
}
