/** Opens the pages of the live cluster in a browser, for the screenshots and the tests. */
import { once } from "node:events"
import type { AddressInfo } from "node:net"
import type { Page } from "playwright-core"
import { Sessions } from "../../../node-agent/cli/dashboard/sessions.ts"
import { homeOf } from "./bar.ts"
import type { LiveCluster } from "./cluster.ts"
import type { Dashboards, Viewer } from "./dashboards.ts"
import { createFront } from "./front.ts"

/** Relative to the overview. `..` is the list of all clusters. */
export const nodePages = ["", "heartbeats", "timeline", "what-if", "changes"]
export const witnessPages = [
  "",
  "incidents",
  "deliveries",
  "silences",
  "rules",
  "timeline",
  "what-if",
  "changes",
  "..",
]

/** Opens a page of the product itself, without the demo's bar. */
export async function visit(page: Page, dashboards: Dashboards, viewer: Viewer, path = ""): Promise<void> {
  const origin = dashboards.originOf(viewer)
  const cookies = (await dashboards.cookieOf(viewer)).split("; ").map((cookie) => {
    const [name = "", ...value] = cookie.split("=")
    return { name, value: value.join("="), url: origin }
  })
  await page.context().addCookies(cookies)
  const response = await page.goto(new URL(path, origin + (viewer === "witness" ? homeOf(viewer) : "/")).href)
  if (response?.ok() !== true) throw new Error(`${page.url()} answers with status ${response?.status()}`)
  // The services appear when the simulator has placed them.
  if (path === "what-if")
    await page.locator("main").getByText("web", { exact: true }).first().waitFor({ timeout: 100_000 })
}

/** Serves the pages with the demo's bar on a free port. `link` returns a new single-use link. */
export async function openFront(live: LiveCluster, dashboards: Dashboards) {
  const sessions = new Sessions(Date.now, false)
  const server = await createFront(live, dashboards, sessions)
  await once(server.listen(0, "127.0.0.1"), "listening")
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return { origin, link: () => `${origin}/?token=${sessions.invite("visitor")}`, close: () => server.close() }
}

/** The verdict of an overview: the state for programs, and the word for people. */
export async function shownVerdict(page: Page): Promise<{ verdict: string; word: string }> {
  const band = page.getByRole("region", { name: "Verdict" })
  const headline = band.getByRole("heading", { level: 1 }).filter({ visible: true })
  const [word = ""] = ((await headline.textContent()) ?? "").split(".")
  return { verdict: (await band.getAttribute("data-verdict")) ?? "", word }
}
