/** Service placement in virtual time, with the real core: what text scripts (test/scenarios) do not cover. */
import { expect, test } from "vitest"
import { createRandom } from "../../../node-agent/core/step/random.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { accepted, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { Faults } from "../faults/faults.ts"
import { gateFaults } from "../faults/tables.ts"
import { World } from "../world/world.ts"

const ids = [1, 2, 3]
const isOrdered = "node-standby is ordered"

function formed(seed = 5): World {
  const world = new World(configOf("1x3"), { seed })
  world.start()
  expect(world.runUntil(() => isWhole(world), 3_000)).toBe(true)
  world.run(1_000)
  return world
}

function isWhole(world: World): boolean {
  return ids.every((id) => world.core(id).view?.members.length === 3) && world.active("ledger").length === 1
}

function answered(world: World, request: number): string | undefined {
  return world.answers.find((each) => each.request === request)?.result.message
}

test("[S16] [I5] wherever the first owner is killed, a standby that was acknowledged remains in effect", () => {
  for (let after = 0; after < 60; after += 3) {
    const world = formed(5 + after)
    const [owner = 0] = world.active("ledger")
    const asked = world.command(2, { kind: "node-standby", node: nodeId(owner) })
    world.run(after)
    world.kill(owner)
    world.run(3_000)
    world.start(owner)
    expect(world.runUntil(() => isWhole(world), 8_000)).toBe(true)
    world.run(3_000)
    if (answered(world, asked) === isOrdered)
      for (const id of ids) expect(world.core(id).ordered.standby).toEqual([owner])
    expect(world.active("ledger")).not.toContain(owner)
    expect(world.violations).toEqual([])
  }
})

test("[S16] a node of another site or of none is refused", () => {
  const world = new World(configOf("2x2"), { seed: 5 })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  const other = world.command(1, { kind: "node-standby", node: nodeId(3) })
  const nobody = world.command(1, { kind: "node-online", node: nodeId(9) })
  world.run(200)
  expect(answered(world, other)).toMatch("run the command there")
  expect(answered(world, nobody)).toBe("there is no node 9")
})

test.each([1, 2, 3, 4, 5, 6])(
  "[S18] seed %i: through faults, moves, standby and maintenance services apart never act on one node",
  (seed) => {
    const apart = [
      service("archive", selfLease),
      service("ledger", { ...selfLease, anti_affinity: ["archive"], failback_after_s: 2 }),
    ]
    const world = new World(configOf("1x3", { service: apart }), { seed })
    const faults = new Faults(world, createRandom(seed), gateFaults)
    world.start()
    const shared = () => world.active("archive").some((id) => world.active("ledger").includes(id))
    for (let count = 0; count < 150; count++) {
      expect(world.runUntil(shared, 200)).toBe(false)
      if (count % 3 === 2) faults.next()
    }
    faults.mend()
    for (const id of ids) {
      world.command(id, { kind: "node-online", node: nodeId(id) })
      world.command(id, { kind: "maintenance-off", service: undefined })
    }
    expect(world.runUntil(shared, 20_000)).toBe(false)
    expect(world.violations).toEqual([])
  },
)

test("[S2] [P1] an operator who confirmed the fencing of the other site is not asked again when the service fails or is moved", () => {
  const world = new World(configOf("2x2", { service: [service("ledger", { proof: "operator" })] }))
  const runsOn = (id: number) => world.runUntil(() => world.active("ledger")[0] === id, 30_000)
  world.start()
  expect(runsOn(1)).toBe(true)
  for (const id of [1, 2]) world.powerOff(id)
  world.run(30_000)
  expect(world.active("ledger")).toEqual([])
  for (const id of [1, 2]) world.command(3, { kind: "fence-confirm", node: nodeId(id) })
  expect(runsOn(3)).toBe(true)
  world.start(1)
  world.start(2)
  // A new view does not know any more what was vouched for in the one before.
  world.kill(4)
  world.run(3000)
  world.start(4)
  world.run(10_000)
  world.die(3, serviceName("ledger"))
  world.run(5000)
  expect(world.active("ledger")).toHaveLength(1)
  const [owner] = world.active("ledger")
  const other = owner === 3 ? 4 : 3
  world.command(3, { kind: "service-move", service: serviceName("ledger"), to: nodeId(other) })
  expect(runsOn(other)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[S2] [P1] nor by a coordinator that was away when its service was started there", () => {
  const ledger = service("ledger", { proof: "operator" })
  const plain = { ...sitesOf({ north: 3, south: 3 }), witness, service: [ledger] }
  const world = new World(accepted(parse(plain)))
  const runsOn = (id: number) => world.runUntil(() => world.active("ledger")[0] === id, 30_000)
  const move = (id: number) =>
    world.command(4, { kind: "service-move", service: serviceName("ledger"), to: nodeId(id) })
  world.start()
  expect(runsOn(1)).toBe(true)
  world.powerOff(1, 2, 3)
  world.run(35_000)
  for (const id of [1, 2, 3]) world.command(4, { kind: "fence-confirm", node: nodeId(id) })
  expect(runsOn(4)).toBe(true)
  move(5)
  expect(runsOn(5)).toBe(true)
  world.kill(4)
  world.run(3000)
  world.start(4)
  world.run(8000)
  expect(world.core(5).view?.coordinator).toBe(4)
  move(6)
  expect(runsOn(6)).toBe(true)
  expect(world.violations).toEqual([])
})
