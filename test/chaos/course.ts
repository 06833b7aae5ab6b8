/** A course as plain data, and how a seed becomes one. */
import { createRandom, draw, type Random } from "../../node-agent/core/step/random.ts"
import { services, steps } from "./catalogue.ts"
import { between, pick, shuffled } from "./chance.ts"
import { type LayoutName, layoutNames, layouts, type Plan } from "./plan.ts"

export interface Course extends Pick<Plan, "profile" | "spared" | "isAged"> {
  readonly layout: LayoutName
  /** Names from the catalogue. */
  readonly services: readonly string[]
  readonly rounds: readonly Round[]
}

/** Steps that overlap. Everything is repaired after the last one. */
export interface Round {
  readonly turns: readonly Turn[]
  /** The next round begins this many ms after the repair, whether or not the cluster has recovered. */
  readonly haste?: number
  /** The least time in ms until the next round. */
  readonly lasts?: number
  /** The faults stay until they are paged. Most rounds are otherwise over before a page is due. */
  readonly awaitsPage?: boolean
}

export interface Turn {
  /** A name from the catalogue. */
  readonly step: string
  /** For the choices of the step, so that they do not depend on those of earlier steps. */
  readonly seed: number
  /** Time in ms until the next step, or until the repair. */
  readonly pause: number
}

/** What the command line fixes. The seed decides the rest. */
export interface Wishes extends Pick<Plan, "profile"> {
  readonly layout?: LayoutName | undefined
  readonly services?: readonly string[] | undefined
  readonly steps?: readonly string[] | undefined
  readonly rounds: number
}

export function drawCourse(seed: number, wishes: Wishes): Course {
  const random = createRandom(seed)
  // Both are drawn in any case, so that a wish for what the seed has anyway changes nothing.
  const drawnLayout = pick(random, layoutNames)
  const drawnServices = shuffled(random, services).slice(0, between(random, 1, 3))
  const cluster = {
    profile: wishes.profile,
    layout: wishes.layout ?? drawnLayout,
    services: wishes.services ?? drawnServices.map(({ name }) => name),
  }
  const plan = planOf(cluster)
  const names = steps
    .filter(({ name, fits }) => (wishes.steps?.includes(name) ?? true) && (fits?.(plan) ?? true))
    .flatMap(({ name, weight }) => Array<string>(weight).fill(name))
  const rounds = names.length === 0 ? 0 : wishes.rounds
  const drawn = Array.from({ length: rounds }, () => drawRound(random, names))
  return { ...cluster, rounds: drawn.map((round, index) => ({ ...round, awaitsPage: index % 2 === 0 })) }
}

/** Short pauses hit the cluster in the middle of a failover, and long ones outlast its leases. */
const pauses = [0, 300, 1_000, 3_000, 6_000, 12_000]

function drawRound(random: Random, names: readonly string[]): Round {
  const turns = Array.from({ length: pick(random, [1, 1, 2, 2, 3]) }, () => ({
    step: pick(random, names),
    seed: between(random, 0, 2 ** 32 - 1),
    pause: between(random, 0, 300) + pick(random, pauses),
  }))
  return draw(random) < 0.25 ? { turns, haste: between(random, 0, 10_000) } : { turns }
}

export function planOf({ profile, spared, isAged, layout, services: names }: Omit<Course, "rounds">): Plan {
  return {
    profile,
    spared,
    isAged,
    layout,
    sites: layouts[layout],
    services: names.map((name) => named(services, name)),
  }
}

export function named<T extends { readonly name: string }>(entries: readonly T[], name: string): T {
  const entry = entries.find((each) => each.name === name)
  if (entry === undefined) throw new Error(`the catalogue has no ${name}`)
  return entry
}
