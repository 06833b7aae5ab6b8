/** Copies of machines in larger clusters, and amid more random faults. `SEEDS=100` tries more seeds. */
import { expect, test } from "vitest"
import { calmRing } from "../../support/calm.ts"
import { configOf, layoutNames } from "../../support/layouts.ts"
import { runChaos } from "../faults/chaos.ts"
import { copyFaults } from "../faults/tables.ts"
import { watchedPair } from "./copy-schedules.ts"

test("[CP3] a copy is refused at a site that leaves its heartbeats to another site", () => {
  const world = watchedPair(configOf("2x2", { timings: calmRing }))
  const south = [...world.hosts.values()].filter(({ site }) => site === "south")
  for (const host of south) world.copies.start(host, "identical")
  world.run(120_000)
  expect(world.violations).toEqual([])
})

const seeds = Array.from({ length: Number(process.env.SEEDS ?? 8) }, (_, index) => index + 1)
/** The witness cannot tell a copy of a node that is alone in its site (SPEC CP, the first bound). */
const runs = layoutNames
  .filter((layout) => !layout.endsWith("x1"))
  .flatMap((layout) => seeds.map((seed) => [layout, seed] as const))

test.each(runs)("[CP1] [CP3] no copy acts amid random faults in %s, seed %i", (layout, seed) => {
  const { violations, stuck } = runChaos({ config: configOf(layout), seed, table: copyFaults })
  expect({ violations, stuck }).toEqual({ violations: [], stuck: undefined })
})
