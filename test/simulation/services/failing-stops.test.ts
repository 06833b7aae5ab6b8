/** Commands that would stop a service while one of its minor resources fails to stop (SPEC MR7). */
import { expect, test } from "vitest"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { evacuationObstacle, moveTargets } from "../../../node-agent/status/preview/moves.ts"
import { modelOfStatus } from "../../../node-agent/status/preview/site-model.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const disk = serviceName("disk")
const web = serviceName("web")

function stuckOnFirstNode(): World {
  const services = [
    service(disk, selfLease),
    service(web, { ...selfLease, only_with: [disk], after: [disk] }),
  ]
  const world = new World(configOf("2x2", { service: services }), { seed: 4 })
  world.start()
  world.runUntil(() => world.active(web).length === 1, 60_000)
  const expected = {
    cause: "resource-stuck",
    detail: "stop of stats",
    isUncertain: true,
    isImpairment: true,
  } as const
  world.event(nodeId(1), { kind: "service-prechecked", service: web, expected })
  world.run(3_000)
  return world
}

test.each<[OperatorCommand, RegExp, number[]]>([
  [{ kind: "node-standby", node: nodeId(1) }, /refused.*web fails to stop on n1/, [1]],
  [{ kind: "service-move", service: disk, to: nodeId(2) }, /refused.*web fails to stop on n1/, [1]],
  [{ kind: "service-move", service: web, to: nodeId(3) }, /refused.*web fails to stop on n1/, [1]],
  [{ kind: "service-stop", service: web }, /done.*web fails to stop on n1/, []],
  [{ kind: "service-stop", service: disk }, /done.*web fails to stop on n1/, []],
  [{ kind: "node-standby", node: nodeId(2) }, /"node-standby is ordered"/, [1]],
])("[MR7] %j is answered with %s", (command, answer, owners) => {
  const world = stuckOnFirstNode()
  const request = world.command(2, command)
  world.run(4_000)
  expect(JSON.stringify(world.answers.find((each) => each.request === request))).toMatch(answer)
  expect(world.active(web)).toEqual(owners)
})

test("[MR7] a preview offers neither a move nor an evacuation", () => {
  const world = stuckOnFirstNode()
  const model = modelOfStatus(world.config, statusAt(world, 2))
  expect(moveTargets(model, web)).toEqual([])
  expect(evacuationObstacle(model, world.core(1).self)).toContain("fails to stop")
})
