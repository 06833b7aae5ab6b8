/** A node without quorum does not learn what becomes of the replicas. */
import { expect, test } from "vitest"
import { replicasTable } from "../../../node-agent/cli/status/screen.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { replicated } from "../replicas/chaos.ts"
import { setAt, settled } from "../replicas/setup.ts"
import { statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

test("a primary that was cut off shows its role and data only as last known", () => {
  const world = new World(replicated(calmConfigOf("1x2")), { seed: 1 })
  world.start()
  settled(world, () => setAt(world, 1).length > 1, 2_000)
  world.cut(1, 2)
  world.cut(1, "@witness")
  world.run(30_000)
  expect(setAt(world, 2)).not.toContain(1)
  const tableAt = (id: number) => replicasTable(statusAt(world, id)).join("\n")
  expect(tableAt(1)).toMatch(/n1 +last primary +was in sync.*without quorum/)
  expect(tableAt(2)).toMatch(/ primary +in sync/)
})
