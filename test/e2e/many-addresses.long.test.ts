// Three real agents with as many services as a cluster can have, each with a virtual IP, and all on one node.

import { readFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import { pace, waitFor } from "../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../support/cluster/workplace.ts"
import { FloatingAgents } from "../support/floating/agents.ts"
import { Stage } from "../support/floating/stage.ts"

const nodes = ["a1", "a2", "a3"]
const addresses = Array.from({ length: 32 }, (_, index) => `10.78.22.${100 + index}`)

it("[G2] 32 services with a virtual IP each lose no lease with the profile `energy`", async () => {
  const workplace = await createWorkplace("many-addresses")
  const stage = new Stage({ label: "many", number: 22, nodes, directory: workplace.directory })
  onTestFinished(async () => {
    await stage.close()
    await removeWorkplace(workplace)
  })
  const agents = new FloatingAgents(stage, { program: workplace.program, profile: "energy" })
  await agents.prepare()
  const service = (address: string, index: number) =>
    `[[service]]\nname = "s${index}"\nnodes = ["a1"]\n[[service.resource]]\nkind = "ip"\nname = "ip"\naddress = "${address}/24"\n`
  agents.writeServices(addresses.map(service).join(""))
  for (const node of nodes) agents.startOne(node)
  await agents.whole(60_000)
  const epochs = () =>
    waitFor({ what: "all services run", limit: 60_000, interval: pace }, async () => {
      const services = (await agents.status("a1"))?.status.services ?? []
      const running = services.filter(({ state }) => state === "running")
      return running.length === addresses.length ? running.map(({ epoch }) => epoch) : undefined
    })
  const logs = () =>
    nodes.map((node) => readFileSync(join(stage.directory, `${node}-agent.log`), "utf8")).join("")
  const lapses = () => logs().split("ring-lease-lapsed").length - 1

  // A busy machine may hold an agent up once. An agent that is overloaded by itself has no calm period.
  await waitFor(
    { what: "100 renewals without a lapse", limit: 60_000, instead: () => `${lapses()} lapses` },
    async () => {
      const before = JSON.stringify([await epochs(), lapses()])
      await sleep(5_000)
      return JSON.stringify([await epochs(), lapses()]) === before || undefined
    },
  )
  await waitFor({ what: "all addresses share one interval", limit: 60_000, interval: pace }, () => {
    const shared = stage.network.run("a1", "nft", ["list", "set", "inet", "quorumbeat", "shared4"])
    return addresses.every((address) => shared.includes(address)) || undefined
  })
  for (const address of addresses)
    expect(stage.network.succeeds("client", "ping", ["-c", "1", "-w", "10", address])).toBe(true)
}, 240_000)
