import { expect, onTestFinished, test } from "vitest"
import type { ControlEvent } from "../../../../node-agent/control/messages.ts"
import { Monitors } from "../../../../node-agent/control/services/monitors.ts"
import type { Finding, Resource } from "../../../../node-agent/resources/resource.ts"
import { serviceName } from "../../../../protocol/units.ts"
import { eventually } from "../fixtures.ts"

test("an exit is checked at once, even during a check, and only the check finds a failure", async () => {
  const checks: ((finding: Finding) => void)[] = []
  const events: ControlEvent[] = []
  let exited = (): void => undefined
  const resource = {
    config: { name: "data", monitorInterval: 3_600_000 },
    monitor: () => new Promise<Finding>((resolve) => checks.push(resolve)),
    watchExit: (listener: () => void) => {
      exited = listener
    },
  }
  const monitors = new Monitors({
    service: serviceName("db"),
    resources: [resource as unknown as Resource],
    expected: () => "running",
    epoch: () => "0.0.1.1",
    obstacleOf: async () => undefined,
    emit: (event) => events.push(event),
    printed: () => undefined,
    stoppedIntervalMin: undefined,
  })
  monitors.begin()
  onTestFinished(() => monitors.end())
  exited()
  await eventually(() => checks.length === 1)
  exited()
  checks[0]?.({ kind: "running" })
  await eventually(() => checks.length === 2)
  expect(events).toEqual([])
  checks[1]?.({ kind: "stopped" })
  await eventually(() => events.length > 0)
  expect(events).toMatchObject([{ kind: "service-died", resource: "data" }])
})
