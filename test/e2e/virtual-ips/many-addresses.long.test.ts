// Three real agents with as many services as a cluster can have, each with a virtual IP, and all on one node.

import { readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { prepareCluster } from "../../support/virtual-ips/agents.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"

const nodes = ["a1", "a2", "a3"]
const addresses = Array.from({ length: 32 }, (_, index) => `10.78.22.${100 + index}`)

it("[G2] 32 services with a virtual IP each lose no lease with the profile `energy`", async () => {
  const workplace = await createWorkplace("many-addresses")
  const stage = new Stage({ number: 22, nodes, directory: workplace.directory })
  onTestFinished(async () => {
    await stage.machines.remove()
    await removeWorkplace(workplace)
  })
  const services = addresses.map((address, index) => {
    return {
      name: `s${index}`,
      keys: { nodes: ["a1"] },
      resources: [{ kind: "ip", name: "ip", address: `${address}/24` }],
    }
  })
  const cluster = await prepareCluster(stage, { program: workplace.program, profile: "energy", services })
  onTestFinished(() => cluster.end())
  cluster.startAgents()
  await cluster.whole(60_000)
  const epochs = () =>
    waitFor({ what: "all services run", limit: 60_000, interval: pace }, async () => {
      const services = (await cluster.agent("a1").status())?.status.services ?? []
      const running = services.filter(({ state }) => state === "running")
      return running.length === addresses.length ? running.map(({ epoch }) => epoch) : undefined
    })
  const logs = () => cluster.agents.map(({ node }) => readFileSync(node.logFile, "utf8")).join("")
  const lapses = () => logs().split("ring-lease-lapsed").length - 1

  // A busy machine may stall an agent once. An agent that overloads itself has no calm period.
  await waitFor(
    { what: "100 renewals without a lapse", limit: 60_000, instead: () => `${lapses()} lapses` },
    async () => {
      const before = JSON.stringify([await epochs(), lapses()])
      await sleep(5_000)
      return JSON.stringify([await epochs(), lapses()]) === before || undefined
    },
  )
  await waitFor({ what: "all services have a lease", limit: 60_000, interval: pace }, () => {
    const leases = stage.network.run("a1", "nft", ["list", "set", "inet", "quorumbeat", "sharing"])
    return leases.match(/expires/g)?.length === addresses.length || undefined
  })
  for (const address of addresses)
    expect(stage.network.succeeds("client", "ping", ["-c", "1", "-w", "10", address])).toBe(true)
}, 240_000)
