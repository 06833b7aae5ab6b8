/** The operator's API: alerts, credentials, and the separation of clusters. */

import { evictDurableObject, runDurableObjectAlarm } from "cloudflare:test"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { wallTime } from "../../protocol/units.ts"
import type { ReportedEvent } from "../../protocol/witness/summaries.ts"
import { registryName } from "../../worker/cluster/cluster.ts"
import { credentialsMax } from "../../worker/cluster/credentials.ts"
import { apiRoutes } from "../../worker/http/api.ts"
import { postLimit } from "../../worker/http/rate-limit.ts"
import { mandate, tag } from "../unit/worker/arbiter/builder.ts"
import { environment, send, TestCluster } from "./witness-client.ts"

const start = Date.UTC(2040, 0, 1)
const rules =
  'group_wait = "0s"\n[[receiver]]\nname = "pager"\nkind = "pagerduty"\nrouting_key = "e93facc04764012d7bfb002500d5d1a6"\n'

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: start })
  vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("{}", { status: 202 }))
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

let serial = 0

async function report(cluster: TestCluster, kind: string, subject = "pump"): Promise<void> {
  serial += 1
  const at = wallTime(Date.now())
  const event: ReportedEvent = { id: `o${serial}`, kind, subject, severity: "critical", at, detail: "" }
  await cluster.node(1).post([], { events: [event] })
}

interface Listed {
  readonly incidents: readonly {
    id: string
    state: string
    kind: string
    title: string
    acknowledged_by?: string
  }[]
}

async function only(cluster: TestCluster): Promise<Listed["incidents"][number]> {
  const { incidents } = await cluster.ask<Listed>("GET", "/alerts/incidents")
  const [incident] = incidents
  if (incident === undefined || incidents.length > 1) throw new Error(JSON.stringify(incidents))
  return incident
}

async function created(settings: object = {}): Promise<TestCluster> {
  const cluster = await TestCluster.create({ dead_man_ms: 3_600_000, ...settings })
  await cluster.rules(rules)
  return cluster
}

describe("incidents", () => {
  it("are listed, acknowledged and resolved, and the pager gets each change", async () => {
    const cluster = await created()
    await report(cluster, "service-failed")
    await runDurableObjectAlarm(cluster.stub)
    const { id } = await only(cluster)
    await cluster.ask("POST", `/alerts/incidents/${id.slice(0, 8)}/acknowledge`, { by: "ann" })
    expect(await only(cluster)).toMatchObject({ state: "acknowledged", acknowledged_by: "ann" })
    await runDurableObjectAlarm(cluster.stub)
    await cluster.ask("POST", `/alerts/incidents/${id}/resolve`, { by: "ann" })
    await cluster.ask("POST", `/alerts/incidents/${id}/resolve`, { by: "ann" }, 409)
    await cluster.ask("POST", "/alerts/incidents/ffffffff/resolve", { by: "ann" }, 404)
    await cluster.ask("POST", `/alerts/incidents/${id}/acknowledge`, {}, 400)
    for (let run = 0; run < 3; run += 1) await runDurableObjectAlarm(cluster.stub)
    const actions = vi.mocked(fetch).mock.calls.map(([, init]) => JSON.parse(String(init?.body)).event_action)
    expect(actions).toEqual(["trigger", "acknowledge", "resolve"])
  })

  it("[A10] are explained: which notifications were sent, which were not, and why", async () => {
    const cluster = await created()
    const silence = await cluster.ask<{ id: string }>("POST", "/alerts/silences", {
      match: ['kind="service-failed"'],
      author: "ann",
      reason: "maintenance of the pump",
      ends_at_ms: start + 3_600_000,
    })
    await report(cluster, "service-failed")
    const { id } = await only(cluster)
    const text = async (): Promise<string> =>
      JSON.stringify(await cluster.ask("GET", `/alerts/incidents/${id.slice(0, 10)}`))
    expect(await text()).toContain(`silence ${silence.id} by ann: maintenance of the pump`)
    expect(fetch).not.toHaveBeenCalled()
    await cluster.ask("DELETE", `/alerts/silences/${silence.id}`)
    await cluster.ask("DELETE", `/alerts/silences/${silence.id}`, undefined, 404)
    await runDurableObjectAlarm(cluster.stub)
    expect(await text()).toMatch(/sent; the next repeat is not due yet.*sent: trigger/)
    expect(await text()).toContain('"status":202')
  })

  it("keep their history, also after they are resolved", async () => {
    const cluster = await created()
    await report(cluster, "service-failed")
    const { id } = await only(cluster)
    await cluster.ask("POST", `/alerts/incidents/${id}/resolve`, { by: "ann" })
    vi.setSystemTime(start + 8 * 3_600_000)
    await report(cluster, "service-failed", "valve")
    const { incidents } = await cluster.ask<Listed>("GET", "/alerts/incidents?state=all")
    expect(incidents.map(({ title, state }) => `${state} ${title}`)).toEqual([
      "open service valve has failed",
      "resolved service pump has failed",
    ])
    expect(JSON.stringify(await cluster.ask("GET", `/alerts/incidents/${id}`))).toContain("resolved by ann")
  })
})

it.each([
  ["service-lapsed", "service-started", 60_000],
  ["dual-active", "dual-active-ended", 0],
])("[A6] %s that had ended before its report is sent once, as over", async (kind, end, age) => {
  const cluster = await created()
  const common = { subject: "pump", severity: "critical", at: wallTime(start - age), detail: "" } as const
  const events = [
    { ...common, id: "1-1-1", kind },
    { ...common, id: "1-1-2", kind: end },
  ]
  await cluster.node(1).post([], { events })
  for (const later of [1_000, 20_000]) {
    vi.setSystemTime(start + later)
    await runDurableObjectAlarm(cluster.stub)
  }
  const sent = vi.mocked(fetch).mock.calls.map(([, init]) => init?.body)
  expect(sent).toEqual([expect.stringContaining("already over")])
})

it("[W24] a deleted cluster's older file is refused, but not its newest one or a new cluster", async () => {
  const [cluster, other] = [await TestCluster.create({ version: 3 }), await TestCluster.unregistered()]
  await cluster.ask("DELETE", "")
  const stale = await cluster.configure({ version: 2 })
  expect([stale.status, await stale.text()]).toEqual([409, expect.stringContaining("had version 3")])
  expect((await cluster.configure({ version: 3 })).status).toBe(201)
  await cluster.ask("DELETE", "")
  expect((await cluster.configure(other.configuration())).status).toBe(201)
})

describe("rules", () => {
  it("have errors with line numbers, and are not stored with an error", async () => {
    const cluster = await created()
    const answer = await cluster.rules('group_wait = "soon"\n[[route]]\nreceivers = ["nobody"]\n', 400)
    expect(JSON.parse(answer).error.message).toContain(
      '1:1: group_wait: expected a duration, for example "30s"',
    )
    const shown = await cluster.ask<{ receivers: object[] }>("GET", "/alerts/rules")
    expect(shown.receivers).toMatchObject([{ name: "pager", kind: "pagerduty", routing_key: "...d1a6" }])
  })

  it("can be tried on the events of the last seven days, which are listed by page", async () => {
    const cluster = await created()
    await report(cluster, "service-failed", "too old")
    vi.setSystemTime(start + 8 * 86_400_000)
    for (const subject of ["pump", "valve", "fan"]) await report(cluster, "service-failed", subject)
    interface Page {
      readonly events: readonly {
        id: string
        kind: string
        subject: string
        site: string
        recorded_at_ms: number
      }[]
      readonly next?: string
    }
    const subjects: string[] = []
    let pages = 0
    for (let next: string | undefined = ""; next !== undefined;) {
      const page: Page = await cluster.ask("GET", `/alerts/events?limit=2&after=${encodeURIComponent(next)}`)
      pages += 1
      subjects.push(...page.events.map(({ subject }) => subject))
      for (const event of page.events)
        expect(event).toMatchObject({ kind: "service-failed", site: "a", recorded_at_ms: Date.now() })
      next = page.next
    }
    expect([subjects.toSorted(), pages]).toEqual([["fan", "pump", "valve"], 2])
  })
})

describe("[A12] credentials", () => {
  async function credential(
    cluster: TestCluster,
    scope: string,
    days?: number,
  ): Promise<{ id: string; text: string }> {
    const made = await cluster.ask<{ id: string; credential: string }>("POST", "/credentials", {
      name: `for-${scope}`,
      scope,
      expires_in_days: days,
    })
    return { id: made.id, text: made.credential }
  }

  function status(cluster: TestCluster, text: string, path: string, method = "GET"): Promise<number> {
    const headers = { authorization: `Bearer ${text}`, "content-type": "application/json" }
    return send(`/v1/clusters/${cluster.name}${path}`, { method, headers }).then(
      (response) => response.status,
    )
  }

  it("allow what their scope allows, in their own cluster only", async () => {
    const [one, two] = [await created(), await created()]
    const reader = await credential(one, "read")
    const operator = await credential(one, "operate")
    expect(await status(one, reader.text, "/alerts/incidents")).toBe(200)
    expect(await status(one, reader.text, "")).toBe(200)
    expect(await status(one, reader.text, "/alerts/receivers/pager/test", "POST")).toBe(403)
    expect(await status(one, operator.text, "/alerts/receivers/pager/test", "POST")).toBe(200)
    expect(await status(one, operator.text, "/credentials")).toBe(403)
    expect(await status(one, operator.text, "", "DELETE")).toBe(403)
    expect(await status(two, operator.text, "/alerts/incidents")).toBe(403)
    expect(await status(one, `${operator.text.slice(0, -1)}x`, "/alerts/incidents")).toBe(403)
  })

  it("expire, can be revoked, and are stored as hashes", async () => {
    const cluster = await created()
    const short = await credential(cluster, "read", 1)
    const long = await credential(cluster, "read")
    vi.setSystemTime(start + 86_400_000)
    expect(await status(cluster, short.text, "")).toBe(403)
    expect(await status(cluster, long.text, "")).toBe(200)
    await cluster.ask("DELETE", `/credentials/${long.id}`)
    expect(await status(cluster, long.text, "")).toBe(403)
    expect(JSON.stringify(await cluster.ask("GET", "/credentials"))).not.toContain("hash")
  })

  it("[A16] that have expired make room for new ones", async () => {
    const cluster = await created()
    const first = await credential(cluster, "read", 1)
    const second = await credential(cluster, "read", 2)
    for (let count = 2; count < credentialsMax; count += 1) await credential(cluster, "read")
    await expect(credential(cluster, "read")).rejects.toThrow("limit-reached")
    for (const day of [1.5, 3]) {
      vi.setSystemTime(start + day * 86_400_000)
      await runDurableObjectAlarm(cluster.stub)
    }
    await credential(cluster, "read")
    const listed = JSON.stringify(await cluster.ask("GET", "/credentials"))
    expect([listed.includes(first.id), listed.includes(second.id)]).toEqual([false, true])
    await credential(cluster, "read")
    await expect(credential(cluster, "read")).rejects.toThrow("limit-reached")
  })

  it("[A16] raise an incident before they expire, which ends when they expire or are revoked", async () => {
    const cluster = await created()
    const alarm = async (day: number): Promise<void> => {
      vi.setSystemTime(start + day * 86_400_000)
      await runDurableObjectAlarm(cluster.stub)
    }
    const incidents = async () => {
      const { incidents: all } = await cluster.ask<{
        incidents: { kind: string; subject: string; state: string }[]
      }>("GET", "/alerts/incidents?state=all")
      return all
        .filter(({ kind }) => kind.startsWith("credential"))
        .map(({ subject, state }) => `${subject}: ${state}`)
        .toSorted()
    }
    const year = await credential(cluster, "operate", 365)
    const month = await credential(cluster, "read", 30)
    const ever = await credential(cluster, "admin")
    await alarm(15)
    expect(await incidents()).toEqual([])
    await alarm(16)
    expect(await incidents(), "two weeks are left").toEqual([`credential for-read (${month.id}): open`])
    await alarm(21)
    await evictDurableObject(cluster.stub)
    await alarm(30)
    expect(await incidents()).toEqual([`credential for-read (${month.id}): resolved`])
    await alarm(351.5)
    await cluster.ask("DELETE", `/credentials/${year.id}`)
    await cluster.ask("DELETE", `/credentials/${ever.id}`)
    expect(await incidents()).toEqual([
      `credential for-operate (${year.id}): resolved`,
      `credential for-read (${month.id}): resolved`,
    ])
    const shown = JSON.stringify(await cluster.ask("GET", "/credentials"))
    expect(shown).not.toContain("told")
    await cluster.ask("DELETE", `/credentials/${year.id}`, undefined, 404)
  })

  it("every route refuses requests without a credential or with too small a scope", async () => {
    const cluster = await created()
    const reader = await credential(cluster, "read")
    for (const { method, path, scope } of apiRoutes) {
      const url = path.replaceAll(/\{\w+\}/g, "x")
      const bare = await send(`/v1/clusters/${cluster.name}${url}`, { method: method.toUpperCase() })
      expect(bare.status, `${method} ${path}`).toBe(401)
      if (scope !== "read")
        expect(await status(cluster, reader.text, url, method.toUpperCase()), `${method} ${path}`).toBe(403)
    }
  })
})

describe("separate clusters", () => {
  it("documents with a revoked key are refused", async () => {
    const cluster = await created()
    await cluster.node(1).post()
    await cluster.ask("POST", "/nodes/1/revoke")
    const document = await cluster.node(1).sign(cluster.node(1).summary())
    expect((await cluster.postRaw([document])).status).toBe(401)
    expect(await cluster.node(11).post(), "[W17] other nodes hear of it").toMatchObject({ refused: [1] })
    await cluster.ask("POST", "/nodes/99/revoke", undefined, 404)
  })

  it("[A13] a deleted cluster keeps its epochs; if it is created again, it has a new incarnation and grants higher epochs", async () => {
    const cluster = await created()
    await cluster.node(1).claim(mandate("a", 7))
    const previous = cluster.witness
    await cluster.ask("DELETE", "")
    expect(await environment.CLUSTER.getByName(registryName).registeredClusters()).not.toContain(cluster.name)
    const document = await cluster.node(1).sign(cluster.node(1).summary())
    expect((await cluster.postRaw([document])).status).toBe(404)
    await cluster.ask("GET", "", undefined, 404)
    const again: { witness: string; created: boolean } = await (await cluster.configure()).json()
    expect(again.created).toBe(true)
    expect(again.witness, "nodes put it into quarantine until an operator accepts it").not.toBe(previous)
    const reply = await cluster.node(1).post([], { challenge: again.witness })
    expect(reply.witness).toBe(again.witness)
    expect(reply.leases.find(({ name }) => name === "mandate:main")).toMatchObject({ epoch: 7 })
    const seen = tag(7, 1)
    const refused = await cluster.node(11).claim(mandate("b", 3, { seen }), { challenge: again.witness })
    expect(refused.kind).toBe("refused")
    expect(await cluster.ask("GET", "/alerts/rules")).toMatchObject({ receivers: [] })
  })

  it("a cluster that sends too many requests is refused, another one is not", async () => {
    const [loud, quiet] = [await created(), await created()]
    const document = await loud.node(1).sign(loud.node(1).summary())
    const statuses = new Set<number>()
    for (let post = 0; post <= postLimit.burst; post += 1)
      statuses.add((await loud.postRaw([document])).status)
    expect(statuses).toContain(429)
    await quiet.node(1).post()
  })
})
