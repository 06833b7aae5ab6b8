/** The runs that catch the removal of a rule that protects acknowledged writes, played on the unchanged source. */
import { expect, test } from "vitest"
import { configOf } from "../../support/layouts.ts"
import { replicaMutations } from "../replicas/mutations.ts"
import { replicaSchedules, runReplicaChaos } from "../replicas/schedules.ts"
import type { Schedule } from "../schedules.ts"

test.each<[string, Schedule]>(Object.entries(replicaSchedules))(
  "nothing breaks in the schedule %s",
  (_, { layout, config, play }) => {
    expect(play(configOf(layout, config))).toBeUndefined()
  },
)

/** Several mutations may share a run. */
const runs = new Map(
  replicaMutations.flatMap(({ shown }) =>
    shown.by === "seeds" ? [[`seed ${shown.from} of ${shown.layout}`, shown] as const] : [],
  ),
)

test.each([...runs])("nothing breaks with %s", (_, { layout, from }) => {
  expect(runReplicaChaos({ config: configOf(layout), seed: from, until: "violation" }).violations).toEqual([])
})
