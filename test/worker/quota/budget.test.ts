/** Votes first, pages second, the rest last. The wall clock is simulated. */
import { evictDurableObject, runInDurableObject } from "cloudflare:test"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import type { Budget } from "../../../worker/cluster/budget/budget.ts"
import { voice } from "../../unit/worker/arbiter/builder.ts"
import { endClusters, sendAsOperator, type TestCluster } from "../witness-client.ts"
import { Platform } from "./platform.ts"
import { agents, day, eventOf, healthyCluster, keepalive, minute, watchPager } from "./visitors.ts"

const noon = Date.UTC(2044, 0, 1, 12)

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: noon })
  vi.spyOn(console, "error").mockImplementation(() => undefined)
})
afterEach(async () => {
  vi.restoreAllMocks()
  await endClusters()
  vi.useRealTimers()
})

async function watched(level?: Budget["level"]) {
  const pages = watchPager()
  const healthy = await healthyCluster()
  const { cluster } = healthy
  const platform = await Platform.watch(cluster)
  await cluster.stub.visit(undefined, level && { day: Math.floor(noon / day), clusters: 12, level })
  const run = (time: number) => platform.run(agents(healthy), Date.now() + time)
  return { cluster, platform, run, paged: () => pages.join() }
}

const takeOver = (cluster: TestCluster) =>
  cluster.node(1).post([voice([1], 5)], { events: [eventOf("service-failed", "ledger")] })
const metrics = async ({ name }: TestCluster) => (await sendAsOperator(`/v1/clusters/${name}/metrics`)).status
const sql = ({ stub }: TestCluster, query: string) =>
  runInDurableObject(stub, (_, { storage }) => void storage.sql.exec(query))

it("[A20] after 10,000 events, a cluster is within its share, and a new critical incident pages", {
  timeout: 120_000,
}, async () => {
  const { cluster, platform, run, paged } = await watched("shares")
  expect(await metrics(cluster)).toBe(200)
  for (let sent = 0; sent < 10_000; sent += 32) {
    const events = Array.from({ length: 32 }, (_, at) =>
      eventOf(at % 2 ? "check-passing" : "check-failing", "1/c"),
    )
    await cluster.node(1).post([], { events })
    vi.setSystemTime(Date.now() + 200)
  }
  const { rowsWritten, rowsRead } = platform.take()
  expect(rowsWritten).toBeLessThan(5_000)
  expect(rowsRead).toBeLessThan(300_000)
  expect(await metrics(cluster)).toBe(429)
  expect(await takeOver(cluster)).toMatchObject({ shedding: "history", answers: [{ kind: "granted" }] })
  await run(minute)
  expect(paged()).toContain("service ledger has failed")
  expect(paged()).toContain("quota-shedding")
  vi.setSystemTime(noon + day)
  expect((await keepalive(cluster, 1)).shedding).toBeUndefined()
  expect(await metrics(cluster)).toBe(200)
})

it("[A20] the last event of a flapping subject is late, but not lost", async () => {
  const { cluster, run, paged } = await watched("history")
  for (let at = 0; at < 11; at++)
    await cluster.node(1).post([], { events: [eventOf(at % 2 ? "check-passing" : "check-failing", "1/c")] })
  await run(12 * minute)
  expect(paged()).toContain("check 1/c is failing")
  await cluster.node(1).post([], { events: [eventOf("check-passing", "1/c")] })
  await run(6 * minute)
  const { incidents } = await cluster.describe()
  expect(incidents).toContainEqual(expect.objectContaining({ kind: "check-failing", state: "clearing" }))
})

it("[A20] a critical incident that has flapped and recovered begins again at once", async () => {
  const { cluster, run } = await watched("history")
  const post = (kind: string) => cluster.node(1).post([], { events: [eventOf(kind, "ledger")] })
  const isPresent = async () =>
    (await cluster.describe()).incidents.some(
      ({ kind, state }) => kind === "service-failed" && state === "open",
    )
  for (let blip = 0; blip < 3; blip++) {
    await post("service-failed")
    await post("service-cleared")
    await run(8 * minute)
  }
  expect(await isPresent()).toBe(false)
  await post("service-failed")
  await run(minute)
  expect(await isPresent()).toBe(true)
})

it("[A20] on the reserve, the witness votes, says so, and holds warnings back", async () => {
  const { cluster, run, paged } = await watched("reserve")
  expect(await takeOver(cluster)).toMatchObject({ shedding: "reserve", answers: [{ kind: "granted" }] })
  await cluster.node(1).post([], { events: [eventOf("check-failing", "1/c")] })
  await run(6 * minute)
  expect(paged()).toContain("quota-reserve")
  expect(paged()).toContain("service ledger has failed")
  expect(paged()).not.toContain("check 1/c")
})

const unwritable = ["events", "incidents", "groups", "counters"].map((table) => [
  `CREATE TRIGGER broken BEFORE INSERT ON ${table} BEGIN SELECT RAISE(ABORT, 'full'); END`,
  "DROP TRIGGER broken",
])
const unreadable = ["events", "incidents", "groups", "letters", "silences", "credentials", "counters"].map(
  (table) => [`ALTER TABLE ${table} RENAME TO broken`, `ALTER TABLE broken RENAME TO ${table}`],
)

it.each([...unwritable, ...unreadable])(
  "[A22] no vote and no event is lost after %s",
  async (fault, repair) => {
    const { cluster, run, paged } = await watched()
    await sql(cluster, fault)
    await evictDurableObject(cluster.stub)
    expect(await takeOver(cluster)).toMatchObject({ shedding: "failure", answers: [{ kind: "granted" }] })
    await evictDurableObject(cluster.stub)
    const rival = await cluster.node(2).post([voice([2], 6)])
    expect(rival).toMatchObject({ shedding: "failure", answers: [{ kind: "refused" }] })
    await sql(cluster, repair)
    expect((await keepalive(cluster, 1)).shedding).toBeUndefined()
    await run(minute)
    expect(paged()).toContain("service ledger has failed")
  },
)

it("[A20] warnings that fill the list of incidents leave room for a critical one", async () => {
  const { cluster } = await watched()
  for (let post = 0; post < 13; post++) {
    const events = Array.from({ length: 32 }, (_, at) => eventOf("check-failing", `1/c${post}-${at}`))
    await cluster.node(1).post([], { events })
  }
  await takeOver(cluster)
  const { incidents } = await cluster.describe()
  expect(incidents.map(({ kind }) => kind)).toEqual(
    expect.arrayContaining(["incidents-overflow", "service-failed"]),
  )
})
