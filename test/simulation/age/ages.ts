/**
 * The age of a simulated world: its date, the uptime and incarnation of each machine, and how far the
 * counters have come. Faults of age show where a number passes a power of two, so ages lie just below one.
 */

import { pingClockPeriod } from "../../../node-agent/core/link/pings.ts"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { incarnation } from "../../../protocol/units.ts"
import type { WorldWitness } from "../world/witness.ts"
import type { Ageing, World } from "../world/world.ts"
import { type Counter, counterAt, counters, reachOf, today } from "./counters.ts"
import type { Setter } from "./setters.ts"

/** Each function is called for every machine or start, and may give another value each time. */
export interface Ages {
  /** The Unix time at the beginning, in seconds. */
  readonly date: number
  /** In ms. */
  readonly uptime: () => number
  /** The Unix time at which `init` wrote a machine's record. */
  readonly installed: () => number
  /** Undefined leaves the counter at its beginning. */
  readonly startOf: (counter: Counter) => number | undefined
}

/** In seconds. */
export const day = 86_400
const year = 365.25 * day

/** The ages of a seed. They have their own random numbers, so the seed draws the same cluster without them. */
export function drawAges(seed: number): Ageing {
  return ageing(agesOf(seed))
}

export function agesOf(seed: number): Ages {
  const random = createRandom(Math.imul(seed, 0x846ca68b) ^ 0x9b05688c)
  const upTo = (most: number): number => Math.floor(draw(random) * most)
  const pick = (from: readonly number[]): number => from[upTo(from.length)] ?? 0
  // Today, the end of signed 32-bit time in 2038 and the day after, and the last month before 2106.
  const date = pick([today, 2 ** 31 - upTo(60), 2 ** 31 + day, 2 ** 32 - 30 * day])
  return {
    date,
    uptime: () => {
      const limit = pick([2 ** 31, 2 ** 32, 3 * 2 ** 31, pingClockPeriod])
      return pick([1_000, 30_000 * day, 1_000 * upTo(30 * year), limit - upTo(60_000), limit - upTo(60_000)])
    },
    // A machine that loses its record takes the date as its incarnation, which must be above all earlier ones.
    installed: () => date - day - pick([1 + upTo(3), upTo(10 * year)]),
    startOf: (counter) => {
      const limits = limitsOf(counter)
      if (limits.length === 0 || draw(random) < 0.25) return undefined
      return pick(limits) - 1 - upTo(pick([3, 30, 200]))
    },
  }
}

/** Where a counter wraps, or each power of two from 2^8 that it reaches in 100 years. */
export function limitsOf(counter: Counter): readonly number[] {
  if (counter.kind === "wraps") return [counter.last + 1]
  if (counter.kind !== "lasts") return []
  return Array.from({ length: 45 }, (_, index) => 2 ** (8 + index)).filter(
    (power) => power <= reachOf(counter),
  )
}

/** How often the counters of new sessions and rings are moved, in ms. */
const moveEvery = 500

export function ageing(ages: Ages): Ageing {
  const { date, uptime, installed } = ages
  const ofWorld = chosenOf(ages)
  const moveRunning = (world: World): void => {
    for (const { node, frozen } of world.hosts.values())
      if (node !== undefined && !frozen) for (const [{ running }, to] of ofWorld) running?.(node, to, world)
    world.after(moveEvery, () => moveRunning(world))
  }
  return {
    begin(world) {
      for (const [{ stored, atWitness }, to] of ofWorld) {
        stored?.(world, to)
        atWitness?.(world.witness, to)
      }
      moveRunning(world)
    },
    installed(host) {
      // The fraction stays, so that the timers of the machines do not fire at the same instants.
      host.offset = uptime() + (host.offset % 1_000)
      host.wallStart = 1_000 * date
      const written = incarnation(installed())
      const sealing = host.disk?.sealing && { ...host.disk.sealing, incarnation: written }
      host.disk &&= { ...host.disk, incarnation: written, ...(sealing && { sealing }) }
    },
    started(node) {
      for (const [{ started }, to] of chosenOf(ages)) started?.(node, to)
    },
  }
}

/** Ages the witness of a Corosync cluster, and returns the first values of the counters at its machines. */
export function ageDevices(
  ages: Ages | undefined,
  witness: WorldWitness,
): { readonly ringSequence: number; readonly posts: number } {
  const valueAt = (path: string): number => {
    const counter = counterAt(path)
    return (counter && ages?.startOf(counter)) ?? 0
  }
  for (const [{ atWitness }, to] of ages === undefined ? [] : chosenOf(ages)) atWitness?.(witness, to)
  return { ringSequence: valueAt("device.ring.sequence"), posts: valueAt("device.counter") }
}

/** The setters of the counters that are to be moved, each with its value. */
function chosenOf(ages: Ages): readonly (readonly [Setter, number])[] {
  return counters.flatMap((counter) => {
    const to = ages.startOf(counter)
    return to !== undefined && "setter" in counter && counter.setter ? [[counter.setter, to] as const] : []
  })
}
