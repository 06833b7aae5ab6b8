import { expect, it } from "vitest"
import { merged, noEnd, type SharedPage } from "../../../node-agent/paging/shared/pages.ts"
import { wallTime } from "../../../protocol/units.ts"
import { compareWithPages, symptomDigest } from "../../../worker/portable/alerts/outbox/other-senders.ts"
import { testNotifications } from "../../../worker/portable/alerts/receivers/test-notifications.ts"

const [sample] = testNotifications("shop", "ops", wallTime(0))
const down = {
  ...sample.incidents[0],
  kind: "node-down",
  subject: "node a3",
  severity: "critical",
  eventAt: wallTime(50),
} as const
const open: SharedPage = {
  id: "page",
  stage: "open",
  destination: "ops",
  key: sample.dedupKey,
  symptoms: [symptomDigest(sample, down.kind, down.subject)],
  critical: true,
  queued_ms: 60,
  delivered_ms: 61,
  until_ms: noEnd,
  sender: "a1",
}

it.each([
  ["open", {}, "told"],
  ["not delivered yet", { stage: "queued" }, "news"],
  ["about to be resolved", { stage: "ended" }, "news"],
  ["only a warning", { critical: false }, "news"],
  ["about an earlier time", { until_ms: 40 }, "news"],
] as const)("[A31] a lasting incident and a page that is %s", (_, changes, kind) => {
  expect(compareWithPages({ ...sample, incidents: [down] }, [{ ...open, ...changes }]).kind).toBe(kind)
})

it("[A31] news that is grouped with a paged incident is sent alone, under another key", () => {
  const news = { ...down, subject: "node a1" }
  expect(compareWithPages({ ...sample, incidents: [down, news] }, [open])).toEqual({
    kind: "news",
    incidents: [news],
    key: expect.not.stringContaining(open.key),
  })
})

it("[A31] a stale copy does not reopen a page, but a delivery after its resolution does", () => {
  const resolved = { ...open, stage: "resolved", until_ms: 100 } as const
  const late = { ...open, delivered_ms: 200 }
  expect(merged([resolved], [open])).toEqual([resolved])
  expect(merged([resolved], [late]).map(({ stage }) => stage)).toEqual(["open", "resolved"])
  expect(merged([late], [resolved])).toEqual(merged([resolved], [late]))
})
