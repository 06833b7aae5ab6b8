/** [W33] Machines that were removed from the cluster, and post again after a restore from their backups. */
import { evictDurableObject } from "cloudflare:test"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { epoch, incarnation, nodeId, serviceName } from "../../../protocol/units.ts"
import { postLimit } from "../../../worker/http/rate-limit.ts"
import { VirtualTime } from "../virtual-time.ts"
import { generateKey, TestCluster } from "../witness-client.ts"

beforeEach(() => VirtualTime.begin(Date.UTC(2041, 0, 1)))
afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

const minute = 60_000
const entryOf = (cluster: TestCluster, id: number, key = cluster.node(id).key.publicKey) => ({
  node: id,
  name: `n${id}`,
  site: cluster.node(id).site,
  public_key: key,
})

const viewOf = (first: number, second: number) => ({
  ring: { representative: nodeId(first), incarnation: incarnation(1), sequence: 1 },
  members: [nodeId(first), nodeId(second)],
})

async function change(cluster: TestCluster, version: number, nodes: readonly object[]): Promise<void> {
  const sites = [...new Set(nodes.map(({ site }: { site?: string }) => site))]
  const response = await cluster.configure({ version, sites, nodes, dead_man_ms: 3_600_000 })
  expect(response.ok, await response.text()).toBe(true)
}

const keep = (cluster: TestCluster, version: number, ids: readonly number[]): Promise<void> =>
  change(
    cluster,
    version,
    ids.map((id) => entryOf(cluster, id)),
  )

/** Version 2 has all nodes with their names, and version 3 has only those of site b. */
async function withoutSiteA(): Promise<TestCluster> {
  const cluster = await TestCluster.unregistered()
  await keep(cluster, 2, [1, 2, 11, 12])
  await keep(cluster, 3, [11, 12])
  return cluster
}

/** Node 1 reports the service, and is refused. */
async function report(
  cluster: TestCluster,
  { owner = 2, state = "running", version = 2, key = cluster.node(1).key.privateKey } = {},
): Promise<string> {
  const services = [{ name: serviceName("pump"), state, owner: nodeId(owner), epoch: epoch(1) }]
  const summary = cluster.node(1).summary([], {
    configuration: { version, checksum: "c0ffee" },
    view: viewOf(1, 2),
    state: { voice: "held", tickets: [], nodes: [], services },
  })
  const response = await cluster.postRaw([await cluster.node(1).sign(summary, {}, key)])
  expect(response.status).toBe(401)
  return response.text()
}

async function accused(cluster: TestCluster): Promise<readonly string[]> {
  const { events } = await cluster.describe()
  return events.filter(({ kind }) => kind === "removed-node-active").map(({ subject }) => subject)
}

it("[W33] one page names the removed node that runs a service, and is resolved after its last post", async () => {
  const pages: { status: string; body: string }[] = []
  vi.spyOn(globalThis, "fetch").mockImplementation(async (_url, init) => {
    const body = String(init?.body)
    pages.push({ status: JSON.parse(body).event_action, body })
    return new Response(null, { status: 202 })
  })
  const cluster = await withoutSiteA()
  await cluster.rules(`[[receiver]]\nname = "duty"\nkind = "pagerduty"\nrouting_key = "${"a".repeat(32)}"\n`)
  await evictDurableObject(cluster.stub)
  const time = new VirtualTime(cluster)
  for (let past = 0; past < 40; past += 1) {
    expect(await report(cluster)).toContain("unknown-key")
    await time.run(minute, 20_000)
  }
  expect(pages.map(({ status }) => status)).toEqual(["trigger"])
  expect(pages[0]?.body).toMatch(/n2 was removed from the cluster, but runs a service.*pump.*are running: n1/)
  expect(pages[0]?.body).toContain('"severity":"critical"')
  await time.run(20 * minute, minute)
  expect(pages.map(({ status }) => status)).toEqual(["trigger", "resolve"])
})

it("[W33] a removal by a live change is remembered through later versions", async () => {
  const cluster = await TestCluster.create()
  const nodes = [11, 12].map((id) => ({ ...entryOf(cluster, id), name: undefined }))
  const text = JSON.stringify(cluster.configuration({ version: 2, nodes, removed_nodes: [] }))
  await cluster.node(11).post([], {
    view: viewOf(11, 12),
    configuration: { version: 2, checksum: "c0ffee" },
    registration: { text, document: "", majorityAlone: true },
  })
  await keep(cluster, 3, [11, 12])
  await report(cluster, { version: 1 })
  expect(await accused(cluster)).toEqual(["2"])
})

it("[W33] a removed node is also recognized when another machine has its id and name", async () => {
  const cluster = await withoutSiteA()
  await change(cluster, 4, [entryOf(cluster, 1, (await generateKey()).publicKey)])
  expect(await report(cluster, { owner: 1 })).toContain("signature-invalid")
  expect(await accused(cluster)).toEqual(["n1 (the old machine, not the current n1)"])
})

it("[W33] a move to another removed node is reported at once", async () => {
  const cluster = await withoutSiteA()
  for (const owner of [2, 2, 2, 2, 1]) await report(cluster, { owner })
  expect((await accused(cluster)).toSorted()).toEqual(["n1", "n2"])
})

it("[W33] an incident that is resolved by hand opens again within a minute", async () => {
  const cluster = await withoutSiteA()
  const open = async () => (await cluster.describe()).incidents.filter(({ state }) => state === "open")
  const time = new VirtualTime(cluster)
  await report(cluster)
  await time.run(minute, 20_000)
  await report(cluster)
  expect(await accused(cluster), "an open incident needs no second event").toHaveLength(1)
  await cluster.ask("POST", `/alerts/incidents/${(await open())[0]?.id}/resolve`, { by: "operator" })
  expect(await open()).toEqual([])
  await time.run(minute + 1_000, 20_000)
  await report(cluster)
  expect(await open()).toMatchObject([{ kind: "removed-node-active" }])
})

it("[W33] nothing is reported for a stopped service, a member's service or a forged post", async () => {
  const cluster = await withoutSiteA()
  await report(cluster, { state: "stopped" })
  await report(cluster, { owner: 11 })
  await report(cluster, { key: (await generateKey()).privateKey })
  expect(await accused(cluster)).toEqual([])
})

it("[W33] the last post of a node that is being removed does not accuse a member with a reused id", async () => {
  const cluster = await TestCluster.unregistered()
  const successor = entryOf(cluster, 2, (await generateKey()).publicKey)
  await keep(cluster, 2, [1, 2])
  await keep(cluster, 3, [1])
  await change(cluster, 4, [entryOf(cluster, 1), successor])
  await change(cluster, 5, [successor])
  await report(cluster, { version: 4 })
  expect(await accused(cluster)).toEqual([])
})

it("[W33] a node that still signs with its previous key is not taken for a removed one", async () => {
  const cluster = await withoutSiteA()
  await keep(cluster, 4, [1, 11])
  await change(cluster, 5, [entryOf(cluster, 1, (await generateKey()).publicKey)])
  await report(cluster, { owner: 1, version: 4 })
  await report(cluster)
  expect(await accused(cluster)).toEqual([])
})

it("[W33] a key that was revoked before the removal raises nothing", async () => {
  const cluster = await TestCluster.unregistered()
  await keep(cluster, 2, [1, 2, 11])
  await cluster.ask("POST", "/nodes/1/revoke")
  await keep(cluster, 3, [11])
  await report(cluster)
  expect(await accused(cluster)).toEqual([])
})

it("[W33] [W21] a removed node does not use up the rate limit for posts", async () => {
  const cluster = await withoutSiteA()
  for (let post = 0; post <= postLimit.burst; post += 1) await report(cluster)
  await cluster.node(11).post()
  expect(await accused(cluster)).toEqual(["n2"])
})
