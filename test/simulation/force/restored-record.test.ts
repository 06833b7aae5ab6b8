/** [K4] [FQ16] A node returns with a record from before a later start, which its peers remember. */
import { expect, test } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import { changeableWorld, cluster } from "../../support/configurations.ts"
import { ledger } from "../replicas/setup.ts"
import { answerAt } from "../world/status.ts"
import type { World } from "../world/world.ts"

/** n1 is off and reverted. After one restart, its next start has the number that the peers know already. */
function reverted(restarts: number): World {
  const world = changeableWorld(cluster(3, 1, {}), restarts)
  world.start()
  world.run(10_000)
  const snapshot = world.snapshot(1, ledger)
  for (let count = 0; count < restarts; count += 1) {
    world.kill(1)
    world.start(1)
    world.run(5_000)
  }
  world.revert(snapshot, "data-and-state")
  return world
}

function force(world: World): string | undefined {
  world.command(1, { kind: "quorum-force", off: [nodeId(2), nodeId(3)] })
  return world.answers.at(-1)?.result.message
}

const advice = (world: World) => judge(answerAt(world, 1)).faults.map(({ fix }) => fix)

test.each([1, 3])(
  "[FQ16] after %i forgotten starts, it refuses a force and advises what works",
  (restarts) => {
    const world = reverted(restarts)
    // With an old record, the node uses a ring id a second time.
    world.tolerate((rule) => rule === "R9")
    world.start(1)
    world.run(20_000)
    expect(force(world)).toContain(
      "not off, but running, and rejecting this node's restored state.json: n2, n3",
    )
    expect(advice(world).join()).toContain("delete state.json")
    expect(advice(world).join()).not.toMatch(/quorum force|Start n2/)
    world.kill(1)
    world.loseDisk(1)
    world.start(1)
    expect(world.runUntil(() => judge(answerAt(world, 1)).state === "healthy", 120_000)).toBe(true)
    expect(world.violations).toEqual([])
  },
)

test("[FQ16] a force that it began while it was cut off lapses when it hears the others", () => {
  const world = reverted(3)
  world.tolerate(() => true)
  for (const id of [2, 3]) world.cut(1, id)
  world.start(1)
  world.run(20_000)
  expect(force(world)).toContain("quorum is forced")
  expect(world.runUntil(() => world.active(ledger).length === 2, 60_000)).toBe(true)
  world.heal()
  world.run(15_000)
  expect(world.active(ledger)).toHaveLength(1)
  expect(world.active(ledger)).not.toContain(nodeId(1))
})

test("[FQ16] it can be forced once the others really are off", () => {
  const world = reverted(3)
  world.start(1)
  world.run(20_000)
  world.powerOff(2, 3)
  world.run(10_000)
  expect(force(world)).toContain("quorum is forced")
  expect(world.runUntil(() => world.active(ledger).length === 1, 60_000)).toBe(true)
  expect(advice(world).join()).toContain("(n1) cannot regain its vote while quorum is forced")
})

test("[K4] an ordinary restart whose hellos are lost is not taken for a restore", () => {
  const world = reverted(0)
  for (const id of [2, 3]) world.cuts.add(`1>${id}`)
  world.start(1)
  world.run(20_000)
  expect(advice(world).join()).toContain("Start n2")
  expect(advice(world).join()).not.toContain("state.json")
})
