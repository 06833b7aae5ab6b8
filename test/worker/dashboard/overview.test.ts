/** The witness's overview shows what is current, and says so if it does not know. */
import { evictDurableObject, runDurableObjectAlarm } from "cloudflare:test"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { epoch, incarnation, nodeId, serviceName, wallTime } from "../../../protocol/units.ts"
import type { ReportedEvent } from "../../../protocol/witness/summaries.ts"
import { type Described, overviewOf } from "../../../worker/http/dashboard/overview.ts"
import { TestCluster } from "../witness-client.ts"

const start = Date.UTC(2040, 0, 1)
beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: start }))
afterEach(() => void vi.useRealTimers())

const advance = (seconds: number): void => void vi.setSystemTime(Date.now() + seconds * 1_000)
const shown = async (cluster: TestCluster) => overviewOf((await cluster.describe()) as unknown as Described)

/** The node reports itself as alive, and as the owner of the services that are not stopped. */
async function report(
  cluster: TestCluster,
  id: number,
  states: Readonly<Record<string, string>>,
  events: readonly ReportedEvent[] = [],
): Promise<void> {
  const node = nodeId(id)
  const services = Object.entries(states).map(([name, state]) => ({
    ...{ name: serviceName(name), state, epoch: epoch(1) },
    owner: state === "stopped" ? undefined : node,
  }))
  await cluster.node(id).post([], {
    view: { ring: { sequence: 1, representative: node, incarnation: incarnation(1) }, members: [node] },
    state: { voice: "held", tickets: [], nodes: [{ node, state: "alive" }], services },
    events,
  })
}

async function running(): Promise<TestCluster> {
  const cluster = await TestCluster.create()
  await report(cluster, 1, { web: "running" })
  await report(cluster, 11, { web: "stopped" })
  expect((await shown(cluster)).verdict).toMatchObject({ kind: "healthy", problems: [] })
  return cluster
}

it("is not healthy before every site has reported", async () => {
  const cluster = await TestCluster.create()
  expect((await shown(cluster)).verdict.kind).toBe("unknown")
  await report(cluster, 1, { web: "running" })
  const problems = [{ text: "site b has never reported" }]
  expect((await shown(cluster)).verdict).toMatchObject({ kind: "degraded", problems })
})

it("does not know the nodes and services of a silent site", async () => {
  const cluster = await running()
  advance(91)
  await report(cluster, 11, { web: "stopped" })
  const { verdict, services, nodes } = await shown(cluster)
  expect(verdict.kind).toBe("silent")
  expect(services).toMatchObject([{ state: "unknown", owner: undefined }])
  expect(nodes.filter(({ state }) => state === "alive").map(({ id }) => id)).toEqual([11])
})

it("notices missing keepalives after it has slept", async () => {
  const cluster = await running()
  advance(150)
  await evictDurableObject(cluster.stub)
  expect((await shown(cluster)).verdict.kind).toBe("unknown")
})

it("does not show an assumed time as heard", async () => {
  const cluster = await running()
  advance(300)
  await evictDurableObject(cluster.stub)
  await runDurableObjectAlarm(cluster.stub)
  expect((await shown(cluster)).sites[0]).toMatchObject({ state: "unknown", heardAt: undefined })
  advance(91)
  await runDurableObjectAlarm(cluster.stub)
  const { verdict, sites } = await shown(cluster)
  expect([verdict.kind, sites[0]]).toEqual(["silent", { name: "a", state: "silent", heardAt: start }])
})

it("omits a service that was removed", async () => {
  const cluster = await running()
  await report(cluster, 1, { web: "stopped", mail: "running" })
  await report(cluster, 1, { mail: "running" })
  await report(cluster, 11, { mail: "stopped" })
  expect((await shown(cluster)).services.map(({ name }) => name)).toEqual(["mail"])
})

it("is red while a service is blocked, and healthy while the incident clears", async () => {
  const cluster = await running()
  const blocked = { id: "1-1-1", kind: "service-blocked", subject: "web", severity: "critical" } as const
  await report(cluster, 1, { web: "stopped" }, [{ ...blocked, at: wallTime(start), detail: "" }])
  advance(30)
  await runDurableObjectAlarm(cluster.stub)
  expect(await shown(cluster)).toMatchObject({
    verdict: { kind: "service-down" },
    services: [{ state: "blocked" }],
  })
  await report(cluster, 1, { web: "running" })
  expect((await cluster.describe()).incidents).toContainEqual(
    expect.objectContaining({ kind: "service-blocked", state: "clearing" }),
  )
  expect((await shown(cluster)).verdict).toMatchObject({ kind: "healthy", problems: [] })
})
