/** [LC32] The first node returns with the files from before the others joined. */
import { expect, test } from "vitest"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { accepted, type Plain, parse } from "../../support/config-builder.ts"
import { apply, change, changeableWorld, cluster } from "../../support/configurations.ts"
import { answerStrangers } from "../force/strangers.ts"
import { ledger } from "../replicas/setup.ts"
import { answerAt } from "../world/status.ts"
import {
  bootsAfterRemoval,
  bootsWithOldKey,
  faultOfReturn,
  pairActsUntilHello,
  pairReturns,
  type Restore,
  restoreSchedules,
  reverted,
  runsOnFirst,
} from "./restored-first-node.ts"

const usual: Restore = { seed: 1, grownBy: "live changes", state: "old", away: 10_000 }

test.each(Object.entries(restoreSchedules))("[LC32] [LC33] %s", (_, { play }) => {
  expect(play()).toBeUndefined()
})

const drawn = Array.from(
  { length: 12 },
  (_, seed): Restore => ({
    seed,
    grownBy: seed % 2 === 0 ? "files" : "live changes",
    state: seed % 3 === 0 ? "lost" : "old",
    away: (seed * 7_717) % 30_000,
  }),
)

test.each(drawn)("[LC32] it starts nothing, and rejoins as the status advises: %o", (restore) => {
  const world = reverted(restore)
  const owners = world.active(ledger)
  world.start(1)
  expect(faultOfReturn(world)).toBeUndefined()
  expect(reasonsOf(judge(answerAt(world, 1))).join()).toContain("its configuration is outdated")
  expect(world.active(ledger)).toEqual(owners)
  world.kill(1)
  world.loseDisk(1)
  world.host(1).config = world.core(2).config
  world.heal()
  world.start(1)
  expect(world.runUntil(() => judge(answerAt(world, 1)).state === "healthy", 120_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test.each(drawn)("[LC32] a restored pair yields to three newer nodes: seed $seed", ({ seed, away }) => {
  expect(pairReturns(seed, away)).toBeUndefined()
})

test("[LC32] a node without a record still takes the newer configuration from the witness", () => {
  const world = reverted({ ...usual, state: "lost" })
  world.start(1)
  world.run(2_500)
  expect(world.core(1).configuration.addedNode).toBeDefined()
  world.heal()
  expect(world.runUntil(() => world.core(1).view?.members.length === 2, 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[LC32] a node whose peers were all replaced while it was off is told what to do", () => {
  const { node: nodes } = cluster(5, 1, {}) as { readonly node: readonly Plain[] }
  const world = changeableWorld({ ...cluster(5, 9, {}), node: nodes.slice(2) }, 1)
  answerStrangers(world)
  const current = world.config
  world.host(3).config = accepted(parse(cluster(3, 1, {})))
  world.start(4)
  world.start(5)
  world.run(30_000)
  world.start(3)
  world.run(10_000)
  const verdict = judge(answerAt(world, 3))
  expect(reasonsOf(verdict).join()).toContain("its configuration is outdated")
  expect(verdict.faults.map(({ fix }) => fix).join()).toContain("copy cluster.toml")
  world.kill(3)
  world.loseDisk(3)
  world.host(3).config = current
  world.start(3)
  expect(world.runUntil(() => judge(answerAt(world, 3)).state === "healthy", 120_000)).toBe(true)
  expect(world.violations).toEqual([])
})

/** n1 runs the service while n2 is off. Then n2 boots, and has no quorum. */
function restoredOnPurpose() {
  const world = reverted(usual)
  world.tolerate((rule) => rule !== "I1")
  world.powerOff(2)
  world.cut(2, "@witness")
  world.start(1)
  expect(world.runUntil(() => runsOnFirst(world), 60_000)).toBe(true)
  world.start(2)
  return world
}

test("[LC32] the status has the address from which the newer node was heard", () => {
  const world = reverted(usual)
  world.start(1)
  world.run(10_000)
  expect(reasonsOf(judge(answerAt(world, 1))).join()).toContain("node with id 2 at 192.0.2.3")
})

test("[LC32] a service that has stopped is not shown as stopping", () => {
  const world = pairActsUntilHello(1)
  world.run(10_000)
  for (const id of [1, 2])
    expect(answerAt(world, id).status.services).toMatchObject([
      { state: "stopped", reason_code: "no-quorum" },
    ])
})

test("[LC32] after a deliberate restore, a returning machine without quorum stops nothing", () => {
  const world = restoredOnPurpose()
  expect(world.runUntil(() => !runsOnFirst(world), 60_000)).toBe(false)
  expect(world.core(1).links.stranger?.inUse).toEqual({ version: 3, isQuorate: false })
})

test.each(["old", "lost"] as const)(
  "[LC33] a removed node with %s state starts nothing until it gives the witness up",
  (state) => {
    const world = reverted({ ...usual, state })
    expect(bootsAfterRemoval(world)).toBeUndefined()
    expect(reasonsOf(judge(answerAt(world, 1))).join()).toContain("probably removed")
    world.powerOff(2)
    world.tolerate((rule) => rule !== "I1")
    expect(change(world, 1, cluster(1, 2, {}))).toContain("version 2 is active")
    expect(world.runUntil(() => runsOnFirst(world), 60_000)).toBe(true)
  },
)

test("[LC33] a node that cannot read the newer file starts nothing until it gives the witness up", () => {
  const world = reverted(usual)
  expect(bootsWithOldKey(world)).toBeUndefined()
  expect(reasonsOf(judge(answerAt(world, 1))).join()).toContain("restored from a backup")
  world.powerOff(2)
  world.tolerate((rule) => rule !== "I1")
  expect(change(world, 1, cluster(1, 2, {}))).toContain("version 2 is active")
  expect(world.runUntil(() => runsOnFirst(world), 60_000)).toBe(true)
})

test("[LC33] a reply ends the hold, and a later refusal does not begin another", () => {
  const world = changeableWorld(cluster(1, 1), 1)
  world.uplink.refusal = "refused:unknown-key"
  world.start()
  expect(world.runUntil(() => runsOnFirst(world), 20_000)).toBe(false)
  world.uplink.refusal = undefined
  expect(world.runUntil(() => runsOnFirst(world), 120_000)).toBe(true)
  world.uplink.refusal = "refused:unknown-key"
  expect(world.runUntil(() => world.core(1).witness.failures > 1, 300_000)).toBe(true)
  world.command(1, { kind: "service-stop", service: ledger })
  expect(world.runUntil(() => !runsOnFirst(world), 20_000)).toBe(true)
  world.command(1, { kind: "service-start", service: ledger })
  expect(world.runUntil(() => runsOnFirst(world), 20_000)).toBe(true)
})

test.each([
  [2_500, "this node has no quorum"],
  [8_000, "configuration is outdated"],
])("[LC34] a change %i ms after its start is refused: %s", (time, reason) => {
  const world = reverted({ ...usual, grownBy: "files" })
  const owners = world.active(ledger)
  world.cut(1, 2)
  world.cut(1, 3)
  world.after(2_800, () => world.heal())
  world.start(1)
  world.run(time)
  expect(apply(world, 1, cluster(1, 2, {}))).toContain(reason)
  expect(faultOfReturn(world)).toBeUndefined()
  expect(world.active(ledger)).toEqual(owners)
})

test("[LC34] a node that has acted accepts no change while it hears a newer node without quorum", () => {
  const world = restoredOnPurpose()
  world.run(10_000)
  expect(apply(world, 1, cluster(1, 2, {}))).toMatch(/^refused: .*id 2 at 192.0.2.3 runs with version 3/)
  world.powerOff(2)
  world.run(10_000)
  expect(apply(world, 1, cluster(1, 2, {}))).toContain("version 2 is active")
})

test("[LC34] a node whose edited file has the highest version accepts no change beside the real cluster", () => {
  const world = reverted({ ...usual, grownBy: "files", state: "lost" })
  world.tolerate(() => true)
  world.host(1).config = accepted(parse(cluster(1, 7, {})))
  world.start(1)
  world.run(20_000)
  expect(apply(world, 1, cluster(1, 8, {}))).toMatch(/^refused: .*runs with version 1/)
})

test("[LC34] a node that the witness does not know accepts no change that keeps the witness", () => {
  const world = reverted(usual)
  expect(bootsAfterRemoval(world)).toBeUndefined()
  expect(apply(world, 1, cluster(1, 2))).toMatch(/^refused: .*probably removed/)
})

test("[LC34] a node that cannot read the newer file accepts no change that keeps the witness", () => {
  const world = reverted(usual)
  expect(bootsWithOldKey(world)).toBeUndefined()
  expect(apply(world, 1, cluster(1, 2))).toMatch(/^refused: .*newer configuration with other nodes/)
})
