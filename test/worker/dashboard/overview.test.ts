/** The witness's overview shows what is current, and says so if it does not know. */
import { evictDurableObject, runDurableObjectAlarm } from "cloudflare:test"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import {
  epoch,
  incarnation,
  nodeId,
  serviceName,
  siteId,
  ticketName,
  wallTime,
} from "../../../protocol/units.ts"
import type { ReportedVerdict } from "../../../protocol/witness/reported-verdict.ts"
import type { ReportedEvent, Summary } from "../../../protocol/witness/summaries.ts"
import type { Described } from "../../../worker/cluster/dashboard/described.ts"
import { overviewOf } from "../../../worker/cluster/dashboard/overview.ts"
import { timelineOf } from "../../../worker/cluster/dashboard/timeline.ts"
import { toHtml } from "../../../worker/portable/dashboard/html.ts"
import { overview } from "../../../worker/portable/dashboard/pages/overview.ts"
import { wantedBy } from "../../../worker/portable/dashboard/timeline/data.ts"
import { readRecord } from "../stored.ts"
import { sendAsOperator, TestCluster } from "../witness-client.ts"

const start = Date.UTC(2040, 0, 1)
beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: start }))
afterEach(() => void vi.useRealTimers())

const advance = (seconds: number): void => void vi.setSystemTime(Date.now() + seconds * 1_000)
const shown = async (cluster: TestCluster) =>
  overviewOf(JSON.parse((await cluster.stub.describe("live")) ?? ""), Date.now())

const survived: ReportedVerdict = {
  ...{ state: "healthy", problems: [], standby_site: [] },
  next_failure: { outcome: "survived", text: "survived", details: [] },
}
const threatened: ReportedVerdict = {
  ...{ state: "degraded", standby_site: [] },
  problems: [{ text: "if a1 is lost, web stops", fix: "quorumbeat node online a2" }],
  next_failure: { outcome: "not-survived", text: "NOT SURVIVED", details: [] },
}

/** The node reports itself as alive, and as the owner of the services that are not stopped. */
async function report(
  cluster: TestCluster,
  id: number,
  states: Readonly<Record<string, string>>,
  events: readonly ReportedEvent[] = [],
  more: { readonly verdict?: Summary["verdict"]; readonly state?: Partial<Summary["state"]> } = {},
): Promise<void> {
  const node = nodeId(id)
  const services = Object.entries(states).map(([name, state]) => ({
    ...{ name: serviceName(name), state, epoch: epoch(1) },
    owner: state === "stopped" ? undefined : node,
  }))
  await cluster.node(id).post([], {
    view: { ring: { sequence: 1, representative: node, incarnation: incarnation(1) }, members: [node] },
    state: { voice: "held", tickets: [], nodes: [{ node, state: "alive" }], services, ...more.state },
    verdict: "verdict" in more ? more.verdict : survived,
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
  expect((await shown(cluster)).verdict).toMatchObject({ kind: "unknown", condition: "never-heard" })
  await report(cluster, 1, { web: "running" })
  const sentence = "Site b has never reported."
  expect((await shown(cluster)).verdict).toMatchObject({ kind: "degraded", sentence })
})

it("does not know the nodes and services of a silent site", async () => {
  const cluster = await running()
  advance(91)
  await report(cluster, 11, { web: "stopped" })
  const { verdict, services, nodes } = await shown(cluster)
  expect(verdict.kind).toBe("silent")
  expect(services).toMatchObject([{ state: "unknown", owner: "1", heardAt: start }])
  expect(nodes.filter(({ state }) => state === "up").map(({ id }) => id)).toEqual([11])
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
  expect([verdict.kind, sites[0]]).toMatchObject(["silent", { name: "a", state: "silent", heardAt: start }])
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
  await report(cluster, 1, { web: "stopped" }, [{ ...blocked, at: wallTime(start), detail: "" }], {
    verdict: undefined,
  })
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

it("ends the lane of a stopped service, and has none for a removed one", async () => {
  const cluster = await running()
  const lanes = async () => {
    const described = (await cluster.describe()) as unknown as Described
    return timelineOf(described, wantedBy({ since: "1h" }, Date.now()))
      .lanes.filter(({ kind }) => kind === "service")
      .map(({ name, spans }) => `${name}: ${spans.at(-1)?.state}`)
  }
  for (const web of ["stopped", "running"]) await report(cluster, 1, { web })
  expect(await lanes()).toEqual(["web: up"])
  await report(cluster, 1, { web: "stopped" })
  expect(await lanes()).toEqual(["web: stopped"])
  for (const id of [1, 11]) await report(cluster, id, {})
  expect(await lanes()).toEqual([])
})

it("says when the timeline's range reaches further back than the events that were read", async () => {
  const described = (await (await running()).describe()) as unknown as Described
  const now = Date.now()
  const notes = (since: string, count: number, late = -1) => {
    const events = Array.from({ length: count }, (_, index) => ({
      ...({ id: String(index), kind: "node-up", subject: "1", severity: "info", detail: "" } as const),
      at_ms: now - (index === late ? 10_000 : index + 1) * 60_000,
    }))
    return timelineOf({ ...described, events }, wantedBy({ since }, now)).notes.join(" ")
  }
  const cut = "only the latest 200 events, which go back 3 h 20 min"
  expect(notes("24h", 200)).toContain(cut)
  // One event arrived days after it happened.
  expect(notes("24h", 200, 7)).toContain(cut)
  for (const whole of [notes("1h", 200), notes("24h", 199)]) expect(whole).not.toContain("200 events")
})

it("ends an outage that began and ended between two posts", async () => {
  const cluster = await running()
  for (const web of ["stopped", "running"]) await report(cluster, 1, { web })
  advance(20)
  const failure = { id: "1-1-1", kind: "service-failed", subject: "web", severity: "critical" } as const
  await report(cluster, 1, { web: "running" }, [{ ...failure, detail: "", at: wallTime(Date.now() - 500) }])
  advance(20)
  const described = (await cluster.describe()) as unknown as Described
  const { episodes } = timelineOf(described, wantedBy({ since: "1h" }, Date.now()))
  expect(episodes).toMatchObject([{ kind: "outage", isOver: true, end: start + 20_000 }])
})

/** Site a holds the ticket and runs the service. Each site hears the other, which gets answers by default. */
function linked(cluster: TestCluster, site: "a" | "b", verdict: Summary["verdict"], isAnswered = true) {
  const hears = [siteId(site === "a" ? "b" : "a")]
  const tickets = [{ ticket: ticketName("main"), epoch: epoch(1), held: site === "a" }]
  const state = { hears, answered: isAnswered ? hears : [], tickets }
  return report(cluster, site === "a" ? 1 : 11, { web: site === "a" ? "running" : "stopped" }, [], {
    verdict,
    state,
  })
}

/** The verdict in the API, on the page and in the metrics of an object that has slept. */
async function displays(cluster: TestCluster) {
  await evictDurableObject(cluster.stub)
  const described = (await cluster.describe()) as unknown as Described
  const metrics = await (await sendAsOperator(`/v1/clusters/${cluster.name}/metrics`)).text()
  return {
    api: described.verdict,
    page: toHtml(overview(await shown(cluster), { now: Date.now(), canOperate: false })),
    metrics: metrics.match(/(?<=^quorumbeat_(verdict|next_failure)\{.*=")[a-z-]+(?="\} 1$)/gm),
  }
}

async function keepAlive(cluster: TestCluster, post: () => Promise<void>): Promise<void> {
  for (let count = 0; count < 20; count += 1) {
    advance(30)
    await evictDurableObject(cluster.stub)
    await post()
  }
}

it("[A2] shows the verdict of the site that runs the services, and stores nothing while it repeats", async () => {
  const cluster = await TestCluster.create()
  await linked(cluster, "b", survived)
  await linked(cluster, "a", survived)
  expect((await displays(cluster)).metrics).toEqual(["healthy", "survived"])
  const measured = (): ReportedVerdict => ({
    ...threatened,
    problems: [...threatened.problems, { text: `a write took ${Date.now() % 997} ms` }],
  })
  await linked(cluster, "a", measured())
  const stored = await readRecord(cluster)
  await keepAlive(cluster, () => linked(cluster, "a", measured()))
  expect(await readRecord(cluster)).toEqual(stored)
  const { api, page, metrics } = await displays(cluster)
  expect(api).toMatchObject({ state: "degraded", next_failure: threatened.next_failure })
  expect(api?.age_ms).toBeLessThanOrEqual(120_000)
  for (const text of ['data-next-failure="not-survived"', "quorumbeat node online a2", "at most"])
    expect(page).toContain(text)
  expect(metrics).toEqual(["degraded", "not-survived"])
})

it.each<[string, (cluster: TestCluster) => Promise<unknown>]>([
  ["no site posts", async () => advance(150)],
  [
    "only the other site gets answers",
    (cluster) => keepAlive(cluster, () => linked(cluster, "b", survived, false)),
  ],
  ["the agents report none", (cluster) => report(cluster, 1, { web: "running" }, [], { verdict: undefined })],
  ["it cannot be read", (cluster) => linked(cluster, "a", { ...survived, state: "splendid" as never })],
])("[A2] the verdict is unknown if %s", async (_, cause) => {
  const cluster = await TestCluster.create()
  await linked(cluster, "b", survived)
  await linked(cluster, "a", survived)
  await cause(cluster)
  const { api, page, metrics } = await displays(cluster)
  expect(api).toMatchObject({ state: "unknown", next_failure: { outcome: "unknown" } })
  expect(page).toContain('data-verdict="unknown"')
  expect(page).toContain('data-next-failure="unknown"')
  expect(metrics).toEqual(["unknown", "unknown"])
})

it("[A2] an open incident does not change a healthy verdict, and is not listed as its problem", async () => {
  const cluster = await running()
  const event = { id: "1-1-1", kind: "file-unusable", subject: "a1", severity: "warning" } as const
  await report(cluster, 1, { web: "running" }, [{ ...event, at: wallTime(start), detail: "" }])
  expect((await shown(cluster)).verdict).toMatchObject({ kind: "healthy", problems: [] })
  const { api, page, metrics } = await displays(cluster)
  expect([api?.state, metrics?.[0]]).toEqual(["healthy", "healthy"])
  expect(page).toMatch(/<a href="incidents\?id=\w+">node a1 cannot use one of its files/)
})

it("lists the silences that are active", async () => {
  const cluster = await running()
  const silence = { match: ['site="a"'], author: "ada", reason: "new switch", ends_at_ms: start + 60_000 }
  await cluster.ask("POST", "/alerts/silences", silence)
  expect((await displays(cluster)).page).toContain("by ada: new switch, until")
  advance(61)
  expect((await shown(cluster)).silences).toEqual([])
})

it("names the release of agents that send no verdict, and forecasts nothing for them", async () => {
  const cluster = await TestCluster.create()
  for (const id of [1, 11])
    await report(cluster, id, { web: id === 1 ? "running" : "stopped" }, [], { verdict: undefined })
  const { verdict, services, nodes } = await shown(cluster)
  expect(verdict).toMatchObject({
    condition: "unknown",
    answers: [],
    why: expect.stringContaining("before release 0.3.0"),
  })
  expect(services).toMatchObject([{ state: "running", owner: "1" }])
  expect(nodes.filter(({ ifLost }) => ifLost !== undefined)).toEqual([])
})

it("[A2] keeps a verdict whose overview it cannot read", async () => {
  const cluster = await TestCluster.create()
  await linked(cluster, "a", { ...threatened, overview: { verdict: "later" } as never })
  expect((await shown(cluster)).verdict).toMatchObject({ kind: "degraded", fix: "quorumbeat node online a2" })
})

it("shows the words of a node as text", async () => {
  const cluster = await TestCluster.create()
  await linked(cluster, "a", { ...threatened, problems: [{ text: "<b>one</b>\n\u001b[2Jtwo" }] })
  const { api, page } = await displays(cluster)
  expect(api?.problems).toEqual([{ text: "<b>one</b> [2Jtwo" }])
  expect(page).not.toContain("<b>one")
})
