/** Searches for a run that catches a removed replica rule. */
import { configOf } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import type { Schedule } from "../schedules.ts"
import type { ReplicaMutation } from "./mutations.ts"
import type * as schedulesModule from "./schedules.ts"

/** Number of seeds to try before a mutation is considered to have survived. */
const seedsMax = 40

export interface Caught {
  /** The first violation. */
  readonly what: string
  /** The seed that it took, if the listed one no longer shows the mutation. */
  readonly laterSeed?: number
}

export async function caught({ patches, shown }: ReplicaMutation): Promise<Caught | undefined> {
  const engine = (await importPatched(
    "test/simulation/replicas/schedules.ts",
    patches,
  )) as typeof schedulesModule
  if (shown.by === "schedule") {
    const { layout, config, play }: Schedule = engine.replicaSchedules[shown.schedule]
    const what = play(configOf(layout, config))
    return what === undefined ? undefined : { what }
  }
  const config = configOf(shown.layout)
  for (let seed = shown.from; seed < shown.from + seedsMax; seed++) {
    const [what] = engine.runReplicaChaos({ config, seed, until: "violation" }).violations
    if (what !== undefined) return seed === shown.from ? { what } : { what, laterSeed: seed }
  }
  return undefined
}
