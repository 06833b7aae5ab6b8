/** What pages and resolutions say, from the event to the text. */
import { expect, test } from "vitest"
import { catalogue } from "../../../../protocol/events/catalogue.ts"
import { wallTime } from "../../../../protocol/units.ts"
import { courseOf } from "../../../../worker/portable/alerts/course.ts"
import { noEvidence } from "../../../../worker/portable/alerts/evidence.ts"
import { resolvedBy } from "../../../../worker/portable/alerts/incidents.ts"
import { remedyOf, sentenceOf } from "../../../../worker/portable/alerts/sentences.ts"
import { detailOf, headline } from "../../../../worker/portable/alerts/text.ts"
import { Router, signal } from "./alert-builder.ts"
import { incident, notification } from "./notification-builder.ts"

const down = () => signal("node-down", "a1", { detail: "dropped out" })
const up = () => signal("node-up", "a1")

function texts({ sent }: Router): readonly string[] {
  return sent.map((page) => `${headline(page)}\n${detailOf(page, 50)}`.trim())
}

test("a resolution has the length of its own outage, and neither detail nor advice", () => {
  const router = new Router()
  for (const seconds of [64, 20]) {
    router.take(down()).wait(seconds)
    router.take(up()).wait(600)
  }
  expect(texts(router)).toEqual([
    `[FIRING] critical grid: node a1 is down\ndropped out\nWhat to do: ${catalogue["node-down"].advice}`,
    "[RESOLVED] critical grid: node a1 is back after 64 s",
    expect.stringContaining("is down (2 times)"),
    "[RESOLVED] critical grid: node a1 is back after 20 s",
  ])
})

test("a condition that came and went is not presented as one long outage", () => {
  const router = new Router()
  for (const next of [down, up, down]) router.take(next()).wait(15)
  router.take(up()).wait(600)
  expect(texts(router).at(-1)).toContain("is back after 45 s of recurring trouble")
})

test("the duration includes the time before the incident opened", () => {
  const router = new Router()
  const { event, cluster } = signal("site-silent", "north")
  router.take({ cluster, event: { ...event, beganAt: wallTime(router.now - 90_000) } }).wait(20)
  router.take(signal("site-back", "north")).wait(60)
  expect(texts(router).at(-1)).toContain("site north reaches the witness again after 110 s")
})

test("a timer, a removal and an operator repair nothing", () => {
  const timed = new Router().take(signal("service-unable", "web"))
  timed.wait(1_000)
  expect(texts(timed).at(-1)).toContain("closed because it was not reported again: service web cannot run")

  const router = new Router().take(down())
  router.wait(20)
  const course = courseOf(resolvedBy(router.incident("node-down"), "anna", router.now))
  expect(sentenceOf(incident({ phase: "resolved", ...course }))).toMatch(/^closed by an operator/)
  router.circumstances = { ...router.circumstances, evidence: { ...noEvidence, standing: () => "removed" } }
  router.wait(1)
  expect(texts(router).at(-1)).toContain("closed after a removal from the configuration: node a1 is down")
})

test("a page about something that is over says so, and does not ask to power a node off", () => {
  const lead = incident({ kind: "fence-needed", subject: "node a1", title: "node a1 must be fenced" })
  expect(remedyOf(lead)).toContain("`quorumbeat fence confirm a1 --yes`")
  expect(remedyOf({ ...lead, subject: "node a1; reboot" })).toContain("confirm NODE --yes")
  const page = notification({ incidents: [{ ...lead, isClearing: true }] })
  expect(headline(page)).toContain("already over: node a1 had to be fenced")
  expect(detailOf(page, 0)).not.toContain("power")
})

test("a resolution keeps the impact, also for a kind of a newer agent", () => {
  const lead = incident({ kind: "new", phase: "resolved", impact: "web runs on a2.", remedy: "Hurry." })
  const page = notification({ action: "resolve", incidents: [lead] })
  expect(headline(page)).toContain("ended: site south was silent")
  expect(detailOf(page, 0)).toBe("Services: web runs on a2.")
})

test("[A26] a blackout is paged as already over, and resolved after two minutes", () => {
  const router = new Router().take(signal("site-restarted", "north"))
  router.wait(120)
  expect(router.sent.map(headline)).toEqual([
    "[FIRING] critical grid: already over: site north was down completely and has restarted",
    "[RESOLVED] critical grid: site north came back after its blackout",
  ])
})
