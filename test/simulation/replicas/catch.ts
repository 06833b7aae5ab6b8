/** Searches for a run that catches a removed replica rule. */
import { configOf } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import type { Schedule } from "../schedules.ts"
import type { ReplicaMutation } from "./mutations.ts"
import type * as schedulesModule from "./schedules.ts"

/** Number of seeds to try before a mutation is considered to have survived. */
const seedsMax = 40

/** The first violation, if any. */
export async function caught({ patches, shown }: ReplicaMutation): Promise<string | undefined> {
  const engine = (await importPatched(
    "test/simulation/replicas/schedules.ts",
    patches,
  )) as typeof schedulesModule
  if (shown.by === "schedule") {
    const { layout, config, play }: Schedule = engine.replicaSchedules[shown.schedule]
    return play(configOf(layout, config))
  }
  const config = configOf(shown.layout)
  for (let seed = shown.from; seed < shown.from + seedsMax; seed++) {
    const [what] = engine.runReplicaChaos({ config, seed, until: "violation" }).violations
    if (what !== undefined) return `seed ${seed}: ${what}`
  }
  return undefined
}
