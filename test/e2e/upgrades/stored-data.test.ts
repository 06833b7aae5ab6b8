// Data stored by version 0.1.0, opened by the current program: configurations, the witness's storage and whole
// clusters. Each test opens a copy of its own. The tests run side by side, because most of their time is waiting.

import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { run } from "../../support/cluster/child.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { runs, type Sample, type SampleName, serviceOf, withSample } from "./sample.ts"
import { expectStoredAnswers } from "./stored-answers.ts"

type Status = StatusAnswer["status"]

const fixtures = join(import.meta.dirname, "../../fixtures/0.1.0")
const twoNodesChecksum = "151badfbed1375209104f00828ae71c9ec58fd9285d0039adde5b9184b5688d1"
const liveChecksum = "d91abb7435f7edf27c6e03e15a3525b368619a52b4986ef5de3165cee3c5dbce"

let workplace: Workplace

beforeAll(async () => {
  workplace = await createWorkplace("stored-data")
})

afterAll(() => removeWorkplace(workplace))

const on = (name: SampleName, test: (sample: Sample) => Promise<void>) => () =>
  withSample(name, workplace.program, test)

/** The epoch of a running service begins with the epochs of ticket and quorum, and the ring's sequence. */
const epochOf = (status: Status, name: string) => {
  const [ticket, quorum, ring] = (serviceOf(status, name)?.epoch ?? "").split(".").map(Number)
  return { ticket, quorum, ring }
}
const ticketOf = ({ rights }: Status, name: string) => rights.mandates.find(({ ticket }) => ticket === name)

/**
 * Starts the witness once the agents are in one ring. Otherwise an agent that is up much earlier than the other
 * one would get the quorum alone.
 */
async function formed(sample: Sample, agents: readonly Agent[]): Promise<void> {
  await sample.statusesWhen(agents, "one ring", (all) =>
    all.every(({ ring }) => ring?.members.length === agents.length),
  )
  await sample.startWitness()
  await sample.statusesWhen(agents, "the witness answers", (all) =>
    all.every(({ witness }) => witness.state === "ok"),
  )
}

describe("data of version 0.1.0", () => {
  it.concurrent(
    "[W11] two nodes: the second one alone has the quorum only after the first one's lease",
    on("two-nodes", async (sample) => {
      await sample.startWitness()
      const started = performance.now()
      const a2 = sample.start("a2")
      const status = await sample.statusWhen(a2, "has the quorum", ({ rights }) => rights.voice.held)
      expect(performance.now() - started).toBeGreaterThan(12_000)
      expect(status.node).toMatchObject({ incarnation: 6, standby: true })
      expect(status.rights.voice).toMatchObject({ by: "witness", epoch: 6 })
      expect(serviceOf(status, "ledger")?.state).toBe("stopped")
    }),
  )

  it.concurrent(
    "[M9] two sites: the witness alone, then the site whose votes are bound to the other one",
    on("two-sites", async (sample) => {
      await sample.startWitness()
      await expectStoredAnswers(sample, "golden-sites")
      const [s1, s2] = [sample.start("s1"), sample.start("s2")]
      const status = await sample.statusWhen(
        s2,
        "runs both services",
        (each) => runs(each, "ledger", "s2") && runs(each, "report", "s2"),
      )
      expect(ticketOf(status, "main")).toMatchObject({ held: true, holder: "south", epoch: 4 })
      expect(ticketOf(status, "branch")).toMatchObject({ held: true, holder: "south", epoch: 3 })
      // Until then its votes were bound to the other site.
      const log = [s1, s2].flatMap((agent) => sample.log(agent))
      const timeOf = (name: string): number =>
        Math.min(...log.filter(({ event }) => event === name).map(({ time }) => Date.parse(String(time))))
      expect(timeOf("mandate-gained") - timeOf("started")).toBeGreaterThan(10_000)
    }),
  )

  it.concurrent(
    "two nodes: the witness alone, then the first node alone",
    on("two-nodes", async (sample) => {
      await sample.startWitness()
      await expectStoredAnswers(sample, "golden")
      const readable = await sample.get("/v1/clusters/golden/alerts/silences", "dashboard.credential")
      expect(readable.status).toBe(200)
      const rules = join(fixtures, "configurations/every-alert-key.toml")
      const checked = await sample.quorumbeat("alerts", "check", rules, ...sample.asOperator)
      expect(checked).toMatch(/\b12 receivers\b.*\b2 routes\b/s)
      // The witness opens the receiver's secrets with the stored key.
      expect(await sample.quorumbeat("alerts", "test", "oncall", ...sample.asOperator)).toMatch(/\b202\b/)

      const a1 = sample.start("a1")
      const status = await sample.statusWhen(a1, "runs ledger", (each) => runs(each, "ledger", "a1"))
      expect(status.node.incarnation).toBe(4)
      expect(status.configuration).toMatchObject({ version: 4, checksum: twoNodesChecksum })
      expect(status.rights.voice).toMatchObject({ held: true, by: "witness", epoch: 6 })
      expect(status.peers).toMatchObject([{ name: "a2", standby: true }])
      expect(epochOf(status, "ledger")).toEqual({ ticket: 0, quorum: 6, ring: 1281 })
      expect(serviceOf(status, "archive")).toMatchObject({
        mode: "manual",
        state: "stopped",
        maintenance: true,
      })
    }),
  )

  it.concurrent(
    "two sites: all nodes together hold each ticket once",
    on("two-sites", async (sample) => {
      await sample.startWitness()
      const agents = ["n1", "n2", "s1", "s2"].map((name) => sample.start(name))
      const statuses = await sample.statusesWhen(agents, "both services run", (all) =>
        ["ledger", "report"].every((name) => all.some((each) => runs(each, name, each.node.name))),
      )
      for (const [ticket, epoch] of [
        ["main", 3],
        ["branch", 2],
      ] as const) {
        const holders = statuses.filter((status) => ticketOf(status, ticket)?.held === true)
        expect(new Set(holders.map(({ node }) => node.site)).size, ticket).toBe(1)
        for (const holder of holders) expect(ticketOf(holder, ticket)?.epoch).toBeGreaterThan(epoch)
      }
    }),
  )

  it.concurrent(
    "[S16] two nodes: both at once forget standby and maintenance",
    on("two-nodes", async (sample) => {
      const agents = [sample.start("a1"), sample.start("a2")]
      await formed(sample, agents)
      for (const agent of agents) {
        const status = await sample.statusWhen(agent, "ledger on a1", (each) => runs(each, "ledger", "a1"))
        expect(status.rights.voice).toMatchObject({ held: true, by: "majority", epoch: 5 })
        expect(epochOf(status, "ledger")).toMatchObject({ ticket: 0, quorum: 5 })
        expect(serviceOf(status, "archive")).toMatchObject({ maintenance: false })
        expect(status.node.standby).toBe(false)
      }
    }),
  )

  it.concurrent(
    "a live change: both nodes work by the stored configuration, whatever their files say",
    on("live-change", async (sample) => {
      const agents = [sample.start("a1"), sample.start("a2", "cluster-version-1.toml")]
      await formed(sample, agents)
      for (const agent of agents) {
        const status = await sample.statusWhen(agent, "ledger runs", (each) =>
          runs(each, "ledger", "a1", "a2"),
        )
        expect(status.configuration).toMatchObject({ version: 3, checksum: liveChecksum, agreed: true })
        expect(status.rights.voice).toMatchObject({ held: true, by: "majority", epoch: 4 })
        expect(epochOf(status, "ledger")).toMatchObject({ ticket: 0, quorum: 4 })
        // Lines end with CR LF.
        const file = readFileSync(join(agent.node.directory, "cluster.toml"))
        expect(file.equals(readFileSync(join(sample.directory, "cluster.toml")))).toBe(true)
      }
      const { configuration, witness } = JSON.parse((await sample.get("/v1/clusters/golden")).body)
      expect(configuration).toMatchObject({ version: 3, checksum: liveChecksum })
      expect(witness).toBe("ee445607-7571-414f-bcc0-b256ce78a264")
    }),
  )

  it.concurrent("configurations are accepted by `config check`, with the same checksum", async () => {
    const folder = join(fixtures, "configurations")
    const names = readdirSync(folder).filter((name) => name.endsWith(".expected.txt"))
    expect(names).toHaveLength(3)
    const checksum = /^checksum \w{64}$/m
    for (const name of names) {
      const file = join(folder, name.replace(".expected.txt", ".toml"))
      const printed = await run([process.execPath, workplace.program, "config", "check", file])
      const [expected = ""] = checksum.exec(readFileSync(join(folder, name), "utf8")) ?? []
      expect(checksum.exec(printed)?.[0], name).toBe(expected)
    }
  })
})
