/** Services that want the same node (SPEC S18), and copies of one service on two nodes (SPEC S22). */

import { expect, test } from "vitest"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { calmCluster, change, changeableWorld } from "../../support/configurations.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

test.each([
  { rival: "is down", nodes: ["n3"], stopped: [], owners: [2, 3] },
  { rival: "moves there too", nodes: ["n3", "n1"], stopped: ["batch"], owners: [3, 1] },
])("[S18] a pending move restarts nothing in place if the rival $rival", ({ nodes, stopped, owners }) => {
  const batch = service("batch", { nodes: ["n2", "n3"], anti_affinity: ["mail"] })
  const world = new World(configOf("1x3", { service: [batch, service("mail", { nodes })] }))
  const [names, node] = [["batch", "mail"].map(serviceName), nodeId(3)]
  world.services.stopDurations.set("2:batch", 1_000)
  world.start()
  world.run(5_000)
  world.command(1, { kind: "node-standby", node })
  for (const name of names) world.command(1, { kind: "service-move", service: name, to: node })
  world.run(2_000)
  const from = world.log.length
  world.command(1, { kind: "node-online", node })
  world.run(3_000)
  const stops = world.log.slice(from).filter(({ event }) => event === "service-stopping")
  expect(stops.map(({ fields }) => fields.service)).toEqual(stopped)
  expect([names.flatMap((name) => world.active(name)), world.violations]).toEqual([owners, []])
})

test("[S22] copies from before a service was added are no split brain, and a later one is", () => {
  const file = (version: number, ...names: readonly string[]) => ({
    ...calmCluster(3, version),
    service: names.map((name) => service(name, selfLease)),
  })
  const world = changeableWorld(file(1, "ledger"), 3)
  const alerts = () => world.log.filter(({ event }) => event === "dual-active")
  world.start()
  world.run(8_000)
  for (const id of [1, 2]) {
    world.startByHand(id, "web")
    world.services.stopFailing.add(`${id}:web`)
  }
  expect(change(world, 1, file(2, "ledger", "web"))).toContain("is active")
  world.run(2_000)
  world.services.stopFailing.clear()
  world.run(10_000)
  expect(world.active("web")).toEqual([1])
  expect(alerts()).toEqual([])
  world.startByHand(3, "web")
  world.run(2_000)
  expect(alerts()).toHaveLength(1)
})
