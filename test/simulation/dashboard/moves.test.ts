/** The moves that the overview offers and predicts. */
import { expect, test } from "vitest"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { nodeActions } from "../../../worker/portable/dashboard/diagram/actions.ts"
import { played, type SceneName, seen } from "./scenes.ts"

function shown(name: SceneName) {
  const { answer, config } = seen(name)
  return overviewOf(answer, config, 0)
}

test("a node without quorum offers no move", () => {
  const { answer, config } = played("three nodes", undefined, (world) => {
    world.command(1, { kind: "service-move", service: serviceName("web"), to: nodeId(2) })
    world.run(3_000)
    world.powerOff(2, 3)
  })
  expect(overviewOf(answer, config, 0).services.map(({ controls }) => controls?.targets)).toEqual([[], []])
})

test("standby does not warn of a stop only because there would be no automatic failover", () => {
  const { answer, config } = played("blocked", (world) => {
    world.powerOff = () => undefined
  })
  for (const model of [overviewOf(answer, config, 0), shown("maintenance")]) {
    const owner = model.services.find(({ name }) => name === "api")?.owner
    const actions = model.nodes.flatMap((node) => (node.name === owner ? nodeActions(node, model) : []))
    expect(actions).toMatchObject([{ isDangerous: false, confirm: expect.stringContaining("api moves") }])
  }
})
