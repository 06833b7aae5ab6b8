// Two sites of two nodes and a witness: whatever is cut or lost, at most one site continues. More cuts, and a witness that
// restarts during one, are in `test/simulation/quorum/quiet-witness.test.ts`.

import { readdirSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import { readTraces } from "../check-trace/trace-file.ts"
import type { Agent } from "../support/cluster/agent.ts"
import { serviceName } from "../support/cluster/cluster-toml.ts"
import type { Write } from "../support/cluster/ledger.ts"
import { now, pace, waitFor } from "../support/cluster/waiting.ts"
import { quickSites, timeout, ttl, ttlWaited, twoByTwo, useLab } from "./lab.ts"
import { atWorstMoment } from "./worst-moment.ts"

const lab = useLab({
  name: "two-sites",
  sites: twoByTwo,
  hasWitness: true,
  timings: quickSites,
})

/** How much later the votes of the other site reach the holder before it is cut off, in ms. */
const delay = 500

interface Holder {
  readonly before: Write
  readonly site: string
  readonly other: string
}

function holder(): Holder {
  const before = lab.owner()
  const { site } = lab.agent(before.node).node
  return { before, site, other: lab.otherSite(site) }
}

async function expectNoTicket(site: string): Promise<void> {
  for (const agent of lab.cluster.agentsOf(site)) {
    const { rights } = await lab.presentStatusOf(agent)
    expect(rights.mandates.filter(({ held }) => held)).toEqual([])
  }
}

const namesOf = (site: string): readonly string[] => lab.cluster.agentsOf(site).map(({ name }) => name)

describe("two sites of two nodes and a witness", () => {
  it("form two rings with one ticket, and every status is healthy", async () => {
    await lab.cluster.healthy(timeout)
    const { site, other } = holder()
    for (const agent of lab.cluster.agentsOf(site)) {
      // The one that writes has it: the other may hear so a moment later.
      const status = await lab.statusWhen(agent, "holds the mandate", ({ rights }) =>
        rights.mandates.some(({ held }) => held),
      )
      expect(status.ring?.members).toEqual(namesOf(site))
      expect(status.rights.mandates).toMatchObject([{ ticket: "main", held: true, holder: site }])
    }
    await expectNoTicket(other)
  })

  it("uplink of the holder's site silently dropped: nothing moves; then the WAN cut too: it stops, and only then the other site starts", async () => {
    const { before, site, other } = holder()
    const { network } = lab.cluster
    await network.setUplink(site, "drop")
    await lab.undisturbed(before, ttlWaited + 1_000)
    // Without news, the next heartbeat may be half a minute away.
    for (const agent of lab.cluster.agentsOf(site)) await lab.askWitness(agent)
    const reporter = await waitFor(
      { what: "the lost way to the witness shown", limit: timeout, interval: pace },
      async () => {
        const statuses = await Promise.all(lab.cluster.agentsOf(site).map((agent) => lab.statusOf(agent)))
        return statuses.find(({ witness }) => witness.state === "unreachable")
      },
    )
    expect(reporter.rights.mandates[0]?.held).toBe(true)
    // Votes that are in flight then still arrive, late: they must not be measured from their arrival.
    await network.setDirection(other, site, "open", delay)
    await sleep(2 * delay)
    const cut = now()
    await network.setWan("cut")
    const after = await lab.succession(before, cut, namesOf(other))
    await expectNoTicket(site)
    await network.heal()
    await lab.settled()
    for (const agent of lab.cluster.agentsOf(site)) {
      const what = "the vote of the former holder's site goes to the new one"
      await lab.statusWhen(agent, what, ({ rights }) => rights.mandates[0]?.pledged_to === other)
    }
    await lab.undisturbed(after, 100)
  })

  it("[M2] votes of the other site come 1.5 s late while the witness is away: nothing moves", async () => {
    const { before, site, other } = holder()
    await lab.cluster.network.setUplink(site, "drop")
    await lab.cluster.network.setDirection(other, site, "open", 1_500)
    await lab.undisturbed(before, 2 * ttlWaited)
  })

  it("kill -9 of the active node: its neighbour takes over with the witness's vote", async () => {
    const { before } = holder()
    const victim = lab.ownerAgent()
    const successor = lab.neighbour(victim)
    const killed = await atWorstMoment(victim, successor, () => victim.kill())
    await lab.succession(before, killed, [successor.name])
    const { rights } = await lab.presentStatusOf(successor)
    expect(rights.voice).toMatchObject({ held: true, by: "witness" })
  })

  it("kill -9 of the whole holder's site: the other takes over; what comes back takes nothing", async () => {
    const { before, site, other } = holder()
    const killed = now()
    await Promise.all(lab.cluster.agentsOf(site).map((agent) => agent.kill()))
    const after = await lab.succession(before, killed, namesOf(other))
    for (const agent of lab.cluster.agentsOf(site)) agent.start()
    await sleep(500)
    await lab.settled()
    await lab.undisturbed(after, 2_000)
  })
})

/** The directory itself stays: one that is not there at all is taken for a mistake, and the agent does not start. */
function loseState({ node }: Agent): void {
  for (const name of readdirSync(node.stateDirectory))
    rmSync(join(node.stateDirectory, name), { recursive: true })
}

/** The newest line of that name in the agent's log. */
function logged({ node }: Agent, event: string): Readonly<Record<string, unknown>> | undefined {
  const line = readFileSync(node.logFile, "utf8")
    .split("\n")
    .findLast((each) => each.includes(`"event":"${event}"`))
  return line === undefined ? undefined : JSON.parse(line)
}

describe("a node that lost its state", () => {
  it("comes back in each site: it says so, and nothing moves, also when the WAN is cut then", async () => {
    const { before, other } = holder()
    const [away] = lab.cluster.agentsOf(other)
    if (away === undefined) throw new Error("an empty site")
    const victims = [away, lab.neighbour(lab.ownerAgent())]
    for (const victim of victims) {
      await victim.kill()
      loseState(victim)
    }
    await sleep(1_000)
    for (const victim of victims) victim.start()
    await lab.settled()
    for (const victim of victims) expect(logged(victim, "started")).toMatchObject({ amnesia: true })
    await lab.cluster.network.setWan("cut")
    await lab.undisturbed(before, ttlWaited + 2_000)
    await expectNoTicket(other)
  })

  it("[M9] and whose site comes back as the holder is lost: no right before all it may have promised has expired", async () => {
    const { before, site, other } = holder()
    const successors = lab.cluster.agentsOf(other)
    await Promise.all(successors.map((agent) => agent.kill()))
    const [forgetful] = successors
    if (forgetful !== undefined) loseState(forgetful)
    await lab.undisturbed(before, 1_000)
    await Promise.all(lab.cluster.agentsOf(site).map((agent) => agent.kill()))
    const started = now()
    for (const agent of successors) agent.start()
    const after = await lab.succession(before, started, namesOf(other))
    expect(after.at).toBeGreaterThan(started + ttl)
    // Lines of a trace come later than what they tell of.
    const traces = successors.map(({ node }) => node.traceFile)
    const granted = await waitFor({ what: "a right in the traces", limit: timeout, interval: pace }, () => {
      const found = readTraces(traces).rights.filter(
        ({ service, from }) => service === serviceName && from > started,
      )
      return found.length > 0 ? found : undefined
    })
    for (const { from } of granted) expect(from).toBeGreaterThan(started + ttl)
  })
})
