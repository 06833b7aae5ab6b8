/** The random runs that catch the removal of a safety rule, played on the unchanged source. */
import { expect, test } from "vitest"
import { playSeed } from "../catch.ts"
import { runCorosyncChaos, runFrozenHolder, runRepeatedTag, runRestoredWitness } from "../corosync/chaos.ts"
import { corosyncMutations } from "../corosync/mutations.ts"
import { mutations } from "../mutations.ts"
import * as engine from "../schedules.ts"

/** Several mutations may share a run. */
const runs = new Map(
  mutations.flatMap(({ shown }) =>
    shown.by === "seeds" || shown.by === "drawn" ? [[Object.values(shown).join(" "), shown] as const] : [],
  ),
)

test.each([...runs])("nothing breaks in the run: %s", (_, run) => {
  expect(playSeed(engine, run)).toBeUndefined()
})

const corosync = { runCorosyncChaos, runFrozenHolder, runRepeatedTag, runRestoredWitness }

test.each(corosyncMutations)("nothing breaks in the run that needs `$rule`", ({ cluster, run, from }) => {
  const { violations, stuck } = corosync[run ?? "runCorosyncChaos"]({ ...cluster, seed: from })
  expect({ violations, stuck }).toEqual({ violations: [], stuck: undefined })
})
