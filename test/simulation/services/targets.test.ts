/** [O7] The error that an operator gets when the target of a command cannot take the work. */

import { expect, test } from "vitest"
import { quorumUntil } from "../../../node-agent/core/quorum/rights.ts"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { changeableWorld, cluster } from "../../support/configurations.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { documentOf } from "../faults/documents.ts"
import { World } from "../world/world.ts"

const ledger = serviceName("ledger")

function formed(layout: "1x3" | "2x3"): World {
  const world = new World(calmConfigOf(layout), { seed: 1 })
  world.start()
  expect(world.runUntil(() => world.active("ledger").join() === "1", 30_000)).toBe(true)
  world.run(3000)
  return world
}

function answerTo(world: World, command: OperatorCommand): string {
  const request = world.command(1, command)
  const answer = () => world.answers.find((each) => each.request === request)?.result
  world.runUntil(() => answer() !== undefined, 15_000)
  const { kind, message } = answer() ?? { kind: "none", message: "" }
  return `${kind}: ${message}`
}

test("[O7] a ticket stays if the other site is down, or has no quorum", () => {
  const world = formed("2x3")
  const epoch = world.epochOf(1, "ledger")
  const move = { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") } as const
  world.powerOff(5, 6)
  world.run(10_000)
  expect(answerTo(world, move)).toBe(
    "refused: site south has no quorum, so ticket main and its services stay here",
  )
  world.powerOff(4)
  world.run(10_000)
  expect(answerTo(world, move)).toBe(
    "refused: site south is unreachable, so ticket main and its services stay here",
  )
  expect(world.epochOf(1, "ledger")).toBe(epoch)
  world.start(4, 5, 6)
  world.run(20_000)
  expect(answerTo(world, move)).toBe("done: ticket-move is ordered")
  expect(world.runUntil(() => [4, 5, 6].includes(world.active("ledger")[0] ?? 0), 10_000)).toBe(true)
})

test("[O7] a ticket moves for those of its services that have a node there", () => {
  const archive = service("archive", { ...selfLease, nodes: ["n1", "n4"] })
  const world = new World(calmConfigOf("2x3", { service: [archive, service("ledger", selfLease)] }), {
    seed: 1,
  })
  world.start()
  expect(world.runUntil(() => world.active("archive").length === 1, 30_000)).toBe(true)
  world.run(3000)
  world.powerOff(4)
  world.run(10_000)
  const move = { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") } as const
  expect(answerTo(world, move)).toBe(
    "done: ticket-move is ordered; archive will wait there, because no node that may run it is up",
  )
  expect(world.runUntil(() => [5, 6].includes(world.active("ledger")[0] ?? 0), 15_000)).toBe(true)
})

test("[O7] a preference for a node that is away is accepted, and the answer says what happens", () => {
  const world = formed("1x3")
  world.powerOff(3)
  world.run(10_000)
  const move = { kind: "service-move", service: ledger, to: nodeId(3) } as const
  expect(answerTo(world, { ...move, once: true })).toBe("refused: n3 is offline, so ledger is not moved")
  const reach = "not stored on n3 (out of reach); no node can take over without getting it first"
  expect(answerTo(world, move)).toBe(
    `done: service-move is ordered; n3 is offline, so ledger moves there once that is resolved; ${reach}`,
  )
  expect(world.active("ledger")).toEqual([1])
  expect(answerTo(world, { kind: "node-standby", node: nodeId(2) })).toBe(
    `done: node-standby is ordered; ${reach}`,
  )
  expect(answerTo(world, { kind: "node-standby", node: nodeId(1) })).toBe(
    `done: node-standby is ordered; ledger stops, because n2 is in standby, n3 is offline; ${reach}`,
  )
  world.run(2000)
  expect(answerTo(world, { kind: "service-start", service: ledger })).toContain(
    "no node of this site is able to run ledger now: n1 is in standby, n2 is in standby, n3 is offline",
  )
  world.start(3)
  expect(world.runUntil(() => world.active("ledger").join() === "3", 20_000)).toBe(true)
})

test("[O7] [S10] a move to a node at the migration threshold names the cleanup that it needs", () => {
  const limited = service("ledger", { ...selfLease, migration_threshold: 1 })
  const world = new World(calmConfigOf("1x3", { service: [limited] }), { seed: 1 })
  world.services.failing.add("1:ledger")
  world.start()
  expect(world.runUntil(() => world.active("ledger").join() === "2", 30_000)).toBe(true)
  world.services.failing.clear()
  const move = { kind: "service-move", service: ledger, to: nodeId(1) } as const
  const obstacle = "n1 has reached the migration threshold (quorumbeat service cleanup ledger)"
  // The end of the backoff changes nothing, so the answer must not name it.
  expect(answerTo(world, { ...move, once: true })).toBe(`refused: ${obstacle}, so ledger is not moved`)
  world.run(10_000)
  expect(answerTo(world, move)).toBe(
    `done: service-move is ordered; ${obstacle}, so ledger moves there once that is resolved`,
  )
  world.run(10_000)
  expect(world.active("ledger")).toEqual([2])
  answerTo(world, { kind: "service-cleanup", service: ledger })
  expect(world.runUntil(() => world.active("ledger").join() === "1", 20_000)).toBe(true)
})

test("[O7] [S30] a move names the service that cannot follow", () => {
  const services = [
    service("ledger", selfLease),
    service("app", { ...selfLease, only_with: [ledger], nodes: ["n1", "n2"] }),
  ]
  const world = new World(calmConfigOf("1x3", { service: services }), { seed: 1 })
  world.start()
  world.run(10_000)
  const moveTo = (id: number): string => {
    const answer = answerTo(world, { kind: "service-move", service: ledger, to: nodeId(id) })
    world.run(10_000)
    return answer
  }
  expect(moveTo(2)).toBe("done: service-move is ordered")
  expect(moveTo(3)).toMatch(/^done: service-move is ordered; app cannot follow ledger and stays on n2: n3 /)
  expect([world.active("ledger"), world.active("app")]).toEqual([[3], [2]])
  expect(moveTo(1)).toBe("done: service-move is ordered")
  expect(world.active("app")).toEqual([1])
})

test("[O7] [S30] a move to another site names the service that has another ticket", () => {
  const ticket = ["main", "second"].map((name) => ({ name, sites: ["north", "south"] }))
  const services = [
    service("ledger", { ...selfLease, ticket: "main" }),
    service("app", { ...selfLease, ticket: "second", only_with: [ledger] }),
  ]
  const world = new World(calmConfigOf("2x1", { ticket, service: services }), { seed: 1 })
  world.start()
  expect(world.runUntil(() => world.active("app").join() === "1", 30_000)).toBe(true)
  world.run(3_000)
  expect(answerTo(world, { kind: "service-move", service: ledger, to: nodeId(2) })).toContain(
    "app cannot follow ledger, because it has another ticket",
  )
  world.run(20_000)
  expect([world.active("ledger"), world.active("app")]).toEqual([[2], [1]])
})

test("[O7] a start is not called impossible while the nodes are still probing the service", () => {
  const world = changeableWorld(cluster(3, 1), 1)
  world.start()
  world.run(5_000)
  const added = cluster(3, 2, { service: [service("ledger", selfLease), service("web", selfLease)] })
  world.command(1, { kind: "configure", document: documentOf(added) })
  const isProbing = () => {
    const { node } = world.host(1)
    return node?.config.version === 2 && node.view !== undefined && quorumUntil(node) !== undefined
  }
  expect(world.runUntil(isProbing, 5_000)).toBe(true)
  expect(answerTo(world, { kind: "service-start", service: serviceName("web") })).toMatch(/^done: [^;]*$/)
})

test("[M11] a site keeps a ticket that is moving until its slow service has stopped", () => {
  const world = new World(configOf("2x1", { service: [service("ledger")] }), { seed: 1 })
  world.start()
  world.run(15_000)
  world.services.stopDurations.set("1:ledger", 17_000)
  answerTo(world, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  world.run(20_000)
  expect([world.active("ledger"), world.violations]).toEqual([[2], []])
})
