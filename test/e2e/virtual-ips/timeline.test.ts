// The waterfall of a real failover, compared with the gap that a client measures.

import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { Views } from "../../../node-agent/cli/dashboard/views.ts"
import { wallNow } from "../../../node-agent/host/kernel/clock.ts"
import { waterfallOf } from "../../../worker/portable/dashboard/timeline/waterfall.ts"
import type { Cluster } from "../../support/cluster/cluster.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { prepareCluster } from "../../support/virtual-ips/agents.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"

const nodes = ["a1", "a2", "a3"]
const limit = 30_000
let workplace: Workplace
let stage: Stage
let cluster: Cluster

beforeAll(async () => {
  workplace = await createWorkplace("timeline")
  stage = new Stage({ number: 23, nodes, directory: join(workplace.directory, "stage") })
  await stage.open()
  cluster = await prepareCluster(stage, { program: workplace.program, profile: "industrial" })
  // The steps must not depend on what is logged.
  for (const agent of cluster.agents) agent.start({ options: ["--log-level", "error"] })
  await cluster.whole(limit)
}, 90_000)

afterAll(async () => {
  await cluster?.end()
  await stage?.machines.remove()
  removeWorkplace(workplace)
})

it("history has a move before its effects", async () => {
  const owner = await stage.settled(limit)
  const [asked = "", next = ""] = nodes.filter((node) => node !== owner)
  const runtime = ["--runtime-dir", cluster.agent(asked).node.runtimeDirectory]
  await cluster.quorumbeat("service", "move", "address", next, ...runtime)
  await stage.settled(limit, [next])
  const parts = [`command service-move address ${next}`, `was assigned to ${next}`, `address runs on ${next}`]
  const places = await waitFor({ what: "the history has the move", limit, interval: 300 }, async () => {
    const history = await cluster.quorumbeat("history", ...runtime)
    const found = parts.map((part) => history.lastIndexOf(part))
    return found.includes(-1) ? undefined : found
  })
  expect(places).toEqual(places.toSorted((a, b) => a - b))
})

it("a node that is not the successor shows the steps of a failover, which add up to the client's gap", async () => {
  const victim = await stage.settled(limit)
  const others = nodes.filter((node) => node !== victim)
  await waitFor({ what: "the failover is promised", limit, interval: 100 }, async () => {
    const answers = await Promise.all(others.map((node) => cluster.agent(node).status()))
    const outlooks = answers.map((answer) => answer?.status.outlook?.[0])
    return outlooks.every((each) => each?.owner === victim && each.takeover_ms !== undefined) || undefined
  })
  const from = now()
  await cluster.turnOff(victim)
  const successor = await stage.settled(limit, others)
  const gap = stage.answers.outage("ipv4", from)

  const third = others.find((node) => node !== successor) ?? ""
  const views = new Views(cluster.agent(third).node.runtimeDirectory, wallNow)
  const { episode, fall } = await waitFor(
    { what: "the timeline has the steps", limit, interval: 300 },
    async () => {
      const { page } = await views.view("timeline", new URLSearchParams())
      const episode = page.kind === "timeline" ? page.data.episodes.at(-1) : undefined
      const fall = episode?.kind === "failover" ? waterfallOf(episode) : undefined
      return episode && fall && { episode, fall }
    },
  )
  expect(episode).toMatchObject({
    cause: { kind: "node", name: victim },
    absences: [{ service: "address", from: victim, to: successor, precision: "exact" }],
  })
  expect(fall.steps.map(({ kind }) => kind)).toEqual(expect.arrayContaining(["noticed", "running"]))
  expect(fall.bound?.ms).toBeGreaterThan(0)

  // The fault lies between the last datagram and its detection, and the address answers during its start.
  const resumed = stage.answers.heard("ipv4", from).find(({ node }) => node === successor)?.at ?? 0
  const gapEnd = resumed + (wallNow() - now()) - episode.begin
  const [noticed, start] = [fall.steps[0], fall.steps.at(-1)]
  /** For a client that is scheduled late. */
  const slack = gap / 3
  expect(gapEnd - gap).toBeGreaterThan(-slack)
  expect(gapEnd - gap).toBeLessThan(noticed?.to ?? 0)
  expect(gapEnd).toBeGreaterThan(start?.from ?? Number.POSITIVE_INFINITY)
  expect(gapEnd).toBeLessThan((start?.to ?? 0) + slack)
})
