import { describe, expect, it } from "vitest"
import { type ConditionState, noEvidence } from "../../../../worker/portable/alerts/evidence.ts"
import { circumstances, Router, receiverToml, signal } from "./alert-builder.ts"

const at = (kind: string, subject: string) => signal(kind, subject, { site: "north", node: "a1" })
const sentOf = (router: Router, kind: string) =>
  router.sent.filter(({ action, incidents }) => action === "trigger" && incidents[0].kind === kind).length
const ruled = (source: string) =>
  new Router(
    circumstances(
      `[[inhibit]]\nsource = ['kind="${source}"']\ntarget = ['kind=~"service-.*"']\nequal = ["site"]\n${receiverToml("pager")}`,
    ),
  )

describe.each([
  ["site-silent", "site-back", "north", "service-down"],
  ["node-down", "node-up", "a1", "link-down"],
  ["voice-lost", "voice-gained", "north", "service-down"],
])("[A10] a flapping %s that has ended", (cause, end, subject, symptom) => {
  function flapping(): Router {
    const router = ruled("voice-lost")
    for (const kind of [cause, end, cause, end, cause]) router.take(at(kind, subject)).wait(20)
    return router
  }

  it(`does not inhibit a new ${symptom}`, () => {
    const router = flapping().take(at(end, subject))
    router.take(at(symptom, "x")).wait(20)
    expect(router.incident(cause).phase).toBe("clearing")
    expect(sentOf(router, symptom)).toBe(1)
  })

  it("releases what it held back, after `group_wait`", () => {
    const router = flapping().take(at(symptom, "x"))
    router.wait(60)
    router.take(at(end, subject)).wait(5)
    expect(sentOf(router, symptom)).toBe(0)
    router.wait(10)
    expect(sentOf(router, symptom)).toBe(1)
  })
})

it("[A10] a one-off event inhibits only one-off events of the same minute", () => {
  const router = ruled("mandate-moved")
  router.take(at("mandate-moved", "main"), at("service-unable", "web"), at("service-down", "db")).wait(120)
  expect([sentOf(router, "service-down"), sentOf(router, "service-unable")]).toEqual([1, 0])
  router.take(at("service-unable", "web")).wait(20)
  expect(sentOf(router, "service-unable")).toBe(1)
})

it("[A10] an inhibited one-off event is sent if it happens again after the end of its cause", () => {
  const router = new Router()
  router.take(at("site-silent", "north"), at("service-unable", "web")).wait(60)
  router.take(at("site-back", "north")).wait(60)
  expect(sentOf(router, "service-unable")).toBe(0)
  router.take(at("service-unable", "web")).wait(20)
  expect(sentOf(router, "service-unable")).toBe(1)
})

it("[A6] a silence that returns before it was resolved is counted", () => {
  let standing: ConditionState = "lasts"
  const router = new Router({ ...circumstances(), evidence: { ...noEvidence, standing: () => standing } })
  for (let cut = 0; cut < 3; cut += 1) {
    standing = "lasts"
    router.take(at("site-silent", "north")).wait(20)
    standing = "ended"
    router.take(at("site-back", "north")).wait(5)
  }
  expect(router.incident("site-silent").count).toBe(3)
})
