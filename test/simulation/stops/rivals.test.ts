/** [S18] Two services with anti-affinity want the same node. */
import { expect, test } from "vitest"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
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
