// The real witness shows the verdict that `quorumbeat status` shows, with real agents at two sites.

import { readFileSync } from "node:fs"
import { expect, it } from "vitest"
import { briefOf } from "../../../node-agent/status/verdict/overview/brief.ts"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId, siteId, ticketName } from "../../../protocol/units.ts"
import type { Described } from "../../../worker/cluster/dashboard/described.ts"
import type { Overview } from "../../../worker/portable/dashboard/overview.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { quickSites, twoByTwo, useLab } from "../lab.ts"
import { useRelease } from "../upgrades/release.ts"

const release = useRelease("0.2.0")
const lab = useLab({ name: "verdict", sites: twoByTwo, hasWitness: true, timings: quickSites })

/** Two keepalives, and time for a busy machine. */
const polling = { timeout: 90_000, interval: 500 }
const timeout = 300_000

async function ask(path = ""): Promise<string> {
  const { witnessUrl, credentialFile, name } = lab.cluster.layout
  const authorization = `Bearer ${readFileSync(credentialFile, "utf8").trim()}`
  return (await fetch(`${witnessUrl}/v1/clusters/${name}${path}`, { headers: { authorization } })).text()
}
const described = async (): Promise<Described> => JSON.parse(await ask())

/** The data of the dashboard's overview. */
async function shown(): Promise<Overview> {
  const { witnessUrl: origin, credentialFile, name } = lab.cluster.layout
  const body = new URLSearchParams({ credential: readFileSync(credentialFile, "utf8") })
  const signIn = { method: "POST", body, headers: { origin }, redirect: "manual" } as const
  const [cookie = ""] =
    (await fetch(`${origin}/dashboard/sign-in`, signIn)).headers.get("set-cookie")?.split(";") ?? []
  const answer = await fetch(`${origin}/dashboard/${name}/data?page=overview`, { headers: { cookie } })
  return JSON.parse(await answer.text()).page.picture
}

/** Waits until the witness and the node that reports to it show the same verdict, with this outcome. */
async function agreed(site: string, state: string, outcome: string): Promise<void> {
  await expect
    .poll(async () => {
      const { verdict } = await described()
      const [reporter] = lab.cluster.agentsOf(site).filter(({ name }) => verdict?.nodes.includes(name))
      const answer = await reporter?.status()
      expect(answer, JSON.stringify(verdict)).toBeDefined()
      const own = answer && judge(answer)
      expect(verdict?.next_failure.text).toBe(own?.next_failure.text)
      expect(verdict?.problems.map(({ text }) => text)).toEqual(own && reasonsOf(own))
      const brief = answer && own && briefOf(answer, own)
      const { condition, answers } = (await shown()).verdict
      expect(condition).toBe(brief?.condition)
      expect(answers.map((each) => each.answer)).toEqual(brief?.answers.map((each) => each.answer))
      return [verdict?.state, verdict?.next_failure.outcome]
    }, polling)
    .toEqual([state, outcome])
  expect(await ask("/metrics")).toMatch(new RegExp(`^quorumbeat_next_failure.*"${outcome}"} 1$`, "m"))
}

it("[A2] [W16] follows the verdict of the site that runs the service, which sends the keepalives", {
  timeout,
}, async () => {
  if (lab.ownerAgent().node.site === "north")
    await lab.ownerAgent().command({ kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  await agreed("south", "healthy", "survived")
  // The age grows beyond a minute if the site posts only every tenth keepalive.
  const counters = async () => JSON.parse(await ask()).quota.posts
  const before = await counters()
  await expect.poll(counters, polling).toBeGreaterThanOrEqual(before + 2)
  // A post with a new event may have no verdict, which the next keepalive then brings (SPEC A2.5).
  const age = await waitFor(
    { what: "a verdict", limit: 45_000, interval: 500 },
    async () => (await described()).verdict?.age_ms,
  )
  expect(age).toBeLessThan(45_000)

  const owner = lab.ownerAgent()
  const spare = lab.neighbour(owner)
  await owner.command({ kind: "maintenance-on", service: undefined })
  await agreed("south", "degraded", "not-survived")
  await owner.command({ kind: "maintenance-off", service: undefined })
  await agreed("south", "healthy", "survived")

  await spare.kill()
  await expect.poll(async () => (await shown()).verdict.kind, polling).toBe("degraded")
  expect((await shown()).nodes.find(({ id }) => id === nodeId(spare.node.id))?.state).toBe("down")
})

it("[A2] does not call a cluster healthy that has lost its power", { timeout }, async () => {
  await agreed(lab.ownerAgent().node.site, "healthy", "survived")
  await Promise.all(lab.cluster.agents.map((agent) => agent.kill()))
  await expect.poll(async () => (await described()).verdict?.state, polling).toBe("unknown")
  const { verdict, services, nodes } = await shown()
  expect(verdict.kind).not.toBe("healthy")
  expect(new Set([...services, ...nodes].map(({ state }) => state))).toEqual(new Set(["unknown"]))
})

it("a witness of 0.2.0 accepts posts with a verdict", { timeout }, async () => {
  const { witness } = lab.cluster
  await agreed(lab.ownerAgent().node.site, "healthy", "survived")
  await witness?.kill()
  witness?.install(release)
  await witness?.start()
  const before = JSON.parse(await ask()).quota.posts
  await expect.poll(async () => JSON.parse(await ask()).quota.posts, polling).toBeGreaterThan(before + 1)
  await lab.cluster.healthy(polling.timeout)
})
