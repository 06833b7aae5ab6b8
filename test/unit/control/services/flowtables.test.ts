/** SPEC GB3. The kernel's list is mocked, because many test machines have a kernel without flowtables. */

import { expect, onTestFinished, test, vi } from "vitest"
import { monotonicNow } from "../../../../node-agent/host/kernel/clock.ts"
import { NetlinkSocket, netlinkMessage, textAttribute } from "../../../../node-agent/host/kernel/netlink.ts"
import { after, millis } from "../../../../protocol/units.ts"
import { accepted, oneSite, parse, service } from "../../../support/config-builder.ts"
import { serviceOf } from "../fixtures.ts"

test("[GB3] a flowtable ends a running service, is foreseen, and prevents a start until it is gone", async () => {
  const flowtables: string[] = []
  const messageOf = (name: string) => netlinkMessage(0x0a16, 0, [new Uint8Array(4), textAttribute(2, name)])
  const ask = vi.spyOn(NetlinkSocket.prototype, "ask").mockImplementation(() => flowtables.map(messageOf))
  onTestFinished(() => ask.mockRestore())
  const resource = [{ kind: "port", name: "http", port: 8080 }]
  const { services } = accepted(parse({ ...oneSite(), service: [service("web", { resource })] }))
  const { runner, events, outcome } = serviceOf(() => services[0]?.resources ?? [], {
    proof: { kind: "gate" },
  })
  const start = (operation: number) => {
    runner.start(operation, String(operation), after(monotonicNow(), millis(60_000)))
    return outcome(operation)
  }
  const obstacle = { cause: "flowtable", detail: "the flowtable fast bypasses the gate" }
  expect(await start(1)).toMatchObject({ kind: "service-started" })
  flowtables.push("fast")
  await expect
    .poll(() => events.at(-1), { timeout: 10_000 })
    .toMatchObject({ kind: "service-died", obstacle })
  expect(runner.impairments).toEqual([obstacle])
  runner.stop(2)
  expect(await start(3)).toMatchObject({ kind: "service-start-failed", obstacle })
  expect(runner.expected).toEqual(obstacle)
  flowtables.pop()
  expect(await start(4)).toMatchObject({ kind: "service-started" })
})
