/** [LC32] The first node returns with the files from before the others joined. */
import { expect, test } from "vitest"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { ledger } from "../replicas/setup.ts"
import { answerAt } from "../world/status.ts"
import {
  faultOfReturn,
  type Restore,
  restoreSchedules,
  reverted,
  runsOnFirst,
} from "./restored-first-node.ts"

const usual: Restore = { seed: 1, grownBy: "live changes", state: "old", away: 10_000 }

test.each(Object.entries(restoreSchedules))("[LC32] %s", (_, { play }) => {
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

test("[LC32] a node without a record still takes the newer configuration from the witness", () => {
  const world = reverted({ ...usual, state: "lost" })
  world.start(1)
  world.run(2_500)
  expect(world.core(1).configuration.addedNode).toBeDefined()
  world.heal()
  expect(world.runUntil(() => world.core(1).view?.members.length === 2, 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[LC32] after a deliberate restore, a returning machine without quorum stops nothing", () => {
  const world = reverted(usual)
  world.tolerate((rule) => rule !== "I1")
  world.powerOff(2)
  world.cut(2, "@witness")
  world.start(1)
  expect(world.runUntil(() => runsOnFirst(world), 60_000)).toBe(true)
  world.start(2)
  expect(world.runUntil(() => !runsOnFirst(world), 60_000)).toBe(false)
  expect(world.core(1).links.stranger?.inUse).toEqual({ version: 3, isQuorate: false })
})
