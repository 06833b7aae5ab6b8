import { expect, it } from "vitest"
import { idlePager, type Pager } from "../../../node-agent/paging/pager.ts"
import { shareQueue } from "../../../node-agent/paging/shared/own-queue.ts"
import { merged, noEnd, type SharedPage } from "../../../node-agent/paging/shared/pages.ts"
import { standIn } from "../../../node-agent/paging/shared/stand-in.ts"
import { wallTime } from "../../../protocol/units.ts"
import {
  compareWithPages,
  keyOfCut,
  symptomDigest,
} from "../../../worker/portable/alerts/outbox/other-senders.ts"
import { post } from "../../../worker/portable/alerts/outbox/outbox.ts"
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

it.each([false, true])(
  "[A32] a refused node does not use the key of `site-silent` (refused: %s)",
  (isMachineRefused) => {
    const now = wallTime(60)
    const lost = { ...down, kind: "witness-unreachable", site: "main", node: "a1" }
    const { outbox } = post(idlePager.outbox, { ...sample, incidents: [lost] }, now)
    const membership = {
      self: "a1",
      members: ["a1"],
      destinations: new Map([["ops", "ops"]]),
      isMachineRefused,
      now,
    }
    const { pages } = shareQueue({ ...idlePager, outbox }, membership)
    expect(pages.map(({ key }) => key === keyOfCut("shop", "main"))).toEqual([!isMachineRefused])
  },
)

it("[A31] a stale copy does not reopen a page, but a delivery after its resolution does", () => {
  const resolved = { ...open, stage: "resolved", until_ms: 100 } as const
  const late = { ...open, delivered_ms: 200 }
  expect(merged([resolved], [open])).toEqual([resolved])
  expect(merged([resolved], [late]).map(({ stage }) => stage)).toEqual(["open", "resolved"])
  expect(merged([late], [resolved])).toEqual(merged([resolved], [late]))
})

/** Both senders have restarted with the same news queued. Returns who delivers it, if sharing takes a second. */
function deliveriesAfterRestart(blocked: readonly string[], blockedUntil = Infinity): readonly string[] {
  const members = ["a1", "a2", "a3"]
  const notification = { ...sample, incidents: [down] } as const
  let pages: readonly SharedPage[] = ["a1", "a2"].map((sender) => {
    return { ...open, id: sender, key: sender, sender, stage: "queued", notification }
  })
  const restarted: Pager = { ...idlePager, mode: "paging", startedAt: wallTime(1_000) }
  const pagers = new Map(members.map((name) => [name, restarted]))
  const deliveries: string[] = []
  for (let now = 1_000; now < 90_000; now += 1_000) {
    const shared = pages
    for (const [self, before] of pagers) {
      const membership = { self, members, destinations: new Map([["ops", "ops"]]), now: wallTime(now) }
      const pager = shareQueue(standIn({ ...before, pages: shared }, membership, undefined), membership)
      const sent = blocked.includes(self) && now < blockedUntil ? [] : [...pager.outbox.pending.values()]
      const opened = shared.filter(({ id }) => sent.some((queued) => queued.notification.page?.id === id))
      deliveries.push(...opened.map(() => self))
      pages = merged(pages, [...pager.pages, ...opened.map((page) => ({ ...page, stage: "open" as const }))])
      pagers.set(self, sent.length > 0 ? { ...pager, outbox: idlePager.outbox } : pager)
    }
  }
  return deliveries
}

it.each([
  [[], "a1"],
  [["a1"], "a2"],
  [["a1", "a2"], "a3"],
])(
  "[A31] news that two nodes had queued is sent once, if %j cannot reach the receiver",
  (blocked, sender) => {
    expect(deliveriesAfterRestart(blocked)).toEqual([sender])
  },
)

it("[A31] two queued pages whose notifications have the same id do not displace each other", () => {
  expect(deliveriesAfterRestart(["a1", "a2", "a3"], 80_000)).not.toEqual([])
})
