/** Tells the notify scripts of one service why it does not run on this node (SPEC S43). */
import { setTimeout as sleep } from "node:timers/promises"
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { elapsed } from "../../../../protocol/units.ts"
import type { Obstacle } from "../../../core/step/obstacle.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import { kindOf } from "../../../resources/kinds.ts"
import { failureOf, type Resource, type StandbyState } from "../../../resources/resource.ts"
import type { NodeStatus } from "../../../status/report/status.ts"

/** Time in ms for the first results of the required checks. Then a script is called without them. */
const resultTimeout = 10_000
/** Time in ms for the status that follows the order to stop. */
const statusTimeout = 1_000

export interface NotifierOptions {
  readonly resources: readonly Resource[]
  /** The result of the latest precheck. */
  readonly expected: () => Obstacle | undefined
  readonly isStopped: () => boolean
  /** Runs a job between the starts and stops of the service. A stop cancels it. */
  readonly enqueue: (job: (signal: AbortSignal) => Promise<void>) => void
}

export class Notifier {
  /** Replaced by a live change. */
  service: Pick<ServiceConfig, "name" | "require">
  readonly #options: NotifierOptions
  readonly #createdAt = monotonicNow()
  /** By check. They outlast a change of the membership, during which the status has none. */
  readonly #results = new Map<string, "passing" | "failing">()
  #nextStatus: PromiseWithResolvers<void> | undefined
  #isEnding = false
  #isInMaintenance = false
  #isQueued = false

  constructor(service: Notifier["service"], options: NotifierOptions) {
    this.service = service
    this.#options = options
  }

  see({ node, checks = [], services, membership }: NodeStatus): void {
    if (!this.#options.resources.some((each) => each.notify)) return
    for (const { name, results } of checks)
      for (const { node: on, state } of results)
        if (on === node.name && state !== "pending") this.#results.set(name, state)
    this.#isEnding ||= membership === "leaving"
    this.#isInMaintenance = services.some((each) => each.name === this.service.name && each.maintenance)
    this.#nextStatus?.resolve()
    this.#nextStatus = undefined
    const isKnown = (this.service.require ?? []).every((check) => this.#results.has(check))
    if (this.#isQueued || (!isKnown && elapsed(this.#createdAt, monotonicNow()) < resultTimeout)) return
    this.#isQueued = true
    this.#options.enqueue(async (signal) => {
      this.#isQueued = false
      if (!this.#isEnding) await this.notify(signal)
    })
  }

  /** The core has ordered a stop. Its next status shows why. */
  expectStatus(): void {
    this.#nextStatus ??= Promise.withResolvers()
  }

  /** The agent exits, or the service is removed or replaced. */
  end(): void {
    this.#isEnding = true
    this.#nextStatus?.resolve()
  }

  async stateAfterStop(): Promise<StandbyState> {
    await Promise.race([this.#nextStatus?.promise, sleep(statusTimeout, undefined, { ref: false })])
    const addresses = this.#options.resources.filter(({ config }) => !kindOf(config).needsFiles)
    return this.#state(await Promise.all(addresses.map((each) => each.precheck().catch(() => undefined))))
  }

  /** A script that could not be run is logged, and tried again with the next status. */
  async notify(signal?: AbortSignal): Promise<void> {
    const { resources, expected, isStopped } = this.#options
    if (!isStopped() || this.#isInMaintenance) return
    const state = this.#state([expected()])
    for (const resource of resources) if (resource.notify) await failureOf(resource.notify(state, signal))
  }

  #state(obstacles: readonly (Obstacle | undefined)[]): StandbyState {
    if (this.#isEnding) return "shutdown"
    const isDown = obstacles.some((each) => each?.cause === "no-carrier" || each?.cause === "no-interface")
    const fails = this.service.require?.some((check) => this.#results.get(check) === "failing")
    return isDown || fails ? "fault" : "stop"
  }
}
