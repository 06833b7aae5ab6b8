/** Searches for a run that catches a removed rule. */
import { configOf } from "../support/layouts.ts"
import { importPatched } from "../support/patched.ts"
import type { playEmergency } from "./force/emergency.ts"
import type { Mutation } from "./mutations.ts"
import type * as schedulesModule from "./schedules.ts"
import type { Schedule } from "./schedules.ts"

export interface Caught {
  /** How many seeds it took, or which schedule. */
  readonly by: string
  /** The violation. */
  readonly what: string
}

/** Number of seeds to try before a mutation is considered to have survived. */
const seedsMax = 60

export async function catchMutation(
  { patches, shown }: Mutation,
  atMost = seedsMax,
): Promise<Caught | undefined> {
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
    const { seed } = shown
    const run = () =>
      engine.runSeed({ seed, duration: 60_000, table: engine.harshFaults, until: "violation" }).violations[0]
    const what = orAssertion(run)
    return what === undefined ? undefined : { by: `drawn seed ${seed}`, what }
  }
  const table = shown.faults === "harsh" ? engine.harshFaults : engine.basicFaults
  for (let count = 1; count <= atMost; count++) {
    const seed = shown.from + count - 1
    const config = configOf(shown.layout)
    const what = orAssertion(() => engine.runChaos({ config, seed, table, until: "violation" }).violations[0])
    if (what !== undefined) return { by: `${count} seeds of ${shown.layout} from ${shown.from}`, what }
  }
  return undefined
}

/** The violation. A failed assertion is one too, because it would have stopped the node. */
function orAssertion(play: () => string | undefined): string | undefined {
  try {
    return play()
  } catch (cause) {
    return `assertion: ${cause instanceof Error ? cause.message : String(cause)}`
  }
}
