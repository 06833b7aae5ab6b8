/** The report of an incident: its impact, what is related to it, who was notified, and escaping of text. */
import { expect, it } from "vitest"
import { mergeHistories } from "../../../../node-agent/cli/history/merge.ts"
import { layoutOf } from "../../../../node-agent/cli/history/past.ts"
import { type ReportedIncident, reportText } from "../../../../node-agent/cli/report/markdown.ts"
import { relatedTo } from "../../../../node-agent/cli/report/related.ts"
import type { HistoryEntry } from "../../../../node-agent/control/history/history.ts"
import { config, event, failover, pastOf, sourcesOf } from "../history/stories.ts"

const since = 100_312
const incident: ReportedIncident = {
  ...{ id: "3f2a", kind: "node-down", subject: "a1", state: "resolved", severity: "critical" },
  ...{ title: "node <b>a1</b> is down", detail: "", since_ms: since, resolved_at_ms: since + 60_000 },
  now: [{ text: "it is resolved" }],
  history: [
    { at_ms: since, text: "opened" },
    { at_ms: since, receiver: "pager", text: "sent: trigger" },
    { at_ms: since, receiver: "chat", text: "silenced by Ada" },
  ],
  deliveries: [
    {
      receiver: "pager",
      action: "trigger",
      state: "delivered",
      attempts: 1,
      reason: "",
      posted_at_ms: since + 1_000,
    },
  ],
}

function chaptersOf(
  about: ReportedIncident,
  a2: readonly HistoryEntry[],
): Readonly<Record<string, readonly string[]>> {
  const known = { past: pastOf({ a2 }), layout: layoutOf(config), lines: mergeHistories(sourcesOf({ a2 })) }
  const text = reportText({
    cluster: "pumps",
    incident: about,
    gaps: ["a1 is down"],
    ...relatedTo(about, known),
  })
  const chapters = text.split(/^#+ /m).slice(1)
  return Object.fromEntries(
    chapters
      .map((chapter) => chapter.split("\n").filter((line) => line !== ""))
      .map(([title, ...lines]) => [title, lines]),
  )
}

it("starts with how long each service was away and why, and leaves out what is unrelated", () => {
  const unrelated = event(98_000, "3-1-1", "machine-fault", "a3")
  const chapters = chaptersOf(incident, [
    unrelated,
    event(since, "2-1-1", "node-down", "a1"),
    ...failover(1_100),
  ])
  expect(Object.keys(chapters).slice(0, 2)).toEqual(["node \\<b\\>a1\\</b\\> is down", "Impact"])
  expect(chapters).toMatchObject({
    Impact: [
      "- web was away for 640 ms and moved from a1 to a2. It began at 1970-01-01 00:01:40 UTC: a1 was lost.",
    ],
    Timeline: [
      "- 1970-01-01 00:01:40 UTC: node a1 is down (a2)",
      "- 1970-01-01 00:01:40 UTC: the members of site north are a2 a3 (ring 2.2.1) (a2)",
      "- 1970-01-01 00:01:40 UTC: service web is stopped (a2)",
      "- 1970-01-01 00:01:40 UTC: service web runs on a2 (epoch e-a2) (a2)",
    ],
    "Alerts sent": ["- 1970-01-01 00:01:41 UTC: trigger to pager: delivered after 1 attempt"],
    "Why others were not sent": ["- 1970-01-01 00:01:40 UTC: chat: silenced by Ada"],
    "Missing data": ["- a1 is down"],
  })
})

it("does not blame an incident for the failover that another node caused", () => {
  expect(chaptersOf({ ...incident, subject: "a3" }, failover(1_100)).Impact).toEqual([
    "- No service was interrupted by this incident.",
  ])
})

it("does not call a service uninterrupted if nothing is known of it", () => {
  expect(chaptersOf(incident, []).Impact).toEqual(["- The state of web at that time is not known."])
})

it("begins with a split brain, and leaves out what began after its end", () => {
  const split = { ...incident, kind: "dual-active", subject: "service web", since_ms: 60_000 }
  const found = event(60_000, "2-1-1", "dual-active", "web", "on a1 and a2")
  const ended = (at: number) => event(at, "2-1-2", "dual-active-ended", "web")
  const line =
    "- Split brain, found at 1970-01-01 00:01:00 UTC: web was active on two nodes (on a1 and a2). Check its data."
  expect(chaptersOf(split, [found, ended(60_100), ...failover(1_100)]).Impact).toEqual([line])
  expect(chaptersOf(split, [found, ended(100_000), ...failover(1_100)]).Impact).toEqual([
    line,
    expect.stringContaining("web was away for 640 ms"),
  ])
})
