/** What a pair with replicated data pages. */
import { expect, test } from "vitest"
import { type InstanceNote, noSpace } from "../../../node-agent/core/step/replica.ts"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import { noCopies } from "../../../worker/portable/arbiter/copies.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"
import { ledger, withDatabases } from "../replicas/setup.ts"
import { answerAt, statusAt } from "../world/status.ts"

function started(): WitnessedWorld {
  const cluster = new WitnessedWorld(withDatabases(calmConfigOf("1x2")), { seed: 1, pagesDirectly: true })
  cluster.world.start()
  cluster.run(50)
  return cluster
}

test.each([1, 2])("[A6] a clean reboot of node %i pages nobody", (id) => {
  const cluster = started()
  cluster.world.event(nodeId(id), { kind: "stop-requested" })
  cluster.run(100)
  expect(cluster.live.map(({ kind }) => kind)).toContain("service-alone")
  cluster.world.start(id)
  cluster.finish()
  expect(cluster.told).toEqual([])
})

test("[A6] a node in standby pages only if it stays away", () => {
  const cluster = started()
  cluster.world.command(1, { kind: "node-standby", node: nodeId(2) })
  cluster.run(5)
  cluster.world.powerOff(2)
  cluster.run(100)
  expect(cluster.told).toEqual([])
  cluster.wait(600)
  expect(cluster.told).toContain("trigger: service-alone service ledger")
})

test("[A6] the crash of a replica's node is not planned", () => {
  const cluster = started()
  cluster.world.powerOff(2)
  cluster.run(60)
  expect(cluster.told).toContain("trigger: service-alone service ledger")
})

test("[A23] a mirror that fills up pages a warning, then a critical alert, and resolves both", () => {
  const cluster = started()
  const show = (...notes: InstanceNote[]): void => {
    cluster.world.event(nodeId(1), { kind: "replica-told", service: ledger, told: { kind: "notes", notes } })
    cluster.run(60)
  }
  show({ topic: "room", effect: "fault", text: "its mirror is nearly full" })
  show({ topic: noSpace, effect: "fault", text: "its mirror is full" })
  expect(cluster.told).toEqual([
    "trigger: replica-fault service ledger",
    "trigger: service-full service ledger",
  ])
  expect(cluster.live.map(({ severity }) => severity)).toEqual(["warning", "critical"])
  show()
  cluster.finish()
  expect(cluster.live).toEqual([])
})

/** As after `init`, a lone node waits 40 s for the witness's vote. The witness checks for copies. */
function startedWithSlowVote(): WitnessedWorld {
  const config = withDatabases(calmConfigOf("1x2", { timings: { voice_ttl_ms: 40_000 } }))
  const cluster = new WitnessedWorld(config, { seed: 1, pagesDirectly: true })
  cluster.world.witness.copies = noCopies
  cluster.world.replicas.sharesNetwork = true
  cluster.world.start()
  cluster.run(50)
  return cluster
}

test.each([
  { when: "while it waits for the witness's vote", what: "data-and-state", isWitnessUp: true, within: 35 },
  { when: "without the witness", what: "data", isWitnessUp: false, within: 75 },
] as const)("[A23] a reverted standby pages its database $when", ({ what, isWitnessUp, within }) => {
  const cluster = startedWithSlowVote()
  const { world, receiver } = cluster
  const snapshot = world.snapshot(2, ledger)
  cluster.run(20)
  world.revert(snapshot, what)
  cluster.run(20)
  world.powerOff(1)
  cluster.run(120)
  world.witness.up = isWitnessUp
  world.start(2)
  cluster.run(within)
  expect(statusAt(world, 2).rights.voice.held).toBe(false)
  expect(receiver.received.flatMap(({ incidents }) => incidents)).toContainEqual(
    expect.objectContaining({
      severity: "critical",
      title: "service ledger is down",
      detail: expect.stringContaining("n2 has lost some of its data"),
    }),
  )
  cluster.run(60)
  expect(cluster.told.filter((page) => page.includes("service-down"))).toEqual([
    "trigger: service-down service ledger",
  ])
  world.witness.up = true
  world.start(1)
  cluster.finish()
  expect(cluster.violations).toEqual([])
})

test.each([
  ["keeps running", false],
  ["restarts", true],
])("[A23] a standby that is cut off from a running primary and %s pages no outage", (_, restarts) => {
  const cluster = startedWithSlowVote()
  const { world } = cluster
  world.cut(1, 2)
  cluster.run(10)
  if (restarts) {
    world.kill(2)
    world.start(2)
  }
  cluster.run(90)
  expect(statusAt(world, 2).services[0]?.reason).toContain("n2 has lost some of its data")
  expect(
    reasonsOf(judge(answerAt(world, 2)))
      .join()
      .includes("even with quorum"),
  ).toBe(restarts)
  expect(world.active(ledger)).toEqual([1])
  expect(cluster.told.join()).not.toContain("service-down")
})
