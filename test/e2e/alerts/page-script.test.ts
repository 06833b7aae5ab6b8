/**
 * The dashboard's script in a real browser: results of actions, dialogs, updates, times and stale values.
 * The server is a mock, so that the test decides when a page changes and what an action answers.
 */
import { readFileSync } from "node:fs"
import { createServer, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"
import { dirname, extname, join } from "node:path"
import type { Browser, Locator, Page } from "playwright-core"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { securityHeaders, viewDocument } from "../../../worker/portable/dashboard/document.ts"
import type { Overview } from "../../../worker/portable/dashboard/overview.ts"
import type { IncidentRow } from "../../../worker/portable/dashboard/pages/incidents.ts"
import type { ActionResult, View } from "../../../worker/portable/dashboard/view.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { accessibilityFaults, startBrowser } from "../../support/equipment/browser.ts"

const noon = Date.UTC(2030, 0, 15, 12)
const types: Readonly<Record<string, string>> = { ".js": "text/javascript", ".css": "text/css" }

let workplace: Workplace
let browser: Browser
let page: Page
let view: View
let answer: ActionResult | "signed-out"
let isSignedIn: boolean
let requests: string[]
const streams = new Set<ServerResponse>()

const server = createServer(({ method, url = "" }, response) => {
  const send = (status: number, type: string, body: string | Buffer): void =>
    void response.writeHead(status, { ...securityHeaders, "content-type": type }).end(body)
  if (url.startsWith("/assets/")) {
    const file = readFileSync(join(dirname(workplace.program), "dashboard", url))
    return send(200, types[extname(url)] ?? "image/svg+xml", file)
  }
  if (method !== "GET") {
    requests.push(`${method} ${url}`)
    isSignedIn = answer !== "signed-out"
  }
  if (!isSignedIn) return send(401, "text/html", "<h1>Sign in</h1>")
  if (method !== "GET") return send(200, "application/json", JSON.stringify(answer))
  if (url === "/live") {
    streams.add(response.writeHead(200, { "content-type": "text/event-stream" }))
    return void response.write(`data: ${JSON.stringify(view)}\n\n`)
  }
  const frame = { title: "Page", cluster: "shop", navigation: [], assets: "assets/" }
  send(200, "text/html; charset=utf-8", viewDocument({ ...frame, view }))
})

beforeAll(async () => {
  workplace = await createWorkplace("page-script")
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  browser = await startBrowser([], workplace.directory)
})
afterEach(async () => {
  await page.context().close()
  streams.clear()
})
afterAll(async () => {
  await browser?.close()
  server.closeAllConnections()
  server.close()
  removeWorkplace(workplace)
})

async function open(shown: View["page"], width = 1280, javaScriptEnabled = true): Promise<void> {
  view = { page: shown, now: noon, age: 0, staleAfter: 600_000, live: { kind: "stream", path: "live" } }
  answer = { isDone: true, message: "It worked" }
  isSignedIn = true
  requests = []
  page = await browser.newPage({
    timezoneId: "Europe/Berlin",
    viewport: { width, height: 600 },
    javaScriptEnabled,
  })
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
  if (javaScriptEnabled) await expect.poll(() => streams.size, patiently).toBe(1)
}

const patiently = { timeout: 30_000 }
let updates = 0

/** Returns when the browser has drawn the update. */
async function update(changed: Partial<View>): Promise<void> {
  const state = `Update ${++updates}`
  view = { ...view, state, ...changed }
  for (const stream of streams) stream.write(`data: ${JSON.stringify(view)}\n\n`)
  await expect.poll(() => page.title(), patiently).toBe(`${state} \u2013 Page \u2013 shop \u2013 Quorumbeat`)
}

function incidents(numbers: readonly number[], state = "open"): View["page"] {
  const rows = numbers.map(
    (number): IncidentRow => ({
      ...{ id: `i${number}`, state, kind: "node-down", subject: `node n${number}`, severity: "critical" },
      ...{ title: `n${number} is down`, detail: "", count: 1, since_ms: noon, acknowledged_by: "Ada" },
    }),
  )
  return { kind: "incidents", rows, omitted: 0, canOperate: true }
}

function services(...names: readonly string[]): View["page"] {
  const controls = { targets: [], isOurs: true, isStopped: false, maintenance: false }
  const running = {
    state: "running",
    owner: undefined,
    remarks: [],
    replicas: [],
    maintenance: false,
    controls,
  }
  const picture: Overview = {
    ...{ cluster: "shop", from: "n1", maintenance: false, witness: undefined },
    ...{ nodes: [], paths: [], ballots: [], links: [], addresses: [] },
    sites: [{ name: "north", state: "active", heardAt: undefined }],
    services: names.map((name) => ({ name, ...running })),
    verdict: {
      ...{ kind: "unknown", condition: "unknown", sentence: "", nextFailure: "unknown" },
      ...{ problems: [], answers: [], notes: [] },
    },
  }
  return { kind: "overview", picture, canOperate: true }
}

const many = Array.from({ length: 20 }, (_, index) => index + 1)
const button = (name: string): Locator => page.getByRole("button", { name, exact: true })
const focused = (): Promise<string> =>
  page.evaluate("document.activeElement.ariaLabel ?? document.activeElement.textContent")

describe("an action", () => {
  it("is sent once for a double click, and its result and the focus outlive its button", async () => {
    await open(incidents(many))
    await button("Acknowledge: n15 is down").dblclick()
    const clicked = await button("Acknowledge: n15 is down").boundingBox()
    await update({ page: incidents(many, "acknowledged") })
    const result = await page.getByRole("status").getByText("It worked.").boundingBox()
    expect(Math.abs((result?.y ?? Number.NaN) - (clicked?.y ?? Number.NaN))).toBeLessThan(40)
    expect(requests).toEqual(["POST /incidents/i15/acknowledge"])
    await page.keyboard.press("Tab")
    expect(await focused()).toBe("Resolve: n15 is down")
  })

  it("shows a refusal within a phone's window until it is closed", async () => {
    await open(incidents(many), 320)
    answer = { isDone: false, message: `<b>no</b> ${"n".repeat(63)}` }
    await button("Acknowledge: n20 is down").click()
    await page.getByRole("alert").getByText("<b>no</b>").waitFor()
    await update({})
    const { x = -1, y = -1, width = 0, height = 0 } = (await page.locator(".answer").boundingBox()) ?? {}
    expect(Math.min(x, y, 320 - x - width, 600 - y - height)).toBeGreaterThanOrEqual(0)
    expect(await accessibilityFaults(page)).toEqual([])
    await page.keyboard.press("Escape")
    expect(await page.getByRole("alert").count()).toBe(0)
    expect(await focused()).toBe("Acknowledge: n20 is down")
  })

  it("that asks first is cancelled by Enter and Escape, and keeps its subject when the page changes", async () => {
    await open(incidents([1, 2]))
    const dialog = page.getByRole("dialog")
    for (const key of ["Enter", "Escape"]) {
      await button("Resolve: n2 is down").press("Enter")
      await dialog.waitFor()
      expect(await focused()).toBe("Cancel")
      await page.keyboard.press(key)
      await dialog.waitFor({ state: "hidden" })
      expect(await focused()).toBe("Resolve: n2 is down")
    }
    await button("Resolve: n2 is down").click()
    await update({ page: incidents([3, 1]) })
    await dialog.getByRole("button", { name: "Resolve" }).click()
    await page.getByText("It worked.").waitFor()
    expect(requests).toEqual(["POST /incidents/i2/resolve"])
  })

  it("on a node is withdrawn when an update changes its question, and only then", async () => {
    await open(services("db", "web"))
    const dialog = page.getByRole("dialog")
    await page.getByLabel("Actions for web").click()
    await button("Stop: web").click()
    await update({ page: services("web", "mail"), now: noon + 5_000 })
    expect(await dialog.isVisible()).toBe(true)
    await update({ page: services("mail") })
    await page.getByRole("alert").getByText("The situation has changed; nothing was done.").waitFor()
    expect([await dialog.isVisible(), requests]).toEqual([false, []])
  })

  it("leads to the sign-in when the session has ended", async () => {
    await open(incidents([1]))
    answer = "signed-out"
    await button("Acknowledge: n1 is down").click()
    await page.getByRole("heading", { name: "Sign in" }).waitFor()
  })
})

describe("an update", () => {
  it("keeps the focus on a row that moves", async () => {
    await open(incidents([1, 2, 3]))
    await button("Acknowledge: n1 is down").focus()
    await update({ page: incidents([2, 3, 1]) })
    expect(await focused()).toBe("Acknowledge: n1 is down")
  })

  it("keeps a menu open, which closes with Escape or with its action", async () => {
    await open(services("db", "web"))
    const menu = page.getByLabel("Actions for web")
    await menu.click()
    await button("Stop: web").focus()
    await update({ page: services("web", "mail", "db") })
    expect(await focused()).toBe("Stop: web")
    await page.keyboard.press("Escape")
    expect([await focused(), await button("Stop: web").isVisible()]).toEqual(["Actions for web", false])
    await menu.press("Enter")
    await button("Stop: web").click()
    await page.getByRole("dialog").getByRole("button", { name: "Stop" }).click()
    await page.getByText("It worked.").waitFor()
    expect([await focused(), await button("Stop: web").isVisible()]).toEqual(["Actions for web", false])
  })

  it("keeps typed text, and so does a refusal", async () => {
    await open({ kind: "silences", rows: [], match: 'node="n1"', canOperate: true })
    const fields = { Matchers: 'node="nn1"', Duration: "2h", Reason: "disks" }
    const values = () => Promise.all(Object.keys(fields).map((label) => page.getByLabel(label).inputValue()))
    expect(await values()).toEqual(['node="n1"', "", ""])
    for (const [label, text] of Object.entries(fields)) await page.getByLabel(label).fill(text)
    await update({})
    answer = { isDone: false, message: "too long" }
    await page.keyboard.press("Enter")
    await page.getByRole("alert").getByText("too long").waitFor()
    expect(await values()).toEqual(Object.values(fields))
    answer = { isDone: true, message: "Added", warnings: ["there is no node nn1"] }
    await page.getByLabel("Duration").fill("1h")
    await button("Add silence").click()
    await page.getByRole("alert").getByText("there is no node nn1").waitFor()
    expect(await values()).toEqual(['node="n1"', "", ""])
  })

  it("that fails to arrive turns the page grey, and takes the state out of the title", async () => {
    await open(incidents([1]))
    await update({ age: 2_000, staleAfter: 3_500 })
    await page.getByText(/These values are \d+ s old/).waitFor()
    expect(await page.title()).toMatch(/^Out of date/)
    expect(await page.evaluate("getComputedStyle(document.querySelector('main')).filter")).toBe(
      "grayscale(1)",
    )
    await update({ staleAfter: 600_000 })
    expect(await page.locator(".stale").count()).toBe(0)
  })
})

describe("times", () => {
  const changes = { kind: "changes", rows: [{ at: noon, by: "Ada", what: "service-move web n2" }] } as const
  const shown = () => page.getByRole("row", { name: "Move web to n2" }).locator("time").textContent()

  it("are local, and in UTC once the user has asked for that", async () => {
    await open(changes)
    expect(await shown()).toBe("2030-01-15 13:00:00 CET")
    await page.getByRole("button", { name: "Show times in UTC" }).click()
    expect(await shown()).toBe("2030-01-15 12:00:00 UTC")
    await page.reload()
    await page.getByRole("button", { name: "Show local times" }).waitFor()
    expect(await shown()).toBe("2030-01-15 12:00:00 UTC")
  })

  it("are in UTC without the script", async () => {
    await open(changes, 1280, false)
    expect(await shown()).toBe("2030-01-15 12:00:00 UTC")
  })
})
