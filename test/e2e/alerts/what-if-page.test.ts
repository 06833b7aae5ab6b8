/** What if in a real browser, against the installed `quorumbeat simulate`. The server is a mock. */
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { dirname, extname, join } from "node:path"
import type { Browser, Page } from "playwright-core"
import { afterAll, beforeAll, expect, it } from "vitest"
import { readConfiguration } from "../../../node-agent/cli/config/this-node.ts"
import { securityHeaders, viewDocument } from "../../../worker/portable/dashboard/document.ts"
import { whatIfOf } from "../../../worker/portable/dashboard/what-if.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { accessibilityFaults, startBrowser } from "../../support/equipment/browser.ts"

const types: Readonly<Record<string, string>> = { ".js": "text/javascript", ".css": "text/css" }
const key = (fill: number): string => Buffer.alloc(32, fill).toString("base64url")

let workplace: Workplace
let browser: Browser
let file: string

const server = createServer(({ url = "" }, response) => {
  const send = (type: string, body: string | Buffer): void =>
    void response.writeHead(200, { ...securityHeaders, "content-type": type }).end(body)
  if (url.startsWith("/assets/"))
    return send(
      types[extname(url)] ?? "image/svg+xml",
      readFileSync(join(dirname(workplace.program), "dashboard", url)),
    )
  const page = whatIfOf(readConfiguration(file))
  const view = { page, now: 0, age: 0, staleAfter: undefined, live: { kind: "still" } } as const
  const frame = { title: "What if", cluster: "shop", navigation: [], assets: "assets/" }
  send("text/html; charset=utf-8", viewDocument({ ...frame, view }))
})

beforeAll(async () => {
  workplace = await createWorkplace("what-if-page")
  file = join(workplace.directory, "cluster.toml")
  const nodes = ["n1", "n2", "s1"].map(
    (name, index) => `[[node]]
      id = ${index + 1}
      name = "${name}"
      site = "${name === "s1" ? "south" : "north"}"
      links = ["10.0.0.${index + 1}"]
      wan = "198.51.100.${index + 1}"
      public_key = "${key(index + 1)}"`,
  )
  writeFileSync(
    file,
    `cluster = "shop"
    version = 1
    profile = "relaxed"
    site = [{ name = "north" }, { name = "south" }]
    witness = { url = "https://witness.example.net", public_key = "${key(9)}" }
    ${nodes.join("\n")}
    [[service]]
    name = "web"
    proof = "self-lease"
    self_lease_margin_ms = 20
    resource = [{ kind = "command", name = "d", start = ["/bin/a"], stop = ["/bin/a"], monitor = ["/bin/a"] }]`,
  )
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  browser = await startBrowser([], workplace.directory)
})
afterAll(async () => {
  await browser?.close()
  server.closeAllConnections()
  server.close()
  removeWorkplace(workplace)
})

async function open(javaScriptEnabled: boolean): Promise<Page> {
  const page = await browser.newPage({ javaScriptEnabled })
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
  return page
}

/** Runs the command that the page shows, and returns the page's verdict if both have the same result. */
async function checkedVerdict(page: Page): Promise<string> {
  await page.locator("[data-done]").waitFor({ timeout: 100_000 })
  const [, command = "", , ...options] = (await page.locator(".command").textContent())?.split(" ") ?? []
  const printed = execFileSync(process.execPath, [workplace.program, command, file, ...options]).toString()
  const [, row = "", , reason = ""] = printed.split("\n")
  const [, active, downtime, why] = await page
    .getByRole("row", { name: "web" })
    .locator("td")
    .allTextContents()
  expect(row.split(/ {2,}/).slice(1)).toEqual(["web", active, downtime])
  expect(reason.replace("web does not run: ", "")).toBe(why)
  return (await page.getByRole("heading", { level: 1 }).textContent()) ?? ""
}

it("shows in the diagram what `quorumbeat simulate` prints for the parts that are clicked away", {
  timeout: 240_000,
}, async () => {
  const page = await open(true)
  const part = (name: string) => page.getByRole("button", { name })
  const chip = (node: string, kind: string) => page.locator(`[data-box="node ${node}"] .chip.${kind}`)
  await chip("n1", "runs").waitFor({ timeout: 100_000 })

  await part("Fail node n1").click()
  const [, time] =
    /^Survived\. web moves to n2, with (.+) of downtime\.$/.exec(await checkedVerdict(page)) ?? []
  expect(await chip("n2", "runs").textContent()).toContain(`${time} downtime`)

  await part("Fail the witness").press("Space")
  expect(await checkedVerdict(page)).toBe("Not survived. web stops at once.")
  expect(await chip("n1", "halted").textContent()).toContain("stops at once")
  expect(await page.evaluate("document.activeElement.ariaPressed")).toBe("true")
  expect(await accessibilityFaults(page)).toEqual([])

  await part("Restore all").click()
  await part("Fail site north").click({ position: { x: 100, y: 12 } })
  await part("Fail site north").press("Enter")
  await part("Cut the connection between north and south").click()
  await part("Cut north off from the witness").click()
  expect(await checkedVerdict(page)).toMatch(/^Survived\. web moves to s1, /)
  expect(await page.locator(".command").textContent()).toMatch(/ --down wan,witness:north$/)
  expect(await page.locator('[data-box="the witness"]').textContent()).toContain("votes for south")

  await page.setViewportSize({ width: 320, height: 600 })
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(320)
})

it("draws the cluster and names the command without JavaScript", async () => {
  const page = await open(false)
  expect(await page.locator("main").textContent()).toMatch(/quorumbeat simulate .*north.*n1.*south/s)
  expect(await page.locator("main").getByRole("button").count()).toBe(0)
})
