// Every state of two sites in a real browser, on a node and at the witness.
import { describe, expect, it } from "vitest"
import { nodes } from "../../demo/live/cluster.ts"
import { type State, stateNames, states } from "../../demo/live/states.ts"
import { nodePages, shownVerdict, visit, witnessPages } from "../../demo/live/visit.ts"
import { layoutFaults } from "../../support/equipment/browser.ts"
import { ViewedCluster } from "./viewed-cluster.ts"

const viewed = new ViewedCluster()
const timeout = 400_000

async function expectAtWitness(expected: State["atWitness"]): Promise<void> {
  const look = async () => {
    await visit(viewed.page, viewed.dashboards, "witness")
    return shownVerdict(viewed.page)
  }
  await expect.poll(look, { timeout: timeout / 2, interval: 1_000 }).toEqual(expected)
  expect(await layoutFaults(viewed.page)).toEqual([])
}

describe("the overviews have the verdict of status --json, and axe finds no fault", { timeout }, () => {
  it.each(stateNames)("%s", async (name) => {
    const { atWitness }: State = states[name]
    await viewed.expectVerdictIn(name)
    expect(await layoutFaults(viewed.page)).toEqual([])
    if (atWitness !== undefined) await expectAtWitness(atWitness)
  })
})

describe("while a service is blocked", { timeout }, () => {
  const pages = [
    ...nodePages.map((path) => ({ where: "node", path })),
    ...witnessPages.map((path) => ({ where: "witness", path })),
  ]

  it.each(pages)("axe finds no fault in any look: $where /$path", async ({ where, path }) => {
    const viewer = await viewed.states.enter("blocked")
    await visit(viewed.page, viewed.dashboards, where === "witness" ? where : viewer, path)
    expect(await layoutFaults(viewed.page, "all")).toEqual([])
  })

  it("the witness still says Blocked when the standby site has noticed the outage", async () => {
    const { live, states: cluster } = viewed
    const { site } = live.cluster.agent(await cluster.enter("blocked")).node
    const atStandby = async () => {
      const headers = { authorization: `Bearer ${viewed.dashboards.credential}` }
      const answer = await fetch(`${live.cluster.layout.witnessUrl}/v1/clusters/shop`, { headers })
      const { sites } = (await answer.json()) as { sites: { site: string; verdict?: { state: string } }[] }
      return sites.find((each) => each.site !== site)?.verdict?.state
    }
    await expect.poll(atStandby, { timeout: timeout / 2, interval: 1_000 }).toBe("service-down")
    await expectAtWitness(states.blocked.atWitness)
  })

  it("Enter does not confirm that a node is off, and the dialog's own button does", async () => {
    const { page } = viewed
    const viewer = await viewed.expectVerdictIn("blocked")
    const ask = page.getByRole("button", { name: /^Confirm that it is off/ }).first()
    await ask.click()
    await page.keyboard.press("Enter")
    await page.getByRole("dialog").waitFor({ state: "hidden" })
    expect((await viewed.printedVerdict(viewer)).state).toBe("service-down")
    await ask.click()
    await page.getByRole("dialog").getByRole("button", { name: "Confirm that it is off" }).click()
    await page.locator('[data-service="backup"][data-state="running"]').waitFor()
  })
})

it("the witness says No contact when all nodes are off", { timeout }, async () => {
  await viewed.live.break(...nodes)
  await expectAtWitness({ verdict: "silent", word: "No contact" })
  expect(await viewed.page.locator('[data-state="running"]').count()).toBe(0)
})
