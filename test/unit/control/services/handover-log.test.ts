import { expect, test } from "vitest"
import { HandoverLog } from "../../../../node-agent/control/services/replica/handover-log.ts"
import { adjustedInstant } from "../../../../protocol/units.ts"

test("[RS30.1] a reason that holds up a handover for a second is logged once", () => {
  const logged: string[] = []
  const log = new HandoverLog((text) => logged.push(text))
  const stopping = { reason_code: "stopping", reason: "stopping on a1" } as const
  const positions = { reason_code: "awaiting-positions", reason: "waiting for positions" } as const
  const stopped = { reason_code: "stopped-by-operator", reason: "stopped by an operator" } as const
  const statuses = [stopping, stopping, positions, positions, positions, positions, stopped, stopped, stopped]
  for (const [index, service] of statuses.entries()) log.see(service, adjustedInstant(index * 600))
  expect(logged).toEqual(["the service is held up: waiting for positions"])
})
