/** The list of all clusters: what it shows and what it costs. The wall clock is simulated. */
import { runInDurableObject } from "cloudflare:test"
import { env } from "cloudflare:workers"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { incarnation, nodeId, siteId, wallTime } from "../../../protocol/units.ts"
import type { ReportedVerdict } from "../../../protocol/witness/reported-verdict.ts"
import { registryName } from "../../../worker/cluster/cluster.ts"
import { RegistryObject } from "../../../worker/cluster/registry-object.ts"
import { Platform } from "../quota/platform.ts"
import { cron, day, minute, repeated } from "../quota/visitors.ts"
import { endClusters, environment, operatorCredential, TestCluster } from "../witness-client.ts"
import { browse, signIn } from "./browser.ts"

let start = Date.UTC(2043, 0, 1, 1)
beforeEach(() => {
  start += day
  vi.useFakeTimers({ toFake: ["Date"], now: start })
})
afterEach(async () => {
  vi.restoreAllMocks()
  await endClusters()
  for (const variables of [env, environment]) Reflect.deleteProperty(variables, "WORKERS_PLAN")
  vi.useRealTimers()
})

const healthy: ReportedVerdict = {
  ...{ state: "healthy", problems: [], standby_site: [] },
  next_failure: { outcome: "survived", text: "survived", details: [] },
}

async function report(cluster: TestCluster, verdict = healthy): Promise<void> {
  for (const node of [nodeId(1), nodeId(11)]) {
    const hears = [siteId(node === 1 ? "b" : "a")]
    await cluster.node(node).post([], {
      view: { ring: { sequence: 1, representative: node, incarnation: incarnation(1) }, members: [node] },
      state: {
        voice: "held",
        tickets: [],
        nodes: [{ node, state: "alive" }],
        services: [],
        hears,
        answered: hears,
      },
      verdict,
    })
  }
}

async function page(): Promise<string> {
  return (await browse("/dashboard/", await signIn("", operatorCredential))).text()
}

/** The conditions of these clusters, in the order of the page. */
async function listed(...clusters: readonly TestCluster[]): Promise<readonly string[]> {
  const rows = [...(await page()).matchAll(/data-cluster="([^"]+)" data-condition="([^"]+)"/g)]
  return rows.flatMap(([, name, condition = ""]) =>
    clusters.some((each) => each.name === name) ? condition : [],
  )
}

it("[A5] follows each change, worst first, and sends nothing while a cluster stays the same", async () => {
  const [well, ill, lost, fresh] = await Promise.all([1, 2, 3, 4].map(() => TestCluster.create()))
  if (!well || !ill || !lost || !fresh) throw new Error("no cluster")
  const platform = await Platform.watch(well)
  await cron()
  for (const cluster of [well, ill, lost]) await report(cluster)
  await platform.sleep()
  expect(await listed(well, ill, lost, fresh)).toEqual(["never-heard", "healthy", "healthy", "healthy"])
  const degraded = (): ReportedVerdict => ({
    ...{ ...healthy, state: "degraded" },
    problems: [{ text: `<b>a write</b> took ${Date.now() % 997} ms` }],
  })
  const visits = [
    repeated(30_000, 0.1, () => report(well)),
    repeated(30_000, 0.1, () => report(ill, degraded())),
    repeated(minute, 0.7, cron),
  ]
  // An alarm that a test fires counts as late, so the witness waits one more period (SPEC A2).
  await platform.run(visits, Date.now() + 4.6 * minute)
  const expected = ["no-contact", "degraded", "never-heard", "healthy"]
  expect(await listed(well, ill, lost, fresh)).toEqual(expected)
  expect(await page()).toMatch(/Silent for 5 min.*&lt;b&gt;a write/s)
  const sent = vi.mocked(RegistryObject.prototype.noteDigest).mockClear()
  await platform.run(visits, Date.now() + 7 * minute)
  expect(await listed(well, ill, lost, fresh)).toEqual(expected)
  expect(sent).not.toHaveBeenCalled()
})

it("[A5] a state that is not confirmed is dated and not green, and a failed update is repeated", async () => {
  const cluster = await TestCluster.create()
  await report(cluster)
  await vi.waitFor(async () => expect(await listed(cluster)).toEqual(["healthy"]), 10_000)
  const refusing = vi.spyOn(RegistryObject.prototype, "noteDigest")
  const logged = vi.spyOn(console, "error").mockImplementation(() => undefined)
  refusing.mockImplementation(() => ({ isNotSerializable: Symbol() }) as never)
  await report(cluster, { ...healthy, state: "service-down" })
  await vi.waitFor(() => expect(logged).toHaveBeenCalled(), 10_000)
  vi.setSystemTime(Date.now() + 7 * minute)
  await report(cluster, { ...healthy, state: "service-down" })
  await cron()
  expect(await listed(cluster)).toEqual(["unknown"])
  expect(await page()).toMatch(/Last known: Healthy.*7 min ago/s)
  refusing.mockRestore()
  vi.setSystemTime(Date.now() + 4 * minute + 2_000)
  await report(cluster, { ...healthy, state: "service-down" })
  await cron()
  expect(await listed(cluster)).toEqual(["down"])
})

it("shows the account's estimated quota to the operator only, and none for a witness of one's own", async () => {
  const [cluster, other] = [await TestCluster.create(), await TestCluster.create()]
  expect(await page()).toContain("Estimated to last until the reset")
  const made = await cluster.ask<{ id: string; credential: string }>("POST", "/credentials", {
    name: "ada",
    scope: "admin",
  })
  const cookie = await signIn(cluster.name, made.credential)
  for (const path of ["/dashboard/", "/dashboard/?data"]) {
    const own = await (await browse(path, cookie)).text()
    expect(own).toContain(cluster.name)
    for (const hidden of [other.name, "resetsAt"]) expect(own).not.toContain(hidden)
  }
  await cluster.ask("DELETE", `/credentials/${made.id}`)
  expect((await browse("/dashboard/?data", cookie)).status).toBe(401)
  for (const variables of [env, environment]) Object.assign(variables, { WORKERS_PLAN: "none" })
  expect(await page()).not.toMatch(/quota/i)
})

it("keeps no words of a cluster that is confined to a jurisdiction", async () => {
  const registry = environment.CLUSTER.getByName(registryName)
  await registry.assignPlace("confined", { object: "confined", jurisdiction: "eu" })
  await registry.registerCluster("confined")
  const digest = {
    condition: "at-risk",
    reason: "node payroll2 is down",
    vote: "payroll1",
    sites: [],
  } as const
  await registry.noteDigest("confined", digest, wallTime(start))
  const text = await page()
  await registry.unregisterCluster("confined")
  expect(text).toContain('data-cluster="confined" data-condition="at-risk"')
  expect(text).not.toContain("payroll")
})

it.each([20, 1_000])(
  "[A5] opening the list of %i clusters is one request, which writes nothing",
  async (count) => {
    const cluster = await TestCluster.create()
    const registry = () => environment.CLUSTER.getByName(registryName)
    const names = Array.from({ length: count - 1 }, (_, index) => `listed-${index}`)
    const each = (act: (object: RegistryObject<never>, name: string) => Promise<void>) =>
      runInDurableObject(registry(), async (object) => {
        for (const name of names) await act(object as never, name)
      })
    await each(async (object, name) => {
      await object.registerCluster(name)
      await object.noteDigest(
        name,
        { condition: name === "listed-9" ? "down" : "healthy", reason: "", sites: [{ nodes: "ru" }] },
        wallTime(start),
      )
    })
    const platform = await Platform.watch(cluster)
    await registry().registeredClusters()
    let text = ""
    const cost = await platform.costOf(async () => {
      text = await page()
    })
    vi.restoreAllMocks()
    const cookie = await signIn("", operatorCredential)
    const read = async (query: string): Promise<string> =>
      (await browse(`/dashboard/${query}`, cookie)).text()
    const pages = [text]
    const next = (): string | undefined => pages.at(-1)?.match(/href="([^"]+)" rel="next"/)?.[1]
    for (let query = next(); query !== undefined; query = next()) pages.push(await read(query))
    const [poll, beyond] = [await read("?data"), JSON.parse(await read("?data&from=5000"))]
    await each((object, name) => object.unregisterCluster(name))
    console.log(
      `the list of ${count} clusters: ${JSON.stringify(cost)}, ${text.length} characters, ${poll.length} in a poll`,
    )
    expect(text.match(/data-cluster=/g)).toHaveLength(Math.min(count, 100))
    expect(text.match(/data-cluster="([^"]+)"/)?.[1]).toBe("listed-9")
    expect(new Set(pages.join("").match(/data-cluster="[^"]+"/g)).size).toBe(count)
    for (const shown of pages) expect(shown).toMatch(/<h1><b>[^<]+: listed-9\./)
    expect(text.includes(`Healthy: ${count - 2}`)).toBe(count > 100)
    expect(beyond.page.list.skipped).toBe(Math.max(count - 100, 0))
    expect(beyond.live.path).toBe("./?data&from=5000")
    expect(cost).toMatchObject({ requests: 1, wakes: 1, rowsWritten: 0 })
    expect(cost.rowsRead).toBeLessThan(2 * count + 30)
  },
)
