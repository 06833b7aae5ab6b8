/**
 * An agent or the witness goes back to 0.2.0 while the site of the primary is away (SPEC RS29). That site returns with a set
 * that names the voters, so the witness must not confirm that set any more.
 */
import { expect, test } from "vitest"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { protocolVersions } from "../../../protocol/version.ts"
import { calmRing } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"
import { replicated } from "./chaos.ts"

const ledger = serviceName("ledger")
const lease = "mandate:main"

/** North had the primary and is off. Its set is in the memo. */
function northLost(layout: "2x1" | "2x2", ...north: readonly number[]): World {
  const world = new World(replicated(configOf(layout, { timings: calmRing })), { seed: 1 })
  world.start()
  expect(world.runUntil(() => world.active(ledger)[0] === 1, 60_000)).toBe(true)
  world.run(10_000)
  expect(world.witness.state.leases[lease]?.memo.text).toContain("voters")
  world.powerOff(...north)
  return world
}

function acceptLoss(world: World, at: number): void {
  world.run(30_000)
  world.command(at, { kind: "service-accept-loss", service: ledger, node: nodeId(at) })
  expect(world.runUntil(() => world.active(ledger)[0] === at, 30_000)).toBe(true)
  const before = world.books.count(ledger)
  world.run(3_000)
  expect(world.books.count(ledger)).toBeGreaterThan(before)
}

function expectNoPromotion(world: World, ...north: readonly number[]): void {
  world.start(...north)
  world.run(60_000)
  expect(world.violations).toEqual([])
  expect(world.active(ledger)).toEqual([])
}

/** The witness of 0.2.0 shows no memo of a ticket, and leaves that part of the entry as it is. */
function withOlderWitness({ witness }: World, meanwhile: () => void): void {
  const { receive } = witness
  const before = witness.state.leases[lease]
  witness.receive = (summary, answer, random) =>
    receive.call(
      witness,
      summary,
      (reply) => answer({ ...reply, leases: reply.leases.map(({ memo: _, ...rest }) => rest) }),
      random,
    )
  meanwhile()
  witness.receive = receive
  const after = witness.state.leases[lease]
  if (before === undefined || after === undefined) throw new Error("the ticket has no entry")
  const entry = { ...after, memo: before.memo, memoEpoch: before.memoEpoch }
  witness.state = { ...witness.state, leases: { ...witness.state.leases, [lease]: entry } }
}

test("[RS29] a holder with an older member empties the memo, also if its coordinator is not older", () => {
  const world = northLost("2x2", 1, 2)
  world.powerOff(4)
  world.host(4).versions = { ...protocolVersions, max: 3 }
  world.start(4)
  acceptLoss(world, 3)
  expect(world.core(3).view?.coordinator).toBe(3)
  world.powerOff(3, 4)
  expectNoPromotion(world, 1, 2)
})

test("[RS29] a witness empties the memo of a ticket that an older witness has granted since", () => {
  const world = northLost("2x1", 1)
  withOlderWitness(world, () => {
    acceptLoss(world, 2)
    world.powerOff(2)
    world.run(1_000)
  })
  expectNoPromotion(world, 1)
})
