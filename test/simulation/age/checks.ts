/** Compares the numbers that rise in the routines with the table of counters, and runs them across their limits. */

import { type Ages, day, limitsOf } from "./ages.ts"
import { type Counter, counterAt, counters, today } from "./counters.ts"
import { type Routine, routines } from "./routines.ts"
import { highestOf, type Readings, readNumbers, risingIn } from "./walk.ts"

/** The counters are at their beginning, and the clocks are far from all of them. */
const youngCounters: Ages = {
  date: today,
  uptime: () => 3_000_000 * day,
  installed: () => today - day,
  startOf: () => undefined,
}

/** Random numbers rise in this many rounds in a row once in 5,040 times. */
const rounds = 7

/** All routines, or those whose name contains `only`. */
function routinesWith(only: string): readonly Routine[] {
  return routines.filter(({ name }) => name.includes(only))
}

export interface Survey {
  /** The fastest rise in a second, for each path that keeps rising. */
  readonly rates: ReadonlyMap<string, number>
  readonly highest: Readings
}

export function survey(only = ""): Survey {
  const rates: Readings[] = []
  const highest: Readings[] = []
  for (const routine of routinesWith(only)) {
    const { round, now, subjects } = routine.begin(youngCounters)
    round()
    const began = now()
    const readings = Array.from({ length: rounds }, () => {
      round()
      return highestOf(subjects().map(readNumbers))
    })
    const seconds = (now() - began) / 1_000 / rounds
    rates.push(new Map([...risingIn(readings)].map(([path, rise]) => [path, rise / seconds])))
    highest.push(...readings)
  }
  return { rates: highestOf(rates), highest: highestOf(highest) }
}

/** What the table does not say, or says wrongly. */
export function faultsOfTable({ rates, highest }: Survey): readonly string[] {
  const unlisted = [...rates].flatMap(([path, rate]) => {
    const counter = counterAt(path)
    const rises = `${path} rises by ${rate.toPrecision(2)} a second`
    if (counter === undefined) return `${rises}, and is not listed in counters.ts`
    const isFaster = counter.kind === "lasts" && rate > counter.perSecond
    return isFaster ? `${rises}, and is listed with ${counter.perSecond}` : []
  })
  const overfull = [...highest].flatMap(([path, value]) => {
    const counter = counterAt(path)
    return counter?.kind === "bounded" && value > counter.most ? `${path} has grown to ${value}` : []
  })
  const found = new Set([...rates.keys()].map(counterAt))
  const idle = counters.filter((counter) => "setter" in counter && !found.has(counter))
  return [...unlisted, ...overfull, ...idle.map(({ name }) => `no routine raises the counter "${name}"`)]
}

/** The limit that a counter crosses in the runs for `power`: that power of two, or where it wraps. */
function limitFor(counter: Counter, power: number): number | undefined {
  return limitsOf(counter).find((limit) => counter.kind === "wraps" || limit === 2 ** power)
}

/**
 * Runs the routines with each counter, and the uptime in ms, just below 2^`power` if 100 years reach that.
 * Counters that wrap are just below their end. Throws if something breaks, and returns the names of the
 * counters that no routine took across.
 */
export function cross(power: number, only = ""): readonly string[] {
  const startOf = (counter: Counter): number | undefined => {
    const limit = limitFor(counter, power)
    return limit && limit - 1
  }
  const ages: Ages = {
    // The incarnation passes 2^31 with the second start.
    date: power === 31 ? 2 ** 31 + day : today,
    installed: () => (power === 31 ? 2 ** 31 - 2 : today - day),
    uptime: () => (power > 14 && power < 42 ? 2 ** power - 3_000 : 3_000_000 * day),
    startOf,
  }
  const machines = routinesWith(only).flatMap((routine) => {
    const { round, subjects } = routine.begin(ages)
    round()
    round()
    // The counters may be as high as the uptime, so nothing is taken for a time.
    return subjects().map((subject) => readNumbers({ ...subject, clocks: [] }))
  })
  const hasCrossed = (counter: Counter, limit: number): boolean =>
    machines.some((readings) => {
      const value = readings.get(counter.paths[0]) ?? Number.NaN
      return counter.kind === "wraps" ? value < limit - 1 : value >= limit
    })
  return counters.flatMap((counter) => {
    const limit = "setter" in counter ? limitFor(counter, power) : undefined
    return limit === undefined || hasCrossed(counter, limit) ? [] : counter.name
  })
}
