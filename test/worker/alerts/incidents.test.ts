/**
 * [A6] [A8] Incidents in the real runtime when reports come late, twice or from another node, and when a
 * receiver refuses for hours.
 */
import { evictDurableObject, runDurableObjectAlarm } from "cloudflare:test"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import {
  epoch,
  incarnation,
  nodeId,
  type SiteId,
  serviceName,
  siteId,
  wallTime,
} from "../../../protocol/units.ts"
import type { ReportedEvent, Summary } from "../../../protocol/witness/summaries.ts"
import { TestCluster } from "../witness-client.ts"

const start = Date.UTC(2040, 0, 1)
beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: start })
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

function advance(seconds: number): void {
  vi.setSystemTime(Date.now() + seconds * 1_000)
}

/** An event that `origin` noticed, as its number `number` since its start. */
function event(origin: number, number: number, kind: string, subject: string): ReportedEvent {
  return {
    id: `${origin}-1-${number}`,
    kind,
    subject,
    severity: kind.endsWith("up") || kind.endsWith("ok") ? "info" : "warning",
    at: wallTime(start),
    detail: "",
  }
}

/** What a member reports about site `a`: its members with their starts, and other facts. */
function report(
  members: Readonly<Record<number, number>>,
  more: Partial<Summary["state"]> = {},
): Partial<Summary> {
  const ring = { sequence: 5, representative: nodeId(1), incarnation: incarnation(1) }
  return {
    view: { ring, members: Object.keys(members).map((id) => nodeId(Number(id))) },
    state: {
      ...{ voice: "held", tickets: [], services: [] },
      nodes: [1, 2].map((id) => {
        const start = members[id]
        return start === undefined
          ? { node: nodeId(id), state: "down" as const }
          : {
              node: nodeId(id),
              state: "alive" as const,
              incarnation: incarnation(start),
              uplink: "ok" as const,
            }
      }),
      ...more,
    },
  }
}

async function live(cluster: TestCluster): Promise<readonly string[]> {
  const { incidents } = await cluster.describe()
  return incidents.map(({ kind, subject, state }) => `${kind} ${subject}: ${state}`)
}

const fast = 'group_wait = "0s"\n[kind.node-down]\nclear = "0s"\n[kind.link-down]\nfor = "0s"\nclear = "0s"\n'

async function clusterWith(rules = fast): Promise<TestCluster> {
  const cluster = await TestCluster.create({ dead_man_ms: 3_600_000 })
  await cluster.rules(rules)
  return cluster
}

describe("[A6] an incident lasts as long as its cause", () => {
  it("a node that came back while its neighbour could not post is not down", async () => {
    const cluster = await clusterWith()
    const late = event(1, 4, "node-down", "2")
    await cluster.node(2).post([], report({ 1: 1, 2: 2 }))
    await cluster.node(2).post([], { ...report({ 1: 1, 2: 2 }), events: [late] })
    expect(await live(cluster)).toEqual([])
    const { incidents } = await cluster.ask<{ incidents: { state: string }[] }>(
      "GET",
      "/alerts/incidents?state=all",
    )
    expect(incidents, "but it is on record").toMatchObject([{ kind: "node-down", state: "resolved" }])
  })

  it("an older report that a node is up does not end the incident, a current one does", async () => {
    const cluster = await clusterWith()
    await cluster.node(1).post([], report({ 1: 1, 2: 1 }))
    await cluster.node(1).post([], { ...report({ 1: 1 }), events: [event(1, 9, "node-down", "2")] })
    await cluster.node(1).post([], { ...report({ 1: 1 }), events: [event(2, 3, "node-up", "2")] })
    expect(await live(cluster)).toEqual(["node-down node 2: open"])
    await cluster.node(1).post([], report({ 1: 1, 2: 2 }))
    expect(await live(cluster)).toEqual([])
  })

  it("an event that two nodes post is processed once", async () => {
    const cluster = await clusterWith()
    const down = event(1, 4, "link-down", "1-2 link 1")
    await cluster.node(1).post([], { events: [down] })
    await cluster.node(1).post([], { events: [event(1, 5, "link-up", "1-2 link 1")] })
    await cluster.node(2).post([], { events: [down] })
    expect(await live(cluster)).toEqual([])
  })

  it("of two events that one node noticed the later one counts, whichever arrives first", async () => {
    const cluster = await clusterWith()
    await cluster.node(2).post([], { events: [event(1, 5, "link-up", "1-2 link 1")] })
    await cluster.node(1).post([], { events: [event(1, 4, "link-down", "1-2 link 1")] })
    expect(await live(cluster)).toEqual([])
    await cluster.node(1).post([], { events: [event(1, 8, "link-down", "1-2 link 1")] })
    await cluster.node(2).post([], { events: [event(1, 7, "link-up", "1-2 link 1")] })
    expect(await live(cluster)).toEqual(["link-down link 1-2 link 1: open"])
  })

  it("a node that does not report any more can reach the witness as far as its neighbour knows", async () => {
    const cluster = await clusterWith('[kind.witness-unreachable]\nfor = "0s"\nclear = "0s"\n')
    const lost = event(2, 4, "witness-unreachable", "2")
    const cutOff = report({ 1: 1, 2: 1 })
    const nodes = cutOff.state?.nodes.map((each) =>
      each.node === 2 ? { ...each, uplink: "failing" as const } : each,
    )
    await cluster.node(1).post([], { ...report({ 1: 1, 2: 1 }, { nodes: nodes ?? [] }), events: [lost] })
    expect(await live(cluster)).toEqual(["witness-unreachable node 2: open"])
    await cluster.node(1).post([], report({ 1: 1, 2: 1 }))
    expect(await live(cluster)).toEqual([])
  })

  it("what a node reported about itself ends some time after its next start, also in an object that slept", async () => {
    const cluster = await clusterWith()
    await cluster.node(1).post([], { ...report({ 1: 1, 2: 1 }), events: [event(2, 4, "gate-missing", "2")] })
    await evictDurableObject(cluster.stub)
    await cluster.node(1).post([], report({ 1: 1, 2: 2 }))
    expect(await live(cluster)).toEqual(["gate-missing node 2: clearing"])
    advance(601)
    await runDurableObjectAlarm(cluster.stub)
    expect(await live(cluster)).toEqual([])
  })

  it("other sites, tickets and services are judged by the latest reports too", async () => {
    const cluster = await clusterWith()
    const hears = (...sites: readonly string[]): readonly SiteId[] => sites.map(siteId)
    const events = [
      event(1, 1, "site-unreachable", "b"),
      event(1, 2, "mandate-lost", "main/a"),
      event(1, 3, "service-failed", "pump"),
    ]
    await cluster.node(1).post([], { ...report({ 1: 1, 2: 1 }, { hears: [] }), events })
    expect(await live(cluster)).toHaveLength(3)
    const pump = { name: serviceName("pump"), state: "running", owner: nodeId(1), epoch: epoch(1) }
    const tickets = [{ ticket: "main" as never, epoch: epoch(2), held: true }]
    await cluster.node(1).post([], report({ 1: 1, 2: 1 }, { hears: hears("b"), tickets, services: [pump] }))
    advance(60)
    await runDurableObjectAlarm(cluster.stub)
    // An outage that was over before its page is kept for longer.
    expect(await live(cluster)).toEqual(["service-failed service pump: clearing"])
    advance(75)
    await runDurableObjectAlarm(cluster.stub)
    expect(await live(cluster)).toEqual([])
  })

  it("what a lost site held does not end an incident at the site that took over", async () => {
    const cluster = await clusterWith()
    const pump = { name: serviceName("pump"), state: "running", owner: nodeId(11), epoch: epoch(1) }
    const tickets = [{ ticket: "main" as never, epoch: epoch(1), held: true }]
    await cluster.node(11).post([], report({ 11: 1 }, { tickets, services: [pump] }))
    advance(600)
    const events = [event(1, 2, "mandate-lost", "main/a"), event(1, 3, "service-failed", "pump")]
    await cluster.node(1).post([], { ...report({ 1: 1, 2: 1 }), events })
    advance(3)
    await runDurableObjectAlarm(cluster.stub)
    expect(await live(cluster)).toEqual([
      "mandate-lost ticket main/a: open",
      "service-failed service pump: open",
    ])
  })

  it("a late report that writes wait ends once another node runs the service", async () => {
    const cluster = await clusterWith(`${fast}[kind.service-stalled]\nclear = "0s"\n`)
    const runsOn = (owner: number): Partial<Summary> => {
      const service = { name: serviceName("db"), state: "running", owner: nodeId(owner), epoch: epoch(1) }
      return report({ 1: 1, 2: 1 }, { services: [service] })
    }
    await cluster.node(1).post([], { ...runsOn(1), events: [event(1, 4, "service-stalled", "db")] })
    await cluster.node(1).post([], runsOn(1))
    expect(await live(cluster)).toContain("service-stalled service db: open")
    await cluster.node(1).post([], runsOn(2))
    await cluster.node(1).post([], { ...runsOn(2), events: [event(1, 9, "service-stalled", "db")] })
    expect(await live(cluster)).not.toContain("service-stalled service db: open")
  })

  const web = (state: string) =>
    report(
      { 1: 1, 2: 1 },
      { services: [{ name: serviceName("web"), state, owner: nodeId(1), epoch: epoch(1) }] },
    )

  it("a node that leaves twice under the same ring sequence is down twice", async () => {
    const cluster = await clusterWith()
    for (let round = 0; round < 2; round += 1) {
      advance(1)
      await cluster.node(1).post([], report({ 1: 1, 2: 1 }))
      expect(await live(cluster)).toEqual([])
      await cluster.node(1).post([], report({ 1: 1 }))
      expect(await live(cluster)).toEqual(["node-down node 2: open"])
    }
  })

  it("two failovers under one ticket epoch, hours apart, are two incidents in the history", async () => {
    const cluster = await clusterWith()
    for (const owner of [1, 2, 1]) {
      const services = [{ name: serviceName("web"), state: "running", owner: nodeId(owner), epoch: epoch(1) }]
      await cluster.node(1).post([], report({ 1: 1, 2: 1 }, { services }))
      for (const seconds of [1_000, 4_000]) {
        advance(seconds)
        await cluster.node(1).post([], report({ 1: 1, 2: 1 }, { services }))
        await runDurableObjectAlarm(cluster.stub)
      }
    }
    const { incidents } = await cluster.ask<{ incidents: { kind: string }[] }>(
      "GET",
      "/alerts/incidents?state=all",
    )
    expect(incidents.filter(({ kind }) => kind === "takeover")).toHaveLength(2)
  })

  it("a service that was down only between two posts is not down", async () => {
    const cluster = await clusterWith()
    await cluster.node(1).post([], web("running"))
    await cluster.node(1).post([], { ...web("running"), events: [event(1, 4, "service-down", "web")] })
    expect(await live(cluster)).toEqual([])
  })

  it("incidents about a service end when it is removed, but not those about a clone", async () => {
    const cluster = await clusterWith()
    const events = ["pointer-unable", "service-failed", "service-waits"].map((kind, at) =>
      event(1, at, kind, "web"),
    )
    await cluster
      .node(1)
      .post([], { ...web("stopped"), events: [...events, event(1, 9, "service-unable", "dns")] })
    expect(await live(cluster)).toHaveLength(4)
    advance(5)
    await evictDurableObject(cluster.stub)
    await cluster.node(1).post([], report({ 1: 1, 2: 1 }))
    expect(await live(cluster)).toEqual(["service-unable service dns: open"])
  })

  it("incidents about a link or a ticket end when its other end or the ticket is removed", async () => {
    const cluster = await clusterWith()
    expect((await cluster.configure({ version: 2, tickets: ["main", "db"] })).status).toBe(200)
    const events = [
      event(1, 1, "link-down", "1-2/0"),
      event(1, 2, "mandate-lost", "db/a"),
      event(1, 3, "node-late", "2"),
    ]
    await cluster.node(1).post([], { events })
    expect(await live(cluster)).toHaveLength(3)
    const { nodes } = cluster.configuration() as { nodes: { node: number }[] }
    await cluster.configure({ version: 3, nodes: nodes.filter(({ node }) => node !== 2) })
    await cluster.node(1).post()
    expect(await live(cluster)).toEqual([])
  })

  it("incidents about a node end when it is removed from the configuration", async () => {
    const cluster = await clusterWith()
    await cluster.node(1).post([], report({ 1: 1, 2: 1 }))
    await cluster.node(1).post([], { ...report({ 1: 1 }), events: [event(1, 9, "node-down", "2")] })
    expect(await live(cluster)).toHaveLength(1)
    const all = cluster.configuration({ version: 2 }) as {
      readonly nodes: readonly { readonly node: number }[]
    }
    await cluster.configure({ version: 2, nodes: all.nodes.filter(({ node }) => node !== 2) })
    await cluster.node(1).post([], report({ 1: 1 }))
    expect(await live(cluster)).toEqual([])
  })
})

describe("[A8] a receiver that refuses for hours", () => {
  const receivers = ["ntfy", "pager"].map(
    (name) =>
      `[[receiver]]\nname = "${name}"\nkind = "ntfy"\ntopic = "t"\nurl = "https://${name}.example.com"\n`,
  )
  const rules = `group_wait = "0s"\n${receivers.join("")}[[route]]\nreceivers = ["ntfy"]\n`

  it("is an incident on the others after minutes, and they get what only it would get", async () => {
    const sent: string[] = []
    vi.spyOn(globalThis, "fetch").mockImplementation(async (url, init) => {
      const [name = ""] = new URL(String(url)).hostname.split(".")
      if (name === "ntfy") return new Response("{}", { status: 429, headers: { "retry-after": "3600" } })
      sent.push(JSON.parse(String(init?.body)).title)
      return new Response('{"id":"1"}')
    })
    const cluster = await clusterWith(rules)
    await cluster.node(1).post([], { events: [event(1, 1, "service-failed", "pump")] })
    await runDurableObjectAlarm(cluster.stub)
    advance(179)
    await evictDurableObject(cluster.stub)
    await runDurableObjectAlarm(cluster.stub)
    expect(sent).toEqual([])
    advance(1)
    for (let run = 0; run < 2; run += 1) await runDurableObjectAlarm(cluster.stub)
    expect(sent.toSorted()).toEqual([
      expect.stringContaining("service pump has failed"),
      expect.stringContaining("receiver ntfy does not accept notifications"),
    ])
    const { receivers: shown } = await cluster.ask<{ receivers: { failing?: string }[] }>(
      "GET",
      "/alerts/rules",
    )
    expect(shown[0]?.failing).toContain("status 429")
  })

  it("[A17] if no receiver gets its notifications, the second monitor hears nothing and pages", async () => {
    const beats: number[] = []
    vi.spyOn(globalThis, "fetch").mockImplementation(async (url) => {
      if (!String(url).includes("monitor")) return new Response("{}", { status: 429 })
      beats.push((Date.now() - start) / 1_000)
      return new Response()
    })
    const heartbeat = '[heartbeat]\nurl = "https://monitor.example.com/ping"\nevery = "60s"\n'
    const cluster = await clusterWith(`group_wait = "0s"\n${receivers.join("")}${heartbeat}`)
    await cluster.node(1).post([], { events: [event(1, 1, "service-failed", "pump")] })
    for (let minute = 0; minute < 8; minute += 1) {
      await runDurableObjectAlarm(cluster.stub)
      advance(60)
    }
    expect(beats).toEqual([0, 60, 120])
  })
})

it("rules and silences that never match are stored with a warning", async () => {
  const cluster = await clusterWith()
  const receiver = '[[receiver]]\nname = "nt"\nkind = "ntfy"\ntopic = "t"\n'
  const answer = await cluster.rules(`${receiver}[[route]]\nreceivers = ["nt"]\nmatch = ['site="c"']\n`)
  expect(JSON.parse(answer)).toMatchObject({
    stored: true,
    changed: true,
    warnings: [
      expect.stringContaining("ntfy.sh rate-limits"),
      expect.stringContaining('there is no site "c"'),
    ],
  })
  const silence = {
    match: ['severity="Critical"'],
    author: "ann",
    reason: "x",
    ends_at_ms: Date.now() + 1_000,
  }
  expect(await cluster.ask("POST", "/alerts/silences", silence)).toMatchObject({
    warnings: [expect.stringContaining('did you mean severity="critical"?')],
  })
  expect(await cluster.ask("POST", "/alerts/silences", { ...silence, ends_at_ms: 1 }, 400)).toMatchObject({
    error: { message: expect.stringMatching(/ends_at_ms: the silence would already be over; .* duration$/) },
  })
})
