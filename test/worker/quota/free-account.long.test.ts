/**
 * A free account as the platform bills it (`platform.ts`), with full histories and objects that sleep after every
 * request. The wall clock is simulated. Nothing happens less often than once an hour, so an hour stands for the day.
 */
import { runInDurableObject } from "cloudflare:test"
import { afterEach, expect, it, vi } from "vitest"
import {
  cronUse,
  freePlan,
  gigabyteSeconds,
  rowsReadPerRequest,
  startsPerRequest,
} from "../../../protocol/proof-sheet/workers-plan.ts"
import { registryName } from "../../../worker/cluster/cluster.ts"
import { environment } from "../witness-client.ts"
import { fillHistory, Platform } from "./platform.ts"
import {
  agents,
  cron,
  day,
  healthyClusters,
  minute,
  openDashboard,
  repeated,
  scrape,
  usage,
} from "./visitors.ts"

const midnight = Date.UTC(2042, 0, 1)

afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

it("[A5] 12 healthy clusters, an open dashboard and a Prometheus fit a free account", {
  timeout: 900_000,
}, async () => {
  const [watched, scrapedEvery] = [60 * minute, 3 * minute]
  vi.useFakeTimers({ toFake: ["Date"], now: midnight - 5 * minute })
  const all = await healthyClusters(12)
  for (const { cluster } of all) await fillHistory(cluster)
  const poll = await openDashboard(all[0])
  const { live } = await poll("overview")
  const platform = await Platform.watch(all[0].cluster)
  const phaseOf = (index: number): number => (index + 0.5) / all.length
  let workerRequests = 0
  const visits = [
    ...all.flatMap((each, index) => agents(each, phaseOf(index))),
    ...all.map((each, index) => repeated(scrapedEvery, phaseOf(index), () => scrape(each))),
    // The page that reads the most.
    repeated(live.idleEvery, 0.3, () => poll("timeline")),
    repeated(minute, 0.99, cron),
  ].map((visit) => ({
    ...visit,
    act: () => {
      workerRequests += 1
      return visit.act()
    },
  }))
  await platform.run(visits, midnight)
  platform.take()
  workerRequests = 0
  await platform.run(visits, midnight + watched)
  const billed = platform.take()

  const daily = (count: number): number => Math.round((count * day) / watched)
  // The local runtime never replaces its Worker. Each new one would wake the registry.
  const starts = startsPerRequest * (daily(workerRequests) - cronUse.workerRequests)
  const use = {
    workerRequests: daily(workerRequests),
    objectRequests: daily(billed.requests) + starts,
    rowsRead: daily(billed.rowsRead) + starts * rowsReadPerRequest.waking,
    rowsWritten: daily(billed.rowsWritten),
  }
  const duration = Math.round(gigabyteSeconds({ ...use, posts: use.objectRequests, calls: 0 }))
  let bytes = 0
  for (const name of [registryName, ...all.map(({ cluster }) => cluster.name)])
    bytes += await runInDurableObject(
      environment.CLUSTER.getByName(name),
      (_, { storage }) => storage.sql.databaseSize,
    )
  console.log(`a day: ${JSON.stringify({ ...use, starts, alarms: daily(billed.alarms), duration, bytes })}`)

  expect(billed.wakes / billed.requests, "the objects sleep").toBeGreaterThan(0.9)
  expect(use.workerRequests).toBeLessThan(freePlan.requests)
  expect(use.objectRequests).toBeLessThan(freePlan.requests)
  expect(use.rowsRead).toBeLessThan(freePlan.rowsRead)
  expect(use.rowsWritten).toBeLessThan(freePlan.rowsWritten)
  expect(duration).toBeLessThan(freePlan.gigabyteSeconds)
  expect(bytes).toBeLessThan(5e9)

  // The registry's meters are up to four minutes old, so all clusters are made overdue.
  const overdue = all.map(({ cluster }) => [cluster.name, 0])
  await environment.CLUSTER.getByName(registryName).noteCalled(Object.fromEntries(overdue))
  await cron()
  const { used, clusters, runs_out_at_ms: runsOut } = await usage()
  console.log(`the hour: metered ${JSON.stringify(used)}, counted ${JSON.stringify(billed)}`)
  expect(clusters).toHaveLength(12)
  expect(runsOut).toBeUndefined()
  const pairs = [
    [used.requests, billed.requests + (starts * watched) / day],
    [used.rows_read, billed.rowsRead],
    [used.rows_written, billed.rowsWritten],
  ]
  // The meter estimates keepalives, and must err on the high side.
  for (const [metered = 0, counted = 0] of pairs) {
    expect(metered).toBeGreaterThanOrEqual(counted)
    expect(metered).toBeLessThan(1.25 * counted)
  }
})
