import { expect, test } from "vitest"
import { warningsIn } from "../../../../node-agent/cli/status/events.ts"
import type { NodeStatus } from "../../../../node-agent/status/report/status.ts"

test("services that lost their lease share one warning, which leaves out removed ones", () => {
  const names = ["a", "b", "c", "d", "e", "f", "g"]
  const events = [...names, "removed"].map((subject) => ({
    ...{ kind: "service-lapsed", severity: "critical", detail: "", at_ms: 0 },
    subject,
  }))
  const status = { node: { name: "n1" }, services: names.map((name) => ({ name })), events }
  expect(warningsIn(status as unknown as NodeStatus, 1_000).map(({ text }) => text)).toEqual([
    expect.stringMatching(/UTC {2}service g lost its lease; also f, e, d, c and 2 more$/),
  ])
})
