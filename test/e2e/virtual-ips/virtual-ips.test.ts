// Virtual IPs of three real agents on misconfigured or conflicting hosts and networks. The nodes have a second link, eth1.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { until, useLinkedNodes } from "../../support/virtual-ips/linked-nodes.ts"

const nodes = ["a1", "a2", "a3"]
const lab = useLinkedNodes(9, nodes)
const { ip, answers, serviceAt, ownerAmong, settled, kill } = lab
const has = (node: string, address: string): boolean => ip(node, "-o addr").includes(` ${address}/`)

it("[G8] an address that a node has as its own stays, passes the gate, and makes the node ineligible", async () => {
  const { ipv4 } = lab.stage.floating
  const { owner, others } = await settled()
  const [node = "", third = ""] = others
  await kill(node)
  ip(node, `addr add ${ipv4}/24 dev eth0`)
  lab.cluster.agent(node).start()
  await lab.cluster.whole(40_000)
  await ownerAmong(nodes, [`${node} own-address`])
  expect((await serviceAt(third))?.unable[0]?.detail).toBe(`${ipv4} is the machine's own address on eth0`)
  const passes = () => lab.stage.network.succeeds(node, "ping", ["-c", "1", "-W", "0.3", ipv4])
  expect(passes()).toBe(true)

  // It is a virtual IP again, and then the machine's own again, while the agent runs.
  const isGated = () =>
    lab.stage.network.run(node, "nft", ["list", "set", "inet", "quorumbeat", "gated4"]).includes(ipv4)
  ip(node, `addr del ${ipv4}/24 dev eth0`)
  await until("the gate has the address", isGated)
  ip(node, `addr add ${ipv4}/24 dev eth0`)
  await until("the address passes", passes)
  ip(node, `addr del ${ipv4}/24 dev eth0`)
  await ownerAmong(nodes)
  await until(`${owner} answers`, () => answers(ipv4))
})

it.each(["its gate", "its activation file"])(
  "[G8] an address without a mark is removed if an agent of an older release has left it and %s",
  async (left) => {
    const { ipv4, ipv6 } = lab.stage.floating
    const [node = ""] = (await settled()).others
    lab.cluster.agent(node).signal("SIGTERM")
    await lab.cluster.agent(node).child?.ended
    const gate = `table inet quorumbeat {
      set gated4 { type ipv4_addr; elements = { ${ipv4}, 10.78.9.101 }; }
      set gated6 { type ipv6_addr; elements = { ${ipv6} }; }
    }`
    if (left === "its gate") lab.stage.network.run(node, "nft", ["-f", "-"], gate)
    else
      writeFileSync(
        join(lab.cluster.agent(node).node.runtimeDirectory, "address.epoch"),
        "0.0.1.1\nrunning\n",
      )
    ip(node, `addr add ${ipv4}/24 dev eth0`)
    ip(node, `addr add ${ipv6}/64 dev eth0 nodad`)
    // No agent sets a broadcast address, and none has added an address to `lo` here.
    const kept = ["10.78.9.101/24 brd + dev eth0", `${ipv4}/32 dev lo`]
    for (const each of kept) ip(node, `addr add ${each}`)
    onTestFinished(() => {
      for (const each of kept) ip(node, `addr del ${each}`)
    })
    await settled()
    expect(ip(node, "-o addr show dev eth0")).not.toContain(`${ipv4}/`)
    expect([ipv6, "10.78.9.101", ipv4].map((address) => has(node, address))).toEqual([false, true, true])
  },
)

it("[G8] an owner that reaches no host on the interface gives the address up, and is eligible again when it does", async () => {
  const { owner } = await settled()
  onTestFinished(() => lab.stage.network.heal())
  lab.stage.network.cut(owner, "both")
  const successor = await ownerAmong(nodes, [`${owner} isolated`])
  expect(successor).not.toBe(owner)
  await until("an answer", () => answers(lab.stage.floating.ipv4))
  expect((await serviceAt(owner))?.failures).toEqual([])
  lab.stage.network.heal()
  expect(await ownerAmong(nodes)).toBe(successor)
})
