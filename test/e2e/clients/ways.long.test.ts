// A client in a third network follows services between two sites by DNS, through haproxy and by a routed
// address, with the recipes of docs/how-to/set-up/clients.md. After each case, the lab checks that no old owner has
// answered after the new one.

import { execFileSync } from "node:child_process"
import { expect, it, vi } from "vitest"
import { ClientLab } from "../../support/clients/client-lab.ts"
import { DnsWay } from "../../support/clients/dns-way.ts"
import { haproxyWay } from "../../support/clients/haproxy-way.ts"
import { routedWay, routerSocket } from "../../support/clients/routed-way.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { quickSites, withHooks } from "../lab.ts"

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 })

const ways = [new DnsWay(1), haproxyWay(), routedWay()]
const lab = withHooks(new ClientLab({ name: "ways", nodesPerSite: 2, ways, timings: quickSites }))

const hasRoutedAddress = ({ machine }: Agent): boolean =>
  machine.ip("addr show dev lo").includes("10.98.9.1/")

/** The sites whose BFD session is up at the router. */
function sitesWithBfd(): readonly string[] {
  const socket = lab.machines.of("client").folder(routerSocket)
  const sessions = execFileSync("birdc", ["-s", socket, "show bfd sessions"], { encoding: "utf8" })
  return ["a", "b"].filter((_, index) => new RegExp(` lan${index + 1} +Up `).test(sessions))
}

/** The other site must serve the client during the fault, and still after the repair. */
async function followsAfter(fault: (site: string, other: string) => unknown): Promise<void> {
  const [site, other] = [lab.firstSite, lab.otherSite(lab.firstSite)]
  await fault(site, other)
  await lab.served(lab.cluster.agentsOf(other))
  expect(sitesWithBfd()).toEqual([other])
  await lab.cluster.heal()
  await lab.cluster.healthy(90_000)
  await lab.served(lab.cluster.agentsOf(other))
  const holders = lab.cluster.agents.filter(hasRoutedAddress).map(({ name }) => name)
  expect(holders).toEqual(lab.owners("routed").slice(-1))
}

it("[DN1] a site loses its power", () => followsAfter((site) => lab.cluster.loseSite(site)))

it("[DN4] the agents of a site freeze while its servers and BIRD keep running, and wake up after the takeover", () =>
  followsAfter((site) => {
    for (const agent of lab.cluster.agentsOf(site)) {
      agent.signalGroup("SIGSTOP")
      agent.signalControl("SIGSTOP")
    }
  }))

it("a site is cut off from the other site, the witness and the client", () =>
  followsAfter((site) => lab.machines.wan.isolate(site)))

it("a site is cut off from the other site and the witness, and the client still reaches both sites", () =>
  followsAfter(async (site, other) => {
    await lab.cluster.network.setUplink(site, "drop")
    lab.machines.wan.cut(site, other)
  }))

it("the ticket is moved", () =>
  followsAfter((_, other) => {
    const { runtimeDirectory } = lab.agent("a1").node
    return lab.cluster.quorumbeat("ticket", "move", "main", other, "--runtime-dir", runtimeDirectory)
  }))

it("the owner loses its power, and the other node of its site takes over", async () => {
  const owner = lab.agent(lab.owners("routed")[0] ?? "")
  await lab.cluster.turnOff(owner.name)
  await lab.served([lab.neighbour(owner)])
})

it("BIRD stops sending BFD on the owner, and the routed address moves to a node on which it works", async () => {
  const owner = lab.agent(lab.owners("routed").at(-1) ?? "")
  owner.machine.run("birdc", "disable", "bfd1")
  await expect.poll(() => lab.owners("routed").at(-1), { timeout: 90_000 }).toBe(lab.neighbour(owner).name)
  expect((await owner.complaints()).join()).toContain("bird")
  owner.machine.run("birdc", "enable", "bfd1")
  await lab.cluster.healthy(90_000)
})
