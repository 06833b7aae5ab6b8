/** [V12] Restarts do not make an outdated record valid. */
import { expect, test } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { witness } from "../../support/config-builder.ts"
import { changeableWorld, cluster } from "../../support/configurations.ts"
import { ledger } from "../replicas/setup.ts"
import { answerAt } from "../world/status.ts"
import { meetsUninformedNode, restart } from "./outdated-record.ts"

const returns = [1, 2, 3].flatMap((forgotten) =>
  [0, 1, 3].map((restarts) => ({ seed: 10 * forgotten + restarts, forgotten, restarts })),
)

test.each(returns)("[V12] it gives no quorum to a node that has missed the same decisions: %o", (each) => {
  expect(meetsUninformedNode(each)).toBeUndefined()
})

test.each([
  ["three nodes", cluster(3, 1, {})],
  ["a pair", cluster(2, 1, { witness })],
])("[V12] %s: once restarts get it accepted, it catches up while the service runs", (_, file) => {
  const world = changeableWorld(file, 1)
  world.tolerate((rule) => rule === "R9")
  world.start()
  world.run(10_000)
  const snapshot = world.snapshot(1, ledger)
  restart(world, 1)
  world.revert(snapshot, "data-and-state")
  world.run(60_000)
  const owners = world.active(ledger)
  expect(owners).toHaveLength(1)
  world.start(1)
  world.run(5_000)
  expect(world.core(1).durable.state.forgot).toBe(true)
  restart(world, 1)
  expect(world.runUntil(() => judge(answerAt(world, 1)).state === "healthy", 120_000)).toBe(true)
  expect(world.core(1).durable.state.forgot).toBe(false)
  expect(world.active(ledger)).toHaveLength(1)
  expect(world.violations).toEqual([])
})
