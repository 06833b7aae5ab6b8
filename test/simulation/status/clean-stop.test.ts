/** A clean stop is reported as one, wherever the node is in the ring. */
import { expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { witness } from "../../support/config-builder.ts"
import { changeableWorld, cluster } from "../../support/configurations.ts"

const places = [3, 4, 5, 8].flatMap((size) => Array.from({ length: size }, (_, index) => [index + 1, size]))

test.each(places)("[R13] node %i of %i was shut down, and then drops out", (id = 0, size = 0) => {
  const world = changeableWorld(cluster(size, 1, { profile: "relaxed", witness }), id)
  world.start()
  world.run(15_000)
  world.log.length = 0
  world.event(nodeId(id), { kind: "stop-requested" })
  world.run(10_000)
  world.start(id)
  world.run(15_000)
  world.kill(id)
  world.run(10_000)
  const details = world.log.filter(({ event }) => event === "node-down").map(({ fields }) => fields.detail)
  expect(details).toEqual(["was shut down", "dropped out without a clean shutdown"])
  expect(world.violations).toEqual([])
})
