/** The witness's pages for incidents, deliveries, silences, rules and changes, with their actions. */
import { runDurableObjectAlarm } from "cloudflare:test"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { wallTime } from "../../../protocol/units.ts"
import type { ActionResult, View } from "../../../worker/portable/dashboard/view.ts"
import { operatorCredential, TestCluster } from "../witness-client.ts"
import { browse, origin, signIn } from "./browser.ts"

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2040, 0, 1) })
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

const immediate = 'group_wait = "0s"\n[kind.link-down]\nfor = "0s"\n[kind.service-failed]\nclear = "5m"\n'

async function visit(rules = immediate) {
  const cluster = await TestCluster.create({ dead_man_ms: 3_600_000 })
  await cluster.rules(rules)
  const cookie = await signIn(cluster.name, operatorCredential)
  const get = (path: string) => browse(`/dashboard/${cluster.name}/${path}`, cookie)
  const html = async (path: string) => (await get(path)).text()
  let number = 0
  return {
    cluster,
    html,
    /** The words of a page, without its markup and the script's data. */
    text: async (path: string) =>
      (/<main.*<\/main>/s.exec(await html(path))?.[0] ?? "")
        .replaceAll(/(<[^>]*>| )+/g, " ")
        .replaceAll("&quot;", '"'),
    view: async (name: string): Promise<View> => (await get(`data?page=${name}`)).json(),
    async act(path: string, fields: object = {}, method = "POST"): Promise<ActionResult> {
      const init = { method, body: JSON.stringify(fields), headers: { origin } }
      return (await browse(`/dashboard/${cluster.name}/${path}`, cookie, init)).json()
    },
    async report(kind: string, ...subjects: readonly string[]) {
      vi.setSystemTime(Date.now() + 1_000)
      const event = { kind, severity: "warning", at: wallTime(Date.now()), detail: "" } as const
      const events = subjects.map((subject) => ({ ...event, id: `1-1-${++number}`, subject }))
      await cluster.node(1).post([], { events })
    },
  }
}

describe("Incidents", () => {
  it("starts with an old critical incident, even after more than a page of newer warnings", async () => {
    const { report, text } = await visit()
    await report("service-failed", "pump")
    for (let post = 0; post < 4; post++)
      await report("link-down", ...Array.from({ length: 30 }, (_, link) => `1-2 link ${post * 30 + link}`))
    const page = await text("incidents")
    expect(page).toMatch(/State Actions service pump has failed/)
    expect(page).toContain("Not shown: 21 more")
  })

  it("does not list a problem that has ended as open, and counts the open ones on each list", async () => {
    const { report, text, view } = await visit()
    await report("service-failed", "pump")
    await report("link-down", "1-2 link 1")
    await report("service-cleared", "pump")
    expect(await text("incidents")).toMatch(
      / 1 open: 0 critical.* link 1-2 link 1 .* Recovered .* service pump/,
    )
    for (const name of ["incidents", "deliveries", "silences", "rules", "changes"])
      expect((await view(name)).openIncidents, name).toBe(1)
  })

  it("says what an action did, and why one was refused", async () => {
    const { cluster, report, text, act } = await visit(fullRules)
    await report("service-failed", "pump")
    const id = (await cluster.describe()).incidents[0]?.id ?? ""
    expect(await act(`incidents/${id}/acknowledge`)).toMatchObject({ isDone: true })
    expect(await text(`incidents?id=${id}`)).toContain("Severity Critical State Acknowledged by operator")
    expect(await text(`incidents?id=${id}`)).toContain(
      "pager, step 1 not escalated, because it is acknowledged",
    )
    expect(await text("changes")).toContain(`Acknowledged incident ${id.slice(0, 8)} operator`)
    expect(await act("incidents/none/resolve")).toEqual({ isDone: false, message: "no such incident" })
  })
})

describe("Silences", () => {
  const wanted = { match: 'site="a"', duration: "2h", reason: "new disks" }

  it.each([
    'site="a" subject="node 2"',
    'site = a, subject="node 2"',
    "site=a and subject=\u201cnode 2\u201d",
  ])("takes several matchers: %s", async (match) => {
    const { act, text } = await visit()
    expect(await act("silences", { ...wanted, match })).toEqual({
      isDone: true,
      message: "Silence added for 2 h",
      warnings: [],
    })
    expect(await text("silences")).toContain('site="a" subject="node 2" Active 2 h left')
    expect(await text("changes")).toContain('Silenced site="a" and subject="node 2": new disks')
  })

  it("warns of a typing error", async () => {
    const { warnings } = await (await visit()).act("silences", { ...wanted, match: 'site="aa"' })
    expect(warnings).toEqual([expect.stringContaining('never matches, because there is no site "aa"')])
  })

  it("refuses bad input and names the field, but the API still accepts any end", async () => {
    const { cluster, act, text } = await visit()
    for (const [fields, message] of [
      [{ duration: "1000000000h" }, /at most 90 days/],
      [{ duration: undefined, hours: "1e9" }, /at most 90 days/],
      [{ duration: "2" }, /with its unit/],
      [{ duration: "-2h" }, /with its unit/],
      [{ duration: "0h" }, /with its unit/],
      [{ match: 'site="a" oops' }, /^Matchers: not a matcher: .*oops/],
      [{ match: " " }, /^Matchers: .* every incident/],
      [{ reason: " " }, /^Reason: /],
    ] as const)
      expect(await act("silences", { ...wanted, ...fields })).toEqual({
        isDone: false,
        message: expect.stringMatching(message),
      })
    expect(await text("silences")).toContain("Nothing is silenced")
    const forever = { match: [wanted.match], author: "Ada", reason: "x", ends_at_ms: Number.MAX_SAFE_INTEGER }
    await cluster.ask("POST", "/alerts/silences", forever)
    expect(await text("silences")).toContain("after the year 9999")
  })
})

const routingKey = "0123456789abcdef0123456789abWXYZ"
const fullRules = `group_wait = "0s"
[[receiver]]
name = "pager"
kind = "pagerduty"
routing_key = "${routingKey}"
[[receiver]]
name = "chat"
kind = "slack"
url = "https://hooks.slack.com/services/T0/B0/hush"
[[route]]
match = ['severity="critical"']
receivers = ["chat"]
escalation = "night"
repeat_interval = "90m"
continue = true
[[route]]
receivers = ["pager"]
muted = ["asleep"]
[[escalation]]
name = "night"
step = [{ after = "15m", receivers = ["pager"] }]
[[inhibit]]
source = ['kind="node-down"']
target = ['kind="link-down"']
equal = ["site"]
[[time]]
name = "asleep"
days = ["mon", "tue"]
from = "22:00"
to = "06:30"
zone = "Europe/Berlin"
[kind.link-down]
for = "30s"
[heartbeat]
url = "https://ping.example.com/hush"
every = "10m"
`

describe("Rules and Deliveries", () => {
  it("describe the rules in words, without any part of a secret", async () => {
    const { html, text } = await visit(fullRules)
    const page = await text("rules")
    for (const words of [
      "chat slack hooks.slack.com",
      'severity="critical" Later routes apply too chat pager if not acknowledged after 15 min Always',
      "reminder every 1 h 30 min",
      "All incidents pager Always, except during asleep",
      'kind="link-down" kind="node-down" site',
      "asleep Mon, Tue 22:00 to 06:30 the next day, Europe/Berlin",
      "link-down default 30 s",
      "Sent to https://ping.example.com Every 10 min",
    ])
      expect(page).toContain(words)
    expect(await html("rules")).not.toMatch(/hush|WXYZ/)
  })

  it("say that nobody is notified without a receiver", async () => {
    expect(await (await visit()).text("rules")).toContain("Nobody is notified")
  })

  it("show which notification arrived, and why another did not", async () => {
    vi.spyOn(globalThis, "fetch").mockImplementation(async (input) =>
      new Request(input).url.includes("slack") ? new Response("ok") : new Response("", { status: 503 }),
    )
    const { cluster, report, text } = await visit(fullRules.replace('muted = ["asleep"]', ""))
    await report("service-failed", "pump")
    await runDurableObjectAlarm(cluster.stub)
    const page = await text("deliveries")
    expect(page).toContain("service pump has failed Alert chat Delivered")
    expect(page).toMatch(/Alert pager Retrying .*503.*; 1 attempt; next at/)
  })
})
