/** Standing orders through an upgrade from 0.3.0, which keeps them only in memory, and the way back (SPEC OR7). */
import { describe, expect, it } from "vitest"
import { run } from "../../support/cluster/child.ts"
import { serviceName } from "../../support/cluster/cluster-toml.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { quickSites, timeout, ttlWaited, twoByTwo, useLab } from "../lab.ts"
import { useRelease } from "./release.ts"

const release = useRelease("0.3.0")

describe.each([
  { name: "orders-pair", sites: twoByTwo.slice(0, 1) },
  { name: "orders-sites", sites: twoByTwo },
])("$name", (plan) => {
  const lab = useLab({ ...plan, hasWitness: true, timings: quickSites, program: release })

  it("[OR7] orders survive the upgrade and a restart, and stay cancelled after the way back", async () => {
    const { agents, witness } = lab.cluster
    const { site } = lab.ownerAgent().node
    const [first = "", second = ""] = lab.cluster.agentsOf(site).map(({ name }) => name)
    const at = ["--runtime-dir", lab.agent(first).node.runtimeDirectory]
    const order = (line: string) => run([process.execPath, release, ...line.split(" "), ...at])
    await order(`service move ${serviceName} ${second}`)
    await order(`node standby ${first}`)
    await order(`service stop ${serviceName}`)
    await expect
      .poll(async () => (await lab.statusOf(lab.agent(second))).services[0]?.state, { timeout })
      .toBe("stopped")
    const stopped = now()
    const given = [`move ${second}`, `standby ${first}`, `stop ${serviceName}`]

    await witness.kill()
    witness.install(lab.program)
    await witness.start()
    await install(lab.program)
    await expectOrders(given)
    await restartAll()
    await expectOrders(given)
    await install(release)
    const until = now()
    expect(lab.ledger.longestGap(stopped, until), "no write since the stop").toBeGreaterThanOrEqual(
      until - stopped,
    )

    // 0.3.0 has a stop at each site. That of the other site is left, and must not spread.
    await order(`node online ${first}`)
    await order(`service start ${serviceName}`)
    await lab.cluster.active(timeout)
    await order(`service move ${serviceName} ${first} --once`)
    const started = now()
    await install(lab.program)
    await expectOrders([])
    expect(lab.ledger.longestGap(started, now()), "the stop does not return for a while").toBeLessThan(
      ttlWaited,
    )
    await restartAll()
    await lab.settled()
    await lab.undisturbed(lab.owner(), ttlWaited)
    await expectOrders([])

    async function restartAll(): Promise<void> {
      await Promise.all(agents.map((agent) => agent.kill()))
      lab.cluster.startAgents()
      await formed()
    }
  }, 600_000)

  async function install(program: string): Promise<void> {
    for (const agent of lab.cluster.agents.toReversed()) {
      await agent.stop(timeout)
      agent.install(program)
      agent.start()
      await formed()
    }
  }

  async function formed(): Promise<void> {
    await waitFor(
      { what: "full rings with quorum, and a holder", limit: 2 * timeout, interval: 300 },
      async () => {
        const all = await Promise.all(lab.cluster.agents.map(async (agent) => (await agent.status())?.status))
        const isFull = all.every(
          (each) => each?.ring?.members.length === 2 && each.rights.voice.held && each.witness.state === "ok",
        )
        return (isFull && all.some((each) => each?.rights.mandates.every(({ held }) => held))) || undefined
      },
    )
  }

  async function expectOrders(expected: readonly string[]): Promise<void> {
    for (const agent of lab.cluster.agents) {
      const listed = async () => {
        const { orders = [] } = await lab.statusOf(agent)
        return orders.map(({ order, node, service }) => `${order} ${node ?? service}`).sort()
      }
      await expect.poll(listed, { timeout, interval: 300, message: agent.name }).toEqual(expected)
    }
  }
})
