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

test("[LN15] the rejecting node says why the other is missing, and does not advise starting it", () => {
  const world = changeableWorld(cluster(3, 1, {}), 1)
  world.tolerate((rule) => rule === "R9")
  world.start()
  world.run(10_000)
  const snapshot = world.snapshot(1, ledger)
  restart(world, 1)
  restart(world, 1)
  world.revert(snapshot, "data-and-state")
  const codes = () => judge(answerAt(world, 2)).faults.map(({ finding }) => finding?.code)
  world.run(10_000)
  expect(codes()).toContain("node-absent")
  world.start(1)
  world.run(20_000)
  expect(codes()).toContain("node-rejected")
  expect(codes()).not.toContain("node-absent")
  world.powerOff(1)
  world.run(10_000)
  expect(codes()).toContain("node-absent")
})

// Why a node need not store the starts of its peers: whoever could expose the record also brings it up to date.
test.each([
  ["the node has not restarted since the snapshot", [] as number[], [] as number[]],
  ["its peer has restarted since", [1, 1], [2]],
])("[V12] an outdated record that is accepted because %s catches up", (_, before, after) => {
  const world = changeableWorld(cluster(3, 1, {}), 1)
  world.tolerate((rule) => rule === "R9")
  world.start()
  world.run(10_000)
  world.kill(3)
  world.run(5_000)
  const snapshot = world.snapshot(1, ledger)
  for (const id of before) restart(world, id)
  world.run(20_000)
  world.command(2, { kind: "service-stop", service: ledger })
  world.run(5_000)
  world.revert(snapshot, "data-and-state")
  for (const id of after) restart(world, id)
  world.start(1)
  world.run(10_000)
  world.powerOff(2)
  world.start(3)
  // Only n1 can tell n3 of the stop, and of the epochs that were used without n3.
  expect(world.runUntil(() => world.active(ledger).length > 0, 60_000)).toBe(false)
  world.command(3, { kind: "service-start", service: ledger })
  expect(world.runUntil(() => world.active(ledger).length === 1, 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})
