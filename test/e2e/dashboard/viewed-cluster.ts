/** The cluster of the live demo with a browser, for one test file. */
import type { Browser, Page } from "playwright-core"
import { afterAll, beforeAll, expect } from "vitest"
import { LiveCluster, type NodeName } from "../../demo/live/cluster.ts"
import { Dashboards } from "../../demo/live/dashboards.ts"
import { type StateName, States, states } from "../../demo/live/states.ts"
import { shownVerdict, visit } from "../../demo/live/visit.ts"
import { run } from "../../support/cluster/child.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { startBrowser } from "../../support/equipment/browser.ts"

export const patiently = { timeout: 60_000, interval: 200 }

export class ViewedCluster {
  live!: LiveCluster
  dashboards!: Dashboards
  states!: States
  browser!: Browser
  page!: Page

  /** Registers the hooks that start and end it. */
  constructor() {
    beforeAll(async () => {
      const workplace = await createWorkplace("dashboard")
      const starting = [
        LiveCluster.start({ workplace, hasMachines: true }),
        startBrowser([], workplace.directory),
      ] as const
      ;[this.live, this.browser] = await Promise.all(starting)
      this.dashboards = new Dashboards(this.live)
      this.states = new States(this.live)
      this.page = await this.browser.newPage()
    })
    afterAll(async () => {
      await this.browser?.close()
      await this.dashboards?.end()
      await this.live?.end()
      if (this.live !== undefined) removeWorkplace(this.live.plan.workplace)
    })
  }

  /** The verdict that `quorumbeat status --json` prints on a node. */
  async printedVerdict(node: NodeName): Promise<{ state: string; next_failure: { outcome: string } }> {
    const { runtimeDirectory } = this.live.cluster.agent(node).node
    const program = [process.execPath, this.live.plan.workplace.program]
    return JSON.parse(
      await run([...program, "status", "--json", "--runtime-dir", runtimeDirectory], [0, 1, 2]),
    ).verdict
  }

  /** Enters a state, and checks that the overview, its tab and `status --json` all have the expected verdict. */
  async expectVerdictIn(name: StateName): Promise<NodeName> {
    const { page } = this
    const { verdict, word } = states[name]
    const viewer = await this.states.enter(name)
    await visit(page, this.dashboards, viewer)
    const look = async () => {
      const printed = await this.printedVerdict(viewer)
      const outcome = await page.getByRole("region", { name: "Verdict" }).getAttribute("data-next-failure")
      const [tab] = (await page.title()).split(" \u2013 ")
      const hasSameOutlook = outcome === printed.next_failure.outcome
      return { ...(await shownVerdict(page)), tab, printed: printed.state, hasSameOutlook }
    }
    await expect
      .poll(look, patiently)
      .toEqual({ verdict, word, tab: word, printed: verdict, hasSameOutlook: true })
    return viewer
  }
}
