/** An object with a full history that sleeps after every request: what it reads, and what it must not forget. */
import { evictDurableObject, runInDurableObject } from "cloudflare:test"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { heartbeatUse, rowsReadPerRequest, signsOfLife } from "../../../protocol/proof-sheet/workers-plan.ts"
import { wallTime } from "../../../protocol/units.ts"
import { pages } from "../../../worker/http/dashboard/views.ts"
import { fullHistory } from "../../support/cluster/full-history.ts"
import { dump } from "../stored.ts"
import { endClusters, type TestCluster } from "../witness-client.ts"
import { fillHistory, Platform } from "./platform.ts"
import {
  agents,
  healthyCluster,
  keepalive,
  minute,
  openDashboard,
  receiver,
  repeated,
  scrape,
} from "./visitors.ts"

/** The times of the requests to receivers and monitors. */
let sent: number[]
let answer: () => Response

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2040, 5, 1, 1) })
  sent = []
  answer = () => new Response("{}", { status: 202 })
  vi.spyOn(globalThis, "fetch").mockImplementation(async () => {
    sent.push(Date.now())
    return answer()
  })
})
afterEach(async () => {
  vi.restoreAllMocks()
  await endClusters()
  vi.useRealTimers()
})

let reported = 0

function report(cluster: TestCluster, kind: string, subject: string): Promise<unknown> {
  reported += 1
  const event = {
    id: `2-1-${reported}`,
    kind,
    subject,
    severity: "critical",
    at: wallTime(Date.now()),
    detail: "",
  } as const
  return cluster.node(2).post([], { events: [event] })
}

function count({ stub }: TestCluster, rows: string): Promise<number> {
  return runInDurableObject(stub, (_, { storage }) =>
    Number(storage.sql.exec(`SELECT count(*) AS n FROM ${rows}`).one().n),
  )
}

describe("[A5] with a full history", () => {
  it("a keepalive, a scrape and the overview read no more than without one, and other pages only what they show", async () => {
    const healthy = await healthyCluster()
    const { cluster } = healthy
    const poll = await openDashboard(healthy)
    const platform = await Platform.watch(cluster)
    const live = [() => keepalive(cluster, 1), () => scrape(healthy), () => poll("overview")]
    const rowsOf = async (act: () => Promise<unknown>): Promise<number> => {
      await act()
      return (await platform.costOf(act)).rowsRead
    }
    const empty: number[] = []
    for (const act of live) empty.push(await rowsOf(act))
    await fillHistory(cluster)
    const full: number[] = []
    for (const act of live) full.push(await rowsOf(act))
    console.log(
      `rows read by a keepalive, a scrape and the overview: ${empty} without a history, ${full} with one`,
    )
    // A search in an index that is not empty reads the entry at which it stops.
    for (const [index, rows] of full.entries()) expect(rows).toBeLessThanOrEqual((empty[index] ?? 0) + 6)
    expect(full[0]).toBeLessThanOrEqual(rowsReadPerRequest.waking)
    expect((await platform.costOf(() => scrape(healthy))).requests).toBe(1)
    for (const { name } of pages) expect(await rowsOf(() => poll(name)), name).toBeLessThan(500)
    expect(await rowsOf(() => cluster.describe())).toBeLessThan(900)

    expect((await platform.costOf(() => report(cluster, "service-failed", "pump"))).rowsRead).toBeLessThan(
      1_100,
    )
    const [incident] = (await cluster.describe()).incidents
    expect(await rowsOf(() => poll(`incidents&id=${incident?.id}`))).toBeLessThan(100)
  })

  it("the metrics count the newest notifications, also after one more", async () => {
    const healthy = await healthyCluster()
    await fillHistory(healthy.cluster)
    const platform = await Platform.watch(healthy.cluster)
    expect(await scrape(healthy)).toMatch(/^quorumbeat_deliveries\{.*state="delivered"\} 200$/m)
    answer = () => new Response("", { status: 503 })
    await report(healthy.cluster, "service-failed", "pump")
    await platform.run(agents(healthy), Date.now() + 2 * minute)
    expect(await scrape(healthy)).toMatch(/^quorumbeat_deliveries\{.*state="pending"\} 1$/m)
    answer = () => new Response("{}", { status: 202 })
    await platform.run(agents(healthy), Date.now() + 10 * minute)
    expect(await scrape(healthy)).toMatch(/^quorumbeat_deliveries\{.*state="delivered"\} 200$/m)
  })

  it("the oldest entries are removed, but no open incident and no pending notification", {
    timeout: 180_000,
  }, async () => {
    const healthy = await healthyCluster(`group_by = ["subject"]\ngroup_wait = "0s"\n${receiver}`)
    const { cluster } = healthy
    await fillHistory(cluster)
    await runInDurableObject(cluster.stub, (_, { storage }) => {
      storage.sql.exec(
        "UPDATE incidents SET resolved_ms = NULL, text = json_set(json_remove(text, '$.resolvedAt'), " +
          "'$.phase', 'open', '$.kind', 'receiver-failing', '$.subject', 'receiver old', '$.labels.node', '') " +
          "WHERE since_ms = (SELECT min(since_ms) FROM incidents)",
      )
      storage.sql.exec(
        "UPDATE letters SET state = 'pending', attempts = 0, next_at_ms = 9e12 WHERE posted_ms = (SELECT min(posted_ms) FROM letters)",
      )
    })
    const platform = await Platform.watch(cluster)
    let failures = 0
    const fail = (): Promise<unknown> => {
      failures += 1
      return report(cluster, "service-failed", `pump-${failures}`)
    }
    await platform.run([...agents(healthy), repeated(minute / 2, 0.1, fail)], Date.now() + 40 * minute)
    expect(sent.length).toBeGreaterThan(70)
    for (const table of ["events", "incidents", "letters"] as const) {
      expect((await count(cluster, table)) - fullHistory[table], table).toBeGreaterThanOrEqual(0)
      expect((await count(cluster, table)) - fullHistory[table], table).toBeLessThan(40)
    }
    expect(await count(cluster, "events WHERE subject LIKE 'pump-%'")).toBe(failures)
    expect(
      await count(cluster, "incidents WHERE resolved_ms IS NULL AND text LIKE '%receiver old%'"),
      "open",
    ).toBe(1)
    expect(await count(cluster, "letters WHERE next_at_ms = 9e12"), "pending").toBe(1)
  })

  it("tables of version 4 are migrated once, with every row unchanged", async () => {
    const { cluster } = await healthyCluster()
    await runInDurableObject(cluster.stub, (_, { storage: { sql } }) => {
      for (const { name } of sql
        .exec("SELECT name FROM sqlite_master WHERE type = 'index' AND sql IS NOT NULL")
        .toArray())
        sql.exec(`DROP INDEX ${name}`)
      sql.exec("DROP TABLE counters; DELETE FROM migrations WHERE version > 4")
    })
    await fillHistory(cluster)
    const before = await dump(cluster)
    await evictDurableObject(cluster.stub)
    const platform = await Platform.watch((await healthyCluster()).cluster)
    const { rowsWritten } = await platform.costOf(() => cluster.describe())
    console.log(`the migration writes ${rowsWritten} rows`)
    expect(rowsWritten).toBeGreaterThan(fullHistory.events)
    expect(rowsWritten, "the figure in docs/reference/files.md").toBeLessThan(11_500)
    expect(await dump(cluster)).toEqual(before)
    expect((await platform.costOf(() => keepalive(cluster, 1))).rowsRead).toBeLessThanOrEqual(
      rowsReadPerRequest.waking,
    )
  })
})

describe("an object that sleeps", () => {
  it.each([1, 10])("[A17] sends a heartbeat every %i min", async (every) => {
    const healthy = await healthyCluster(
      `${receiver}[heartbeat]\nurl = "https://ping.example.com/1"\nevery = "${every}m"\n`,
    )
    const platform = await Platform.watch(healthy.cluster)
    await runInDurableObject(healthy.cluster.stub, (_, { storage }) => storage.deleteAlarm())
    await platform.run(agents(healthy), Date.now() + 30 * minute)
    const { alarms, rowsWritten } = platform.take()
    expect(48 * alarms).toBeLessThanOrEqual(heartbeatUse.calls)
    expect(48 * rowsWritten).toBeLessThanOrEqual(heartbeatUse.rowsWritten + signsOfLife(2).rowsWritten)
    expect(sent).toHaveLength(30 / every)
  })

  it("[A18] reminds Alertmanager once a minute", async () => {
    const healthy = await healthyCluster(
      'group_wait = "0s"\n[[receiver]]\nname = "am"\nkind = "alertmanager"\nurl = "https://am.example.com"\n',
    )
    const platform = await Platform.watch(healthy.cluster)
    await report(healthy.cluster, "service-failed", "pump")
    await platform.run(agents(healthy), Date.now() + 10 * minute)
    expect(sent).toHaveLength(10)
  })

  it("[A8] keeps the pause that a service has asked for, also for other incidents", async () => {
    const healthy = await healthyCluster(`group_wait = "0s"\n${receiver}`)
    const platform = await Platform.watch(healthy.cluster)
    answer = () => new Response("", { status: 429, headers: { "retry-after": "120" } })
    await report(healthy.cluster, "service-failed", "pump")
    await platform.run(agents(healthy), Date.now() + minute / 2)
    await report(healthy.cluster, "service-failed", "valve")
    await platform.run(agents(healthy), Date.now() + minute)
    expect(sent).toHaveLength(1)
  })

  it("[A5] counts its scrapes and the rows that they read", async () => {
    const healthy = await healthyCluster()
    const platform = await Platform.watch(healthy.cluster)
    const quotaOf = async () =>
      (await healthy.cluster.ask<{ quota: { calls: number; rows_read: number } }>("GET", "")).quota
    const before = await quotaOf()
    let rows = 0
    for (let done = 0; done < 50; done += 1) rows += (await platform.costOf(() => scrape(healthy))).rowsRead
    await platform.sleep()
    const after = await quotaOf()
    expect(after.calls - before.calls).toBe(51)
    expect(Math.abs((after.rows_read - before.rows_read) / rows - 1)).toBeLessThan(0.15)
  })
})
