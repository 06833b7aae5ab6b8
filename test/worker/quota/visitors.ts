/** A healthy cluster as it is run in production, and the requests that it gets all day. */
import { createExecutionContext } from "cloudflare:test"
import { expect, vi } from "vitest"
import { entryOfKind } from "../../../protocol/events/catalogue.ts"
import { millis, siteId, wallTime } from "../../../protocol/units.ts"
import type { Reply, ReportedEvent } from "../../../protocol/witness/summaries.ts"
import worker from "../../../worker/index.ts"
import { mandate } from "../../unit/worker/arbiter/builder.ts"
import { environment, send, sendAsOperator, TestCluster } from "../witness-client.ts"
import type { Visit } from "./platform.ts"

export const minute = 60_000
export const day = 86_400_000
export const receiver = `[[receiver]]\nname = "oncall"\nkind = "pagerduty"\nrouting_key = "${"k".repeat(32)}"\n`

const origin = "https://witness.example"

export interface Healthy {
  readonly cluster: TestCluster
  /** With scope `read`. */
  readonly credential: string
  /** The time between keepalives that the witness asks for. */
  readonly quiet: number
}

/** Two sites of two nodes, with a ticket, an alert receiver and three credentials. */
export async function healthyCluster(rules = receiver): Promise<Healthy> {
  const cluster = await TestCluster.create()
  await cluster.rules(rules)
  let credential = ""
  for (const name of ["ada", "ben", "monitoring"]) {
    ;({ credential } = await cluster.ask<{ credential: string }>("POST", "/credentials", {
      name,
      scope: "read",
    }))
  }
  await keepalive(cluster, 1, [mandate("a", 1, { ttl: millis(1) })])
  const { quiet = 0 } = await keepalive(cluster, 11)
  return { cluster, credential, quiet }
}

export function keepalive(
  cluster: TestCluster,
  node: number,
  claims: ReturnType<typeof mandate>[] = [],
): Promise<Reply> {
  const hears = [siteId(node > 10 ? "a" : "b")]
  return cluster
    .node(node)
    .post(claims, { state: { voice: "held", tickets: [], nodes: [], services: [], hears } })
}

/** Repeats `act`, first after the share `phase` of the interval. */
export function repeated(every: number, phase: number, act: () => Promise<unknown>): Visit {
  return { at: Date.now() + Math.ceil(every * phase), every, act }
}

/** The posts of healthy agents, whose rates `test/simulation/quorum/quiet-witness.test.ts` shows. */
export function agents({ cluster, quiet }: Healthy, phase = 0.5): readonly Visit[] {
  return [
    repeated(quiet, phase, () => keepalive(cluster, 1)),
    repeated(10 * quiet, phase, () => keepalive(cluster, 11)),
    repeated(60 * minute, phase, () => keepalive(cluster, 2)),
    repeated(60 * minute, phase, () => keepalive(cluster, 12)),
  ]
}

export const cron = (): Promise<void> =>
  worker.scheduled({ cron: "* * * * *" } as ScheduledController, environment)

export async function scrape({ cluster, credential }: Healthy): Promise<string> {
  const headers = { authorization: `Bearer ${credential}` }
  const response = await send(`/v1/clusters/${cluster.name}/metrics`, { headers })
  expect(response.status).toBe(200)
  return response.text()
}

/** Signs in to the dashboard, and returns a function that polls a page as the browser does. */
export async function openDashboard({ cluster, credential }: Healthy) {
  const browse = (path: string, init: RequestInit): Promise<Response> | Response =>
    worker.fetch(
      new Request(`${origin}/dashboard/${path}`, { redirect: "manual", ...init }),
      environment,
      createExecutionContext(),
    )
  const body = new URLSearchParams({ cluster: cluster.name, credential })
  const signedIn = await browse("sign-in", {
    method: "POST",
    body,
    headers: { origin, host: "witness.example" },
  })
  const cookie = signedIn.headers.get("set-cookie")?.split(";")[0] ?? ""
  return async (page: string): Promise<{ live: { idleEvery: number } }> => {
    const response = await browse(`${cluster.name}/data?page=${page}`, { headers: { cookie } })
    expect(response.status, page).toBe(200)
    return response.json()
  }
}

interface Usage {
  readonly plan: string
  readonly percent: number
  readonly used: { requests: number; rows_read: number; rows_written: number }
  readonly runs_out_at_ms?: number
  readonly clusters: readonly { cluster: string }[]
}

export const usage = async (): Promise<Usage> => (await sendAsOperator("/v1/witness/usage")).json()

export async function healthyClusters(count: number): Promise<readonly [Healthy, ...Healthy[]]> {
  const all: [Healthy, ...Healthy[]] = [await healthyCluster()]
  while (all.length < count) all.push(await healthyCluster())
  return all
}

let events = 0

/** The next event of node 1. */
export function eventOf(kind: string, subject: string): ReportedEvent {
  events += 1
  const { severity } = entryOfKind(kind, "info")
  return { id: `1-1-${events}`, kind, subject, severity, at: wallTime(Date.now()), detail: "" }
}

/** The bodies that receivers get from now on. */
export function watchPager(): readonly string[] {
  const pages: string[] = []
  vi.spyOn(globalThis, "fetch").mockImplementation(async (_url, init) => {
    pages.push(String(init?.body))
    return new Response("{}", { status: 202 })
  })
  return pages
}
