/** The report of an incident: what led to it, who was notified, and escaping of text. */
import { expect, it } from "vitest"
import { reportText } from "../../../../node-agent/cli/report/markdown.ts"
import { wallTime } from "../../../../protocol/units.ts"

const since = Date.UTC(2026, 11, 1, 3, 12)
const incident = {
  ...{
    id: "3f2a",
    state: "resolved",
    severity: "critical",
    title: "service <b>pump</b> is down",
    detail: "",
  },
  ...{
    since_ms: since,
    resolved_at_ms: since + 60_000,
    acknowledged_by: "Ada",
    acknowledged_at_ms: since + 9_000,
  },
  now: [{ text: "it is resolved" }],
  history: [{ at_ms: since, receiver: "chat", text: "not sent: silenced" }],
  deliveries: [
    {
      ...{ receiver: "pager", action: "trigger", state: "delivered", attempts: 1, reason: "" },
      posted_at_ms: since + 1_000,
    },
  ],
}
const line = (seconds: number, text: string, severity: "info" | "critical") => ({
  ...{ at_ms: wallTime(since + seconds * 1_000), text, severity, subject: "a2", by: ["a1", "a3"] },
})

it("has causes, timeline, and alerts with their reasons", () => {
  const text = reportText({
    ...{ cluster: "pumps", incident, gaps: ["a2: did not answer"] },
    timeline: [
      line(-120, "node a9 is down", "critical"),
      line(-2, "node a2 is down", "critical"),
      line(-1, "the members are a1 a3", "info"),
      line(30, "service pump runs on a3", "info"),
    ],
  })
  const chapter = (title: string): readonly string[] =>
    (text.split(`## ${title}\n\n`)[1]?.split("\n\n")[0] ?? "").trim().split("\n")
  expect(text).toMatch(/^# service \\<b\\>pump\\<\/b\\> is down\n/)
  expect(chapter("Causes")).toEqual(["- 2026-12-01 03:11:58 UTC: node a2 is down"])
  expect(chapter("Timeline")).toHaveLength(4)
  expect(chapter("Alerts sent")).toEqual([
    "- 2026-12-01 03:12:01 UTC: trigger to pager: delivered after 1 attempts",
  ])
  expect(chapter("Why others were not sent")[0]).toBe("- 2026-12-01 03:12:00 UTC: chat: not sent: silenced")
  expect(chapter("Missing data")).toEqual(["- a2: did not answer"])
})
