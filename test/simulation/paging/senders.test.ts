/** Several nodes and the witness page one receiver. */
import { expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { sentenceOf } from "../../../worker/portable/alerts/sentences.ts"
import { calmVotes } from "../../support/calm.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"
import { nodeTable } from "../faults/topology.ts"

/** `trio` has three nodes and a witness. */
function started(layout: LayoutName | "trio", sharesPages = true): WitnessedWorld {
  const tables = { profile: "relaxed", timings: calmVotes }
  const trio = { site: [{ name: "north" }], node: [1, 2, 3].map((id) => nodeTable(id, "north", 1, false)) }
  const config = layout === "trio" ? configOf("1x2", { ...tables, ...trio }) : configOf(layout, tables)
  const cluster = new WitnessedWorld(config, {
    pagesDirectly: true,
    healthEvery: 2_000,
    judgesSenders: true,
    sharesPages,
  })
  cluster.world.start()
  cluster.run(45)
  expect(cluster.oracle.troubles).toEqual([])
  return cluster
}

const actionsOn = ({ told }: WitnessedWorld, symptom: string) =>
  told.filter((page) => page.includes(symptom)).map((page) => page.split(":")[0])

function expectOnce(cluster: WitnessedWorld, symptom: string): void {
  cluster.run(120)
  cluster.finish()
  expect(cluster.violations).toEqual([])
  expect(actionsOn(cluster, symptom), cluster.told.join("\n")).toEqual(["trigger", "resolve"])
}

test("[A32] both ends of a lasting cut use one key, and no second member pages", () => {
  const cluster = started("1x2")
  cluster.world.cut("north", "@witness")
  cluster.run(720)
  expect(cluster.told).toEqual(["trigger: witness-unreachable node n1", "trigger: site-silent site north"])
  expect(cluster.receiver.open.size).toBe(1)
  cluster.world.heal()
  expectOnce(cluster, "witness-unreachable")
})

function pagedWithoutWitness(
  layout: LayoutName | "trio",
  victim: number,
  sharesPages = true,
): WitnessedWorld {
  const cluster = started(layout, sharesPages)
  cluster.world.witness.up = false
  cluster.run(80)
  cluster.world.powerOff(victim)
  cluster.run(70)
  return cluster
}

test.each([0, 5, 700])("[A32] the witness does not repeat a page that has been over for %i s", (seconds) => {
  const cluster = pagedWithoutWitness("trio", 3)
  if (seconds > 0) cluster.world.start(3)
  cluster.run(seconds)
  cluster.world.witness.up = true
  cluster.run(90)
  if (seconds === 0) cluster.world.start(3)
  expectOnce(cluster, "node-down")
})

test.each([1, 2])("[A32] the witness adds nothing to a quorum that was lost with node %i", (victim) => {
  const cluster = pagedWithoutWitness("1x2", victim)
  cluster.world.start(victim)
  cluster.run(90)
  // The simulated witness returns without a restart, so it may find the site silent, as after a cut.
  const keys = () => new Set(cluster.receiver.received.map(({ dedupKey }) => dedupKey))
  const before = keys()
  cluster.world.witness.up = true
  expectOnce(cluster, "voice-lost")
  expect(keys(), cluster.told.join("\n")).toEqual(before)
})

test("[A32] the witness pages a problem that returns after a node's page", () => {
  const cluster = pagedWithoutWitness("trio", 3)
  cluster.world.start(3)
  cluster.world.witness.up = true
  cluster.run(70)
  cluster.world.powerOff(3)
  cluster.run(60)
  expect(actionsOn(cluster, "node-down")).toEqual(["trigger", "resolve", "trigger"])
})

test("[A32] the witness resolves a page that no node can", () => {
  const cluster = pagedWithoutWitness("trio", 3)
  for (const id of [1, 2, 3]) cluster.receiver.blocked.add(`node ${id}`)
  cluster.world.witness.up = true
  cluster.run(60)
  cluster.world.start(3)
  cluster.run(180)
  expect(actionsOn(cluster, "node-down")).toEqual(["trigger", "resolve"])
})

test("[A32] the oracle fails if the nodes do not report their pages", () => {
  const cluster = pagedWithoutWitness("trio", 3, false)
  cluster.world.witness.up = true
  cluster.run(90)
  expect(cluster.violations.join()).toContain("witness repeats: trigger: node-down")
})

test("[A31] a sender that restarts just after its page is not repeated", () => {
  const cluster = started("1x3")
  cluster.world.powerOff(3)
  cluster.run(25)
  cluster.world.kill(1)
  cluster.run(5)
  cluster.world.start(1)
  cluster.run(120)
  cluster.world.start(3)
  expectOnce(cluster, "node-down node n3")
})

test.each([
  ["1x3", 0],
  ["1x3", 150],
  ["trio", 0],
  ["trio", 150],
] as const)(
  "[A31] an undelivered page of %s survives restarts, with the repair %i s later",
  (layout, seconds) => {
    const cluster = started(layout)
    cluster.world.witness.up = false
    cluster.run(80)
    for (const id of [1, 2]) cluster.receiver.blocked.add(`node ${id}`)
    cluster.world.powerOff(3)
    cluster.run(25)
    cluster.world.kill(1, 2)
    cluster.receiver.blocked.clear()
    for (const id of [1, 2]) cluster.world.start(id)
    cluster.run(seconds)
    cluster.world.start(3)
    cluster.run(150)
    cluster.world.witness.up = true
    expectOnce(cluster, "node-down node n3")
  },
)

/** Nodes 1 and 2 have failed to page the loss of node 3. Their agents end, and the site's uplink returns. */
function withUndeliveredPage(): WitnessedWorld {
  const cluster = started("trio")
  cluster.world.witness.up = false
  cluster.run(80)
  for (const id of [1, 2]) cluster.receiver.blocked.add(`node ${id}`)
  cluster.world.powerOff(3)
  cluster.run(100)
  cluster.world.kill(1, 2)
  cluster.receiver.blocked.clear()
  cluster.world.witness.up = true
  return cluster
}

test.each([
  ["all agents start at once", [1, 2, 3], [], 0],
  ["the lost node returns just after the others", [1, 2], [3], 5],
  ["the sender starts last", [2, 3], [1], 8],
])("[A31] an outage that the witness never saw is paged if %s", (_, first, last, seconds) => {
  const cluster = withUndeliveredPage()
  for (const id of first) cluster.world.start(id)
  cluster.run(seconds)
  for (const id of last) cluster.world.start(id)
  expectOnce(cluster, "node-down node n3")
  const pages = cluster.receiver.received.filter(({ action }) => action === "trigger")
  expect(pages.map(({ incidents }) => sentenceOf(incidents[0]))).toContain("already over: node n3 was down")
})

test("[A31] a page is not lost if the witness returns while only its sender reboots", () => {
  const cluster = started("trio")
  const { world, receiver } = cluster
  world.witness.up = false
  cluster.run(80)
  for (const id of [1, 2, 3]) receiver.blocked.add(`node ${id}`)
  cluster.hostFaults.set(1, { outdated_key: "/etc/quorumbeat/node.key" })
  cluster.run(80)
  world.event(nodeId(1), { kind: "stop-requested" })
  cluster.run(10)
  cluster.hostFaults.clear()
  receiver.blocked.clear()
  world.witness.up = true
  cluster.run(50)
  world.start(1)
  expectOnce(cluster, "restart-blocked node n1")
})

/** The uplink is cut, so no page gets out. The fault is repaired `outlasts` seconds after the uplink. */
function faultDuringCut(kind: string, eventLoss: number, outlasts: number): WitnessedWorld {
  const cluster = started("trio")
  const { world, receiver } = cluster
  const repair = () => (kind === "node-down" ? world.start(3) : cluster.hostFaults.clear())
  cluster.eventLoss = eventLoss
  world.witness.up = false
  cluster.run(80)
  for (const id of [1, 2, 3]) receiver.blocked.add(`node ${id}`)
  if (kind === "node-down") world.powerOff(3)
  else cluster.hostFaults.set(1, { outdated_key: "/etc/quorumbeat/node.key" })
  cluster.run(100)
  if (outlasts === 0) repair()
  cluster.run(20)
  receiver.blocked.clear()
  world.witness.up = true
  cluster.run(outlasts)
  if (outlasts > 0) repair()
  cluster.run(60)
  return cluster
}

test.each([
  ["restart-blocked", 0, 0],
  ["restart-blocked", 0, 150],
  ["node-down", 0, 0],
  ["node-down", 1, 0],
  ["node-down", 1, 150],
])(
  "[A31] an undelivered %s is paged once after the witness's return (event loss %i, %i s)",
  (kind, ...rest) => expectOnce(faultDuringCut(kind, ...rest), kind),
)

test("[A31] the page from before a restart is retried although the witness is reachable", () => {
  const cluster = withUndeliveredPage()
  for (const id of [1, 2, 3]) cluster.receiver.blocked.add(`node ${id}`)
  cluster.world.start()
  cluster.run(90)
  cluster.receiver.blocked.clear()
  cluster.run(120)
  expectOnce(cluster, "node-down node n3")
})

test("[A31] the witness alone pages an outage that outlasts the restart", () => {
  const cluster = withUndeliveredPage()
  for (const id of [1, 2]) cluster.world.start(id)
  cluster.run(120)
  cluster.world.start(3)
  expectOnce(cluster, "node-down node n3")
})

test.each(["node-down", "restart-blocked"])("[A31] a neighbour delivers a blocked node's %s", (kind) => {
  const cluster = started("1x3")
  cluster.receiver.blocked.add("node 1")
  if (kind === "node-down") cluster.world.powerOff(3)
  else cluster.hostFaults.set(1, { outdated_key: "/etc/quorumbeat/node.key" })
  cluster.run(80)
  expect(actionsOn(cluster, kind)).toEqual(["trigger"])
  if (kind === "node-down") cluster.world.start(3)
  cluster.hostFaults.clear()
  cluster.run(100)
  expect(cluster.receiver.open.size).toBe(0)
  cluster.receiver.blocked.clear()
  expectOnce(cluster, kind)
})

test.each([true, false])("[A31] the page of a dead sender is resolved if pages are shared: %s", (shares) => {
  const cluster = started("1x3", shares)
  cluster.world.powerOff(3)
  cluster.run(70)
  cluster.world.powerOff(1)
  cluster.run(100)
  expect(actionsOn(cluster, "node-down node n3")).toEqual(["trigger"])
  cluster.world.start(3)
  cluster.run(200)
  expect(cluster.violations.join().includes("not resolved after the loss of its sender")).toBe(!shares)
  cluster.world.start(1)
  if (shares) expectOnce(cluster, "node-down node n3")
})

test("[A31] the loss of a node does not resolve a problem that only it can see", () => {
  const cluster = started("1x3")
  cluster.hostFaults.set(3, { outdated_key: "/etc/quorumbeat/node.key" })
  cluster.run(60)
  cluster.world.powerOff(3)
  cluster.run(150)
  expect(actionsOn(cluster, "restart-blocked")).toEqual(["trigger"])
  cluster.hostFaults.clear()
  cluster.world.start(3)
  expectOnce(cluster, "restart-blocked")
})

test("a coordinator that gives its role away after two lost posts is not paged as cut off", () => {
  const cluster = started("1x2")
  const { world } = cluster
  world.cut(1, "@witness")
  world.event(nodeId(1), { kind: "problems-changed" })
  expect(world.runUntil(() => world.core(1).view?.coordinator === 2, 120_000)).toBe(true)
  world.heal()
  cluster.run(120)
  expect(cluster.told).toEqual([])
})
