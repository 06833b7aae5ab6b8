/**
 * [A18] Services that resolve silent alerts get reminders of open ones. In virtual time, with an object that
 * sleeps between.
 */
import { evictDurableObject } from "cloudflare:test"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { wallTime } from "../../protocol/units.ts"
import { VirtualTime } from "./virtual-time.ts"
import { TestCluster } from "./witness-client.ts"

beforeEach(() => VirtualTime.begin(Date.UTC(2040, 0, 1)))
afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

const stepMs = 1_000
const minute = 60_000

it("[A18] an alert stays open at Alertmanager as long as its incident, but only minutes without the witness", {
  timeout: 60_000,
}, async () => {
  const sent: { readonly at: number; readonly endsAt: number }[] = []
  vi.spyOn(globalThis, "fetch").mockImplementation(async (_url, init) => {
    const [alert] = JSON.parse(String(init?.body)) as readonly { readonly endsAt: string }[]
    sent.push({ at: Date.now(), endsAt: Date.parse(alert?.endsAt ?? "") })
    return new Response()
  })
  const isFiring = (): boolean => (sent.at(-1)?.endsAt ?? 0) > Date.now()
  const cluster = await TestCluster.create({ dead_man_ms: 3_600_000 })
  const receiver = '[[receiver]]\nname = "am"\nkind = "alertmanager"\nurl = "https://am.example.com"\n'
  await cluster.rules(`group_wait = "0s"\n[kind.service-failed]\nclear = "0s"\n${receiver}`)
  const time = new VirtualTime(cluster)
  const report = (kind: string): Promise<unknown> => {
    const event = {
      id: kind,
      kind,
      subject: "pump",
      severity: "critical",
      at: wallTime(0),
      detail: "",
    } as const
    return cluster.node(1).post([], { events: [event] })
  }

  await report("service-failed")
  for (let past = 0; past < 12; past += 1) {
    await time.run(minute, stepMs)
    expect(isFiring(), `after ${past + 1} minutes`).toBe(true)
    if (past === 5) await evictDurableObject(cluster.stub)
  }
  // The first notification, and one reminder per minute.
  expect(sent.length).toBeGreaterThanOrEqual(12)
  expect(sent.length).toBeLessThanOrEqual(13)
  for (const { at, endsAt } of sent) expect(endsAt - at).toBe(4 * minute)

  await report("service-started")
  await time.run(10_000, stepMs)
  expect(isFiring(), "it ends with its incident").toBe(false)
  const previous = sent.length
  await time.run(5 * minute, stepMs)
  expect(sent, "no reminders after the end").toHaveLength(previous)
})
