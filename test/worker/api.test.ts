/** The API for other programs: pagination, and conformance to HTTP. */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { wallTime } from "../../protocol/units.ts"
import type { Environment } from "../../worker/common/environment.ts"
import { apiRoutes } from "../../worker/http/api.ts"
import { environment, operatorCredential, send, sendAsOperator, TestCluster } from "./witness-client.ts"

// No receiver is ever reached.
beforeEach(() => {
  vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("{}", { status: 202 }))
})
afterEach(() => vi.restoreAllMocks())

interface Page {
  readonly next?: string
  readonly [list: string]: unknown
}

/** All entries of a list, asked for two at a time. */
async function pagesOf(
  cluster: TestCluster,
  path: string,
  list: string,
): Promise<readonly { id: string }[][]> {
  const pages: { id: string }[][] = []
  let next: string | undefined = ""
  while (next !== undefined) {
    const separator = path.includes("?") ? "&" : "?"
    const page: Page = await cluster.ask(
      "GET",
      `${path}${separator}limit=2&after=${encodeURIComponent(next)}`,
    )
    pages.push(page[list] as { id: string }[])
    next = page.next
  }
  return pages
}

async function busyCluster(): Promise<TestCluster> {
  const cluster = await TestCluster.create()
  await cluster.rules(
    'group_by = ["subject"]\ngroup_wait = "0s"\n[[receiver]]\nname = "a"\nkind = "pagerduty"\nrouting_key = "e93facc04764012d7bfb002500d5d1a6"\n',
  )
  const events = ["pump", "valve", "fan", "door", "lamp"].map((subject) => {
    const at = wallTime(Date.now())
    return {
      id: `e-${subject}`,
      kind: "service-failed",
      subject,
      severity: "critical",
      at,
      detail: 'a "b"',
    } as const
  })
  await cluster.node(1).post([], { events })
  for (const reason of ["one", "two", "three"]) {
    await cluster.ask("POST", "/alerts/silences", {
      match: ["kind=other"],
      author: "ann",
      reason,
      ends_at_ms: Date.now() + 3_600_000,
    })
    await cluster.ask("POST", "/credentials", { name: reason, scope: "read" })
  }
  return cluster
}

describe("metrics", () => {
  it("say what the witness knows of the cluster", async () => {
    const cluster = await busyCluster()
    const answer = await sendAsOperator(`/v1/clusters/${cluster.name}/metrics`)
    expect(answer.headers.get("content-type")).toBe("text/plain; version=0.0.4; charset=utf-8")
    const text = await answer.text()
    expect(text).toContain(
      `quorumbeat_incidents{cluster="${cluster.name}",severity="critical",state="open"} 5`,
    )
    expect(text).toMatch(/^quorumbeat_site_heard\{cluster=".*",site="a"\} 1$/m)
  })
})

describe("lists", () => {
  it.each([
    ["/events", "events", 5],
    ["/alerts/events", "events", 5],
    ["/alerts/incidents", "incidents", 5],
    ["/alerts/incidents?state=all", "incidents", 5],
    ["/alerts/deliveries", "deliveries", 5],
    ["/alerts/silences", "silences", 3],
    ["/credentials", "credentials", 3],
  ] as const)("%s: the pages have each entry once", async (path, list, count) => {
    const cluster = await busyCluster()
    const whole: Page = await cluster.ask("GET", path)
    expect(whole.next).toBeUndefined()
    const ids = (whole[list] as { id: string }[]).map(({ id }) => id)
    expect(ids).toHaveLength(count)
    const pages = await pagesOf(cluster, path, list)
    expect(pages.every((page) => page.length <= 2)).toBe(true)
    expect(
      pages
        .flat()
        .map(({ id }) => id)
        .toSorted(),
    ).toEqual(ids.toSorted())
  })

  it("events come as they were reported, the newest first", async () => {
    const cluster = await busyCluster()
    const { events } = await cluster.ask<{ events: object[] }>("GET", "/events?limit=1000")
    expect(events[0]).toMatchObject({
      kind: "service-failed",
      severity: "critical",
      detail: 'a "b"',
      site: "a",
      recorded_at_ms: expect.any(Number),
    })
    expect((await cluster.describe()).events).toEqual(events)
  })

  it("an invalid cursor starts at the beginning of the list", async () => {
    const cluster = await busyCluster()
    const { events } = await cluster.ask<{ events: object[] }>("GET", "/events?after=nonsense")
    expect(events).toHaveLength(5)
  })
})

describe("what HTTP asks for", () => {
  it("a method that a path does not have gets 405 and the methods that it has", async () => {
    const cluster = await TestCluster.create()
    const paths = ["", "/events", "/summaries", "/move", ...apiRoutes.map(({ path }) => path)]
    for (const path of paths) {
      const url = `/v1/clusters/${cluster.name}${path.replaceAll(/\{\w+\}/g, "x")}`
      const response = await sendAsOperator(url, { method: "PATCH" })
      expect(response.status, path).toBe(405)
      expect(response.headers.get("allow"), path).toMatch(/^[A-Z]+(, [A-Z]+)*$/)
    }
    expect((await send("/v1/health", { method: "POST" })).headers.get("allow")).toBe("GET")
  })

  it("401 names the scheme, and 429 says when to come again", async () => {
    const cluster = await TestCluster.create()
    const path = `/v1/clusters/${cluster.name}`
    expect((await send(path)).headers.get("www-authenticate")).toBe('Bearer realm="quorumbeat"')
    let last = await sendAsOperator(path)
    while (last.status === 200) last = await sendAsOperator(path)
    expect([last.status, last.headers.get("retry-after")]).toEqual([429, "1"])
  })
})

describe("pages in a browser", () => {
  const origin = "https://status.example.com"
  const allowing = { ...environment, ALLOWED_ORIGINS: `https://a.example ${origin}/` } as Environment
  const preflight = { method: "OPTIONS", headers: { origin, "access-control-request-method": "GET" } }

  it("of a configured origin may use the API, also when it refuses", async () => {
    const asked = await send("/v1/clusters/any", preflight, allowing)
    expect(asked.status).toBe(204)
    expect(asked.headers.get("access-control-allow-origin")).toBe(origin)
    expect(asked.headers.get("access-control-allow-headers")).toBe("authorization,content-type")
    const refused = await send("/v1/clusters/any", { headers: { origin } }, allowing)
    expect([refused.status, refused.headers.get("access-control-allow-origin")]).toEqual([401, origin])
    expect(refused.headers.get("www-authenticate")).not.toBeNull()
    const headers = { origin, authorization: `Bearer ${operatorCredential}` }
    const unknown = await send("/v1/clusters/any", { headers }, allowing)
    expect([unknown.status, unknown.headers.get("access-control-allow-origin")]).toEqual([404, origin])
  })

  it("of another origin may not, and without origins no page may", async () => {
    for (const [from, settings] of [
      ["https://evil.example", allowing],
      [origin, environment],
    ] as const) {
      const headers = { ...preflight.headers, origin: from }
      const asked = await send("/v1/clusters/any", { ...preflight, headers }, settings)
      expect(asked.headers.get("access-control-allow-origin")).toBeNull()
    }
  })
})
