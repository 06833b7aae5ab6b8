/**
 * Four hours of a healthy cluster of 2 + 2 nodes in the real runtime, as the object's own meter counts them: how many such
 * clusters fit one free account, and what a month of the paid plan costs. The wall clock is simulated. Nothing happens
 * less often than once an hour, so a day costs six times as much.
 *
 * The platform lets an object sleep after ten seconds without a request, so it is evicted before each post. How
 * often agents post is shown by `test/simulation/quorum/quiet-witness.test.ts`, and a day in a split by
 * `test/unit/worker/cluster/meter.test.ts`.
 */
import { evictDurableObject, runInDurableObject } from "cloudflare:test"
import { afterEach, describe, expect, it, vi } from "vitest"
import { cronUse, freePlan, monthlyDollars, withStarts } from "../../../protocol/proof-sheet/workers-plan.ts"
import { millis, siteId } from "../../../protocol/units.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import worker from "../../../worker/index.ts"
import { mandate } from "../../unit/worker/arbiter/builder.ts"
import { readRecord, restoreRecord } from "../stored.ts"
import { environment, TestCluster } from "../witness-client.ts"

const start = Date.UTC(2040, 0, 1)
const minute = 60_000
const watched = 4 * 60 * minute
const day = 86_400_000

afterEach(() => {
  vi.useRealTimers()
})

/** The report of a site that has quorum and hears the other one. */
const well = (other: string): Partial<Summary> => ({
  state: { voice: "held", tickets: [], nodes: [], services: [], hears: [siteId(other)] },
})

interface Visit {
  readonly every: number
  readonly act: () => Promise<unknown>
}

async function simulate(visits: readonly Visit[]): Promise<void> {
  const next = visits.map(({ every }, index) => start + every + index)
  for (;;) {
    const at = Math.min(...next)
    if (at >= start + watched) return
    const index = next.indexOf(at)
    vi.setSystemTime(at)
    await visits[index]?.act()
    next[index] = at + (visits[index]?.every ?? watched)
  }
}

describe("a healthy cluster", () => {
  it("[W16] [A5] costs a free account a twentieth of its day, and less than ten cents a month", async () => {
    vi.useFakeTimers({ toFake: ["Date"], now: start })
    const cluster = await TestCluster.create()
    await cluster.node(1).post([mandate("a", 1, { ttl: millis(1) })], well("b"))
    const { quiet = millis(0) } = await cluster.node(11).post([], well("a"))
    const first = (await cluster.describe()).quota
    let posts = 0
    const post = (id: number): Promise<unknown> => {
      posts += 1
      return evictDurableObject(cluster.stub).then(() => cluster.node(id).post([], well(id > 10 ? "a" : "b")))
    }
    const alarm = (): Promise<number | null> =>
      runInDurableObject(cluster.stub, (_instance, { storage }) => storage.getAlarm())
    await simulate([
      { every: quiet, act: () => post(1) },
      { every: 10 * quiet, act: () => post(11) },
      // Members that do not coordinate make sure once an hour that their documents are taken (W17).
      { every: 60 * minute, act: () => post(2) },
      { every: 60 * minute, act: () => post(12) },
      {
        every: minute,
        act: () => worker.scheduled({ cron: "* * * * *" } as ScheduledController, environment),
      },
      { every: 15 * minute, act: async () => expect(await alarm()).toBeGreaterThan(Date.now()) },
    ])
    const { quota, events } = await cluster.describe()
    const days = watched / day
    const use = withStarts({
      posts: (quota.posts - first.posts) / days,
      calls: (quota.calls - first.calls) / days,
      rowsWritten: (quota.rows_written - first.rows_written) / days,
      rowsRead: (quota.rows_read - first.rows_read) / days,
    })
    const clusters = Math.floor(
      Math.min(
        (freePlan.requests - cronUse.workerRequests) / use.posts,
        (freePlan.requests - cronUse.objectRequests) / (use.posts + use.calls),
        (freePlan.rowsWritten - cronUse.rowsWritten) / use.rowsWritten,
        (freePlan.rowsRead - cronUse.rowsRead) / use.rowsRead,
      ),
    )
    const dollars = monthlyDollars(use)
    console.log(
      `a healthy 2 + 2 cluster, a day: ${JSON.stringify(use)}; ${clusters} would use up a free account; $${dollars.toFixed(3)} a month`,
    )
    expect((use.posts * days) / posts, "the meter knows of posts that nothing stored").toBeCloseTo(1, 1)
    expect(clusters).toBeGreaterThanOrEqual(20)
    expect(dollars).toBeLessThan(0.1)
    expect(events.filter(({ kind }) => kind !== "mandate-granted")).toEqual([])
  })

  it("[W16] a heartbeat stores nothing", async () => {
    vi.useFakeTimers({ toFake: ["Date"], now: start })
    const cluster = await TestCluster.create()
    await cluster.node(1).post([], well("b"))
    await cluster.node(11).post([], well("a"))
    const before = await readRecord(cluster)
    for (let post = 0; post < 10; post += 1) {
      vi.setSystemTime(Date.now() + 30_000)
      await evictDurableObject(cluster.stub)
      await cluster.node(1).post([], well("b"))
    }
    expect(await readRecord(cluster)).toEqual(before)
  })
})

describe("near the quota", () => {
  it("[A5] the interval grows to at most a third of the shortest TTL, and one alert is raised", async () => {
    vi.useFakeTimers({ toFake: ["Date"], now: start + 3_600_000 })
    const cluster = await TestCluster.create()
    await cluster.node(1).post()
    await useUp(cluster, 20_000)
    expect((await cluster.node(1).post()).interval).toBe(2_000)
    // Two sites have 23 hours left for 33,000 posts, and the TTL allows 3,333 ms.
    await useUp(cluster, 60_000)
    expect((await cluster.node(1).post()).interval).toBe(3_333)
    await useUp(cluster, 95_000)
    const reply = await cluster.node(1).post()
    expect(reply).toMatchObject({ interval: 3_333, quotaPercent: 95 })
    await cluster.node(11).post()
    const { events } = await cluster.describe()
    expect(events.filter(({ kind }) => kind === "quota-near")).toMatchObject([{ severity: "warning" }])
    vi.setSystemTime(start + 86_400_000)
    expect((await cluster.node(1).post()).interval).toBe(2_000)
  })
})

/** Sets the number of rows written today. */
async function useUp(cluster: TestCluster, rows: number): Promise<void> {
  const { revision, text } = await readRecord(cluster)
  const record: { meter: { rowsWritten: number } } = JSON.parse(text)
  record.meter.rowsWritten = rows
  await restoreRecord(cluster, { revision, text: JSON.stringify(record) })
  await evictDurableObject(cluster.stub)
}
