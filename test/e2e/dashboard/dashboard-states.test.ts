// Two sites in a real browser: the page has the verdict of `status --json`, and the demo's bar breaks the cluster.
// dashboard-states.long.test.ts has all states, and the witness's pages.
import { readdirSync, readFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { parts } from "../../demo/live/cluster.ts"
import { openFront, shownVerdict, visit } from "../../demo/live/visit.ts"
import { layoutFaults } from "../../support/equipment/browser.ts"
import { patiently, ViewedCluster } from "./viewed-cluster.ts"

const viewed = new ViewedCluster()

describe("the overview has the verdict of status --json", () => {
  it.each(["healthy", "standby-site"] as const)("%s", async (name) => {
    await viewed.expectVerdictIn(name)
  })

  // Between these states, it needs no repair.
  it("a standby site shows the answers of the active site, until the WAN is cut", async () => {
    const { page } = viewed
    const { owner, standby } = await viewed.states.repair()
    await visit(page, viewed.dashboards, standby[0])
    const answers = () => page.getByRole("region", { name: "Verdict" }).locator("dd").allTextContents()
    const ownerBox = page.locator(`[data-box="node ${owner}"]`)
    await expect.poll(answers, patiently).toEqual(["Yes", "Yes", "Yes"])
    await expect.poll(() => ownerBox.textContent(), patiently).toMatch(/web.*If lost: \w+ takes over/)
    await page.locator(`[data-box="node ${standby[0]}"]`).getByText("stays ready").waitFor()
    expect(await layoutFaults(page)).toEqual([])
    await viewed.states.enter("wan-cut")
    await expect.poll(answers, patiently).toEqual(["Unknown"])
    expect(await ownerBox.textContent()).not.toContain("If lost")
  })

  it.each(["wan-cut", "down", "no-quorum"] as const)("%s", async (name) => {
    await viewed.expectVerdictIn(name)
  })
})

describe("the demo", () => {
  let front: Awaited<ReturnType<typeof openFront>>
  const order = (headers: Readonly<Record<string, string>>) =>
    fetch(`${front.origin}/demo/break?parts=s1`, { method: "POST", headers })

  beforeAll(async () => {
    front = await openFront(viewed.live, viewed.dashboards)
  })
  afterAll(() => void front.close())

  it("takes orders only from its own pages, after a sign-in with a link that works once", async () => {
    const link = front.link()
    const [cookie = ""] = (await fetch(link)).headers.getSetCookie()[0]?.split(";") ?? []
    expect((await fetch(link)).status).toBe(403)
    expect((await fetch(`${front.origin}/s1/`)).status).toBe(401)
    expect((await order({ origin: front.origin })).status).toBe(401)
    expect((await order({ cookie, origin: "http://127.0.0.1:1" })).status).toBe(403)
    expect((await order({ cookie })).status).toBe(403)
    expect(viewed.live.isBroken("s1")).toBe(false)
    expect((await order({ cookie, origin: front.origin })).status).toBe(202)
    expect(viewed.live.isBroken("s1")).toBe(true)
  })

  it("repairs everything, survives the node whose view it shows, and shows what a client sees", async () => {
    const page = await viewed.browser.newPage()
    await page.goto(front.link())
    await page.getByRole("button", { name: "Repair all" }).click()
    await expect.poll(() => parts.filter((part) => viewed.live.isBroken(part)), patiently).toEqual([])
    const { owner, spare } = await viewed.states.repair()
    await page.goto(`${front.origin}/${owner}/`)
    await page.getByRole("button", { name: `Kill ${owner}` }).click()
    await page.getByText(`This is the view of ${spare}, because ${owner} is down.`).waitFor()
    await page.getByRole("group", { name: "Answers of web" }).getByText(`${spare} answers`).waitFor()
    await expect.poll(() => shownVerdict(page), patiently).toEqual({ verdict: "degraded", word: "At risk" })
    expect(await layoutFaults(page)).toEqual([])
  })

  it("has left no trace in the files that are shipped", () => {
    const marks = /data-demo-order|demoOrder|\/demo\/(break|bar)|demo-controls|Cut the WAN/
    const withMarks = (folder: string) =>
      readdirSync(folder, { recursive: true, withFileTypes: true })
        .filter(
          (entry) => entry.isFile() && marks.test(readFileSync(join(entry.parentPath, entry.name), "utf8")),
        )
        .map(({ name }) => name)
    expect(withMarks(join(import.meta.dirname, "../../demo"))).toContain("bar.ts")
    expect(withMarks(dirname(viewed.live.plan.workplace.program))).toEqual([])
  })
})
