/** The warning about the quota that all clusters of an account share. The wall clock is simulated. */
import { env } from "cloudflare:workers"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { readRecord, restoreRecord } from "../stored.ts"
import { endClusters, environment, send, type TestCluster } from "../witness-client.ts"
import { Platform } from "./platform.ts"
import {
  agents,
  cron,
  day,
  type Healthy,
  healthyCluster,
  healthyClusters,
  keepalive,
  minute,
  repeated,
  usage,
} from "./visitors.ts"

const hour = 60 * minute
/** Each test has a day of its own, because the registry remembers the account's usage. */
let midnight = Date.UTC(2041, 0, 1)

beforeEach(() => {
  midnight += 2 * day
  vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("{}", { status: 202 }))
})
afterEach(async () => {
  vi.restoreAllMocks()
  await endClusters()
  for (const variables of [env, environment]) Reflect.deleteProperty(variables, "WORKERS_PLAN")
  vi.useRealTimers()
})

describe("[A5] the account's quota", () => {
  /** Four clusters at `time`, each of which has used this much today. The cron trigger then runs for six minutes. */
  async function clustersAt(time: number, meter: object): Promise<readonly [Healthy, ...Healthy[]]> {
    vi.useFakeTimers({ toFake: ["Date"], now: midnight + time })
    const all = await healthyClusters(4)
    const platform = await Platform.watch(all[0].cluster)
    for (const { cluster } of all) {
      await keepalive(cluster, 1)
      const { revision, text } = await readRecord(cluster)
      const record = JSON.parse(text)
      await restoreRecord(cluster, {
        revision,
        text: JSON.stringify({ ...record, meter: { ...record.meter, ...meter } }),
      })
    }
    await platform.run(
      [...all.flatMap((each) => agents(each)), repeated(minute, 0.1, cron)],
      Date.now() + 6 * minute,
    )
    return all
  }

  async function warningsOf(cluster: TestCluster): Promise<readonly object[]> {
    return (await cluster.describe()).events.filter(({ kind }) => kind === "quota-near")
  }

  it.each([
    ["requests", { posts: 20_000 }],
    ["rows read", { rowsRead: 1_050_000 }],
    ["rows written", { rowsWritten: 21_000 }],
  ])(
    "of %s is nearly used up by clusters that each use a fifth: all are warned, once",
    async (limit, meter) => {
      const all = await clustersAt(12 * hour, meter)
      const detail = expect.stringMatching(
        new RegExp(`8\\d.* % of today's ${limit}; .* from 14:\\d\\d until`),
      )
      for (const { cluster } of all)
        expect(await warningsOf(cluster)).toMatchObject([{ severity: "warning", detail }])
      const sent = vi.mocked(fetch).mock.calls.filter(([, init]) => String(init?.body).includes("quota-near"))
      expect(sent).toHaveLength(all.length)
      expect((await usage()).runs_out_at_ms).toBeLessThan(midnight + 15 * hour)
      vi.setSystemTime(midnight + day)
      expect(await usage()).toMatchObject({ percent: 0, clusters: [] })
    },
  )

  it("that lasts until midnight raises no warning", async () => {
    const [{ cluster }] = await clustersAt(23 * hour, { posts: 21_000 })
    expect((await usage()).percent).toBeGreaterThan(85)
    expect(await warningsOf(cluster)).toEqual([])
  })

  it.each(["paid", "none"])(
    "does not apply with WORKERS_PLAN = %s: no warning, and no slower posts",
    async (plan) => {
      for (const variables of [env, environment]) Object.assign(variables, { WORKERS_PLAN: plan })
      const [{ cluster }] = await clustersAt(12 * hour, { posts: 500_000 })
      expect((await keepalive(cluster, 1)).interval).toBe(2_000)
      expect(await warningsOf(cluster)).toEqual([])
      expect(await usage()).toEqual({ plan })
      expect((await send("/v1/health")).headers.has("witness-host")).toBe(plan === "none")
    },
  )

  it("is shown only to the operator", async () => {
    const { credential } = await healthyCluster()
    expect((await send("/v1/witness/usage")).status).toBe(401)
    expect(
      (await send("/v1/witness/usage", { headers: { authorization: `Bearer ${credential}` } })).status,
    ).toBe(403)
  })
})
