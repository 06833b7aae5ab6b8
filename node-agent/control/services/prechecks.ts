/**
 * Checks whether this node could start a service that is stopped here, and reports changes (SPEC S31). The
 * checks spawn no process, so they cost next to nothing.
 */

import type { ExpectedObstacle, Obstacle } from "../../core/step/obstacle.ts"
import { kindOf } from "../../resources/kinds.ts"
import type { Resource } from "../../resources/resource.ts"
import { isVisible } from "./sequence/obstacles.ts"
import { atNextTick } from "./ticks.ts"

/** Times in ms between two checks. An operator who repairs something should see the effect at once. */
const intervals = { passed: 5_000, failed: 1_000 }

/** The first fault of a service on this node, and how many preferred resources it lacks (SPEC MR5). */
export interface Shortfall {
  readonly obstacle: Obstacle
  readonly lacks: number
}

export interface PrecheckOptions {
  /** The required resources. */
  readonly resources: readonly Resource[]
  readonly ofMinorResources: () => Promise<Shortfall | undefined>
  /** The service runs only with others, which may provide files as well. */
  readonly hasCompanions: boolean
  /** Why the resource's monitor keeps failing while the service is stopped. */
  readonly probeFailure: (resource: Resource) => string | undefined
  /** Why the last stop on this node is less than certain. */
  readonly remarks: () => readonly ExpectedObstacle[]
  /** An obstacle of the service as a whole. */
  readonly ofService: () => Promise<Obstacle | undefined> | undefined
  /** A port of the service on which another program listens. */
  readonly takenPort?: (() => ExpectedObstacle | undefined) | undefined
  readonly changed: (expected: ExpectedObstacle | undefined) => void
}

export class Prechecks {
  readonly #options: PrecheckOptions
  #expected: ExpectedObstacle | undefined
  #cancelNext: (() => void) | undefined
  /** Incremented by `end`, so that the result of a check in progress is dropped. */
  #round = 0

  constructor(options: PrecheckOptions) {
    this.#options = options
  }

  get expected(): ExpectedObstacle | undefined {
    return this.#expected
  }

  /** Checks now, and then periodically. */
  async begin(): Promise<void> {
    this.end()
    const round = this.#round
    const found = withShortfall(await this.#find(), await this.#options.ofMinorResources())
    if (round !== this.#round) return
    const isFailed = found !== undefined && found.isUncertain !== true
    this.#cancelNext = atNextTick(isFailed ? intervals.failed : intervals.passed, () => void this.begin())
    this.#report(found)
  }

  /** While the service runs, its impairment takes the place of the expected obstacle (SPEC G8.9). */
  noteImpairment(shortfall: Shortfall | undefined): void {
    const found = withShortfall(undefined, shortfall)
    if (found !== undefined) this.#report({ ...found, isImpairment: true })
    else if (this.#expected?.isImpairment === true || this.#expected?.lacks !== undefined)
      this.#report(undefined)
  }

  /** Must precede the report of a stop, because the next owner is chosen before the next precheck. */
  noteStop(shortfall: Shortfall | undefined): void {
    if (shortfall !== undefined) this.#report(withShortfall(undefined, shortfall))
  }

  #report(found: ExpectedObstacle | undefined): void {
    if (JSON.stringify(found) === JSON.stringify(this.#expected)) return
    this.#expected = found
    this.#options.changed(found)
  }

  end(): void {
    this.#round += 1
    this.#cancelNext?.()
  }

  /** The first obstacle that is certain, or else the first one. */
  async #find(): Promise<ExpectedObstacle | undefined> {
    const { resources, hasCompanions, probeFailure } = this.#options
    const ofService = await this.#options.ofService()
    if (ofService !== undefined) return ofService
    const remarks = this.#options.remarks()
    let uncertain = remarks.find(({ mayRun }) => mayRun) ?? remarks[0]
    for (const resource of resources) {
      // A check that fails shows no obstacle. The resource's monitor reports what is wrong.
      const obstacle = await resource.precheck().catch(() => undefined)
      if (obstacle === undefined) continue
      if (isVisible(resources, resource) && !(hasCompanions && kindOf(resource.config).needsFiles))
        return obstacle
      const detail = `${obstacle.detail}, unless an earlier resource provides it`
      uncertain ??= { ...obstacle, detail, isUncertain: true }
    }
    for (const resource of resources) {
      const failure = probeFailure(resource)
      if (failure === undefined) continue
      const detail = `the monitor of ${resource.config.name} fails instead of reporting "not running" (${failure})`
      uncertain ??= { cause: "no-program", detail, isUncertain: true }
    }
    const taken = this.#options.takenPort?.()
    return taken?.isUncertain || uncertain?.mayRun ? (uncertain ?? taken) : (taken ?? uncertain)
  }
}

function withShortfall(
  found: ExpectedObstacle | undefined,
  shortfall: Shortfall | undefined,
): ExpectedObstacle | undefined {
  if (shortfall === undefined) return found
  const { obstacle, lacks } = shortfall
  return { ...(found ?? { ...obstacle, isUncertain: true }), ...(lacks > 0 && { lacks }) }
}
