// The cases of `virtual-ips.test.ts` that wait for announcements to end, or watch that nothing moves.

import { execFileSync } from "node:child_process"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it, onTestFinished } from "vitest"
import { until, useLinkedNodes } from "../../support/virtual-ips/linked-nodes.ts"

/** Longer than the first announcements, and than two checks of an isolated node. */
const quiet = 12_000
const timeout = 150_000

describe("three nodes", { timeout }, () => {
  const nodes = ["a1", "a2", "a3"]
  const lab = useLinkedNodes(10, nodes)

  /** Gives the client outdated entries, and returns whether announcements have corrected them. */
  function misled(): () => boolean {
    const addresses = Object.values(lab.stage.floating)
    const wrong = "02:00:00:00:00:99"
    for (const address of addresses)
      lab.ip("client", `neigh replace ${address} lladdr ${wrong} dev eth0 nud stale`)
    return () => addresses.every((address) => !lab.ip("client", `neigh show ${address}`).includes(wrong))
  }

  it("[G7] the address is announced again when a node returns, and periodically, also by a new control process", async () => {
    const { owner, others } = await lab.settled()
    await lab.kill(others[0] ?? "")
    await sleep(quiet)
    // The periodic announcement has just been made, so the next one is 30 s away.
    await until("a periodic announcement", misled())
    const isCorrected = misled()
    await lab.settled()
    await until("an announcement for the returning node", isCorrected, 10_000)
    lab.cluster.agent(owner).signalControl("SIGKILL")
    await sleep(quiet + 3_000)
    await until("a periodic announcement of the new control process", misled())
  })

  it("[G8] nothing moves while no node reaches any host on the interface", async () => {
    const { owner } = await lab.settled()
    const before = await lab.serviceAt(owner)
    onTestFinished(() => lab.stage.network.heal())
    for (const node of nodes) lab.stage.network.cut(node, "both")
    await sleep(quiet)
    expect(await lab.serviceAt(owner)).toMatchObject({
      state: "running",
      owner,
      epoch: before?.epoch,
      unable: [],
    })
  })

  it("[G7] a bridge that answers ARP from its table holds up neither a switchover nor a failover", async () => {
    const { network, floating } = lab.stage
    const atSwitch = (command: string) =>
      execFileSync("ip", ["netns", "exec", network.switchName, ...command.split(" ")], { encoding: "utf8" })
    atSwitch("sysctl -qw net.ipv4.conf.br0.arp_accept=1")
    atSwitch("ip addr add 10.78.10.254/24 dev br0")
    for (const node of nodes)
      atSwitch(`ip link set ${network.portOf(node)} type bridge_slave proxy_arp_wifi on`)
    for (const signal of ["SIGTERM", "SIGKILL"] as const) {
      const { owner, others } = await lab.settled()
      await sleep(3_000)
      const hardware = JSON.parse(lab.ip(owner, "-json link show eth0"))[0].address
      atSwitch(`ip neigh replace ${floating.ipv4} lladdr ${hardware} dev br0 nud permanent`)
      lab.cluster.agent(owner).signalGroup(signal)
      await lab.cluster.agent(owner).child?.ended
      await lab.ownerAmong(others)
      atSwitch(`ip neigh del ${floating.ipv4} dev br0`)
    }
  })
})

describe("a pair, in which each node hears no peer", { timeout }, () => {
  const nodes = ["a1", "a2"]
  const lab = useLinkedNodes(11, nodes)

  it("[G8] keeps the address where it is, until a gateway shows which node is cut off", async () => {
    const { owner, others } = await lab.settled()
    const before = await lab.serviceAt(owner)
    lab.stage.network.cut(owner, "both")
    await sleep(quiet)
    expect(await lab.serviceAt(owner)).toMatchObject({
      state: "running",
      owner,
      epoch: before?.epoch,
      // Without another sign, the votes favour the owner's side (SPEC CO4).
      unable: others.map((node) => ({ node, cause: "isolated" })),
    })

    for (const node of nodes) lab.ip(node, `route add default via ${lab.stage.addressOf("client")}`)
    const successor = await lab.ownerAmong(nodes, [`${owner} isolated`])
    expect([successor]).toEqual(others)
    await until("an answer", () => lab.answers(lab.stage.floating.ipv4))

    // The isolated node is better than none.
    lab.stage.network.run(successor, "sysctl", ["-qw", "net.ipv6.conf.eth0.disable_ipv6=1"])
    expect(await lab.ownerAmong(nodes, [`${successor} no-interface`])).toBe(owner)
  })
})
