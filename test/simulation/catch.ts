/** Searches for a run that catches a removed rule. */

import { configOf } from "../support/layouts.ts"
import { importPatched } from "../support/patched.ts"
import type { playCourse } from "./force/courses.ts"
import type { playEmergency } from "./force/emergency.ts"
import type { Mutation } from "./mutations.ts"
import type * as schedulesModule from "./schedules.ts"
import type { Schedule } from "./schedules.ts"

export interface Caught {
  /** How many seeds it took, or which schedule. */
  readonly by: string
  /** The violation. */
  readonly what: string
  /** The seed that it took, if the listed one no longer shows the mutation. */
  readonly laterSeed?: number
}

/** Number of seeds to try before a mutation is considered to have survived. */
const seedsMax = 60

export async function catchMutation(
  { patches, shown }: Mutation,
  atMost = seedsMax,
): Promise<Caught | undefined> {
  if (shown.by === "course") {
    const patched = (await importPatched("test/simulation/force/courses.ts", patches)) as {
      playCourse: typeof playCourse
    }
    const what = orAssertion(() => patched.playCourse(shown.course))
    return what === undefined ? undefined : { by: "a course of a forced quorum", what }
  }
  if (shown.by === "emergency") {
    const patched = (await importPatched("test/simulation/force/emergency.ts", patches)) as {
      playEmergency: typeof playEmergency
    }
    const what = orAssertion(() => patched.playEmergency(shown.emergency))
    return what === undefined ? undefined : { by: `an emergency of ${shown.emergency.shape}`, what }
  }
  const engine = (await importPatched("test/simulation/schedules.ts", patches)) as typeof schedulesModule
  if (shown.by === "schedule") {
    const { layout, config, play }: Schedule = engine.schedules[shown.schedule]
    const what = orAssertion(() => play(configOf(layout, config)))
    return what === undefined ? undefined : { by: `schedule ${shown.schedule}`, what }
  }
  if (shown.by === "drawn") {
    const what = orAssertion(() => playSeed(engine, shown))
    return what === undefined ? undefined : { by: `drawn seed ${shown.seed}`, what }
  }
  for (let count = 1; count <= atMost; count++) {
    const seed = shown.from + count - 1
    const what = orAssertion(() => playSeed(engine, { ...shown, from: seed }))
    if (what === undefined) continue
    const by = `${count} seeds of ${shown.layout} from ${shown.from}`
    return seed === shown.from ? { by, what } : { by, what, laterSeed: seed }
  }
  return undefined
}

export type SeededRun = Extract<Mutation["shown"], { readonly by: "seeds" | "drawn" }>

/** The first violation in the run of the listed seed, if any. */
export function playSeed(engine: typeof schedulesModule, run: SeededRun): string | undefined {
  const until = "violation"
  if (run.by === "drawn")
    return engine.runSeed({ seed: run.seed, duration: 60_000, table: engine.harshFaults, until })
      .violations[0]
  const table = run.faults === "harsh" ? engine.harshFaults : engine.basicFaults
  return engine.runChaos({ config: configOf(run.layout), seed: run.from, table, until }).violations[0]
}

/** The message of a test whose mutation is caught, but no longer by the listed seed. */
export const staleSeed = "`npm test` plays only the listed seed, so list this one as `from`"

/** The violation. A failed assertion is one too, because it would have stopped the node. */
function orAssertion(play: () => string | undefined): string | undefined {
  try {
    return play()
  } catch (cause) {
    return `assertion: ${cause instanceof Error ? cause.message : String(cause)}`
  }
}
