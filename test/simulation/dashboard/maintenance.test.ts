/** What waits for the end of maintenance is shown before an operator ends it. */
import { expect, test } from "vitest"
import { formatSummary } from "../../../node-agent/cli/status/summary.ts"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import { serviceName } from "../../../protocol/units.ts"
import { serviceActions, siteMaintenance } from "../../../worker/portable/dashboard/diagram/actions.ts"
import { played } from "./scenes.ts"

function after(...kinds: readonly ("service-stop" | "service-start")[]) {
  const { answer, config } = played("maintenance", undefined, (world) => {
    for (const kind of kinds) {
      world.command(1, { kind, service: serviceName("web") })
      world.run(1_000)
    }
  })
  const model = overviewOf(answer, config, 0)
  return {
    details: formatSummary(answer, config, 0),
    waiting: model.services.filter(({ remarks }) => remarks.includes("stops when maintenance ends")),
    model,
    end: siteMaintenance(true, model),
  }
}

test("a deferred stop is shown, can be taken back, and makes the question red", () => {
  const { details, waiting, model, end } = after("service-stop")
  expect(details).toMatch(/web .*running.*stops when maintenance ends/)
  expect(waiting).toMatchObject([{ name: "web", state: "running" }])
  expect(waiting.map((row) => serviceActions(row, model).first?.label)).toEqual(["Start"])
  expect(end).toMatchObject({ isDangerous: true, confirm: expect.stringContaining("web stops") })
})

test("ending maintenance asks also if nothing will stop", () => {
  const { details, waiting, end } = after("service-stop", "service-start")
  expect(details).not.toContain("stops when maintenance ends")
  expect(waiting).toEqual([])
  expect(end).toMatchObject({ isDangerous: false, confirm: expect.stringContaining("End maintenance?") })
})
