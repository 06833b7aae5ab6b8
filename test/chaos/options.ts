/** The command line. */
import { randomInt } from "node:crypto"
import { parseArgs } from "node:util"
import { services, steps } from "./catalogue.ts"
import type { Wishes } from "./course.ts"
import { fixedCourses } from "./fixed-courses.ts"
import { layoutNames, profileNames } from "./plan.ts"
import { type Fix, fixes } from "./reverted/fixes.ts"

const namesOf = (entries: readonly { readonly name: string }[]): readonly string[] =>
  entries.map(({ name }) => name)

export const usage = `Usage: npm run chaos -- [options]

Takes real clusters through random faults and commands, and checks what their users see. Needs root and the packages in
docs/develop/testing.md. Uses only its own networks, so several can run side by side.

  --seed=S         the first seed (a new one each time)
  --seeds=N        how many seeds, one course each (1)
  --minutes=N      begin new courses for this long
  --rounds=N       rounds of faults in a course (6)
  --layout=NAME    ${layoutNames.join(", ")} (drawn)
  --profile=NAME   ${profileNames.join(", ")} (industrial)
  --services=LIST  any of ${namesOf(services).join(", ")} (drawn)
  --steps=LIST     any of ${namesOf(steps).join(", ")} (all)
  --course=NAME    a fixed course instead: ${Object.keys(fixedCourses).join(", ")}
  --endurance=N    instead, one aged cluster of two sites with nginx and PostgreSQL, and one step in each of N minutes
  --reverted       take fixes out of the product, one at a time, and expect a finding for each
  --fixes=LIST     with --reverted, any of ${namesOf(fixes).join(", ")} (all)

Exit status: 0 without findings, 1 with findings, 2 if the test itself failed, 3 if no course tested a promise of the status.
With --reverted: 0 if every fault was found, otherwise 1.`

export interface Options {
  readonly wantsHelp: boolean
  readonly seed: number
  readonly seeds: number
  readonly minutes: number
  readonly course: string | undefined
  readonly endurance: number | undefined
  readonly wishes: Wishes
  readonly reverted: readonly Fix[] | undefined
  /** The options that a repetition needs besides the seed. */
  readonly shaping: readonly string[]
}

/** Throws an error that names the wrong option. */
export function readOptions(args: readonly string[]): Options {
  const text = { type: "string" } as const
  const { values } = parseArgs({
    args,
    options: {
      ...{ seed: text, seeds: text, minutes: text, rounds: text, endurance: text },
      ...{ profile: text, layout: text, services: text, steps: text, course: text },
      ...{ reverted: { type: "boolean" }, fixes: text },
      help: { type: "boolean", short: "h" },
    },
  })
  const { seed, seeds, minutes, help = false, reverted = false, fixes: list, ...shaping } = values
  const chosen = someOf("fixes", list, namesOf(fixes))
  if (chosen !== undefined && !reverted) throw new Error("--fixes needs --reverted")
  if (reverted && Object.keys(values).some((name) => !["reverted", "fixes", "help"].includes(name)))
    throw new Error("--reverted has courses of its own, and takes only --fixes")
  const endless = Number.POSITIVE_INFINITY
  return {
    wantsHelp: help,
    seed: number("seed", seed, 0) ?? randomInt(1_000_000_000),
    seeds: number("seeds", seeds, 1) ?? (minutes === undefined ? 1 : endless),
    minutes: number("minutes", minutes, 1) ?? endless,
    course: oneOf("course", values.course, Object.keys(fixedCourses)),
    endurance: number("endurance", values.endurance, 4),
    wishes: {
      rounds: number("rounds", values.rounds, 1) ?? 6,
      profile: oneOf("profile", values.profile, profileNames),
      layout: oneOf("layout", values.layout, layoutNames),
      services: someOf("services", values.services, namesOf(services)),
      steps: someOf("steps", values.steps, namesOf(steps)),
    },
    reverted: reverted ? fixes.filter(({ name }) => chosen?.includes(name) ?? true) : undefined,
    shaping: Object.entries(shaping).map(([name, value]) => `--${name}=${value}`),
  }
}

function number(option: string, text: string | undefined, min: number): number | undefined {
  if (text === undefined) return undefined
  if (/^\d{1,10}$/.test(text) && Number(text) >= min) return Number(text)
  throw new Error(`--${option}: found "${text}", expected a whole number of at least ${min}`)
}

function oneOf<T extends string>(option: string, text: string | undefined, all: readonly T[]): T | undefined {
  const found = all.find((each) => each === text)
  if (text === undefined || found !== undefined) return found
  throw new Error(`--${option}: found "${text}", expected one of ${all.join(", ")}`)
}

function someOf(option: string, text: string | undefined, all: readonly string[]): string[] | undefined {
  if (text === undefined) return undefined
  return [...new Set(text.split(","))].flatMap((each) => oneOf(option, each, all) ?? [])
}
