// Virtual IPs of three real agents on misconfigured or conflicting hosts and networks. The nodes have a second link, eth1.

import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { isClusterAddress } from "../../../node-agent/host/files/address-record.ts"
import { until, useLinkedNodes } from "../../support/virtual-ips/linked-nodes.ts"

const nodes = ["a1", "a2", "a3"]
const lab = useLinkedNodes(9, nodes)
const { ip, answers, serviceAt, ownerAmong, settled, kill } = lab
const has = (node: string, address: string): boolean => ip(node, "-o addr").includes(` ${address}/`)

const passes = (node: string): boolean => answers(lab.stage.floating.ipv4, node)
const recordOf = (node: string): string => join(lab.cluster.agent(node).node.stateDirectory, "addresses.json")
const flush = (node: string): string => lab.stage.network.run(node, "nft", ["flush", "ruleset"])

it("[G8] an address that a node had first stays, and passes the gate unless another node runs it", async () => {
  const { ipv4 } = lab.stage.floating
  const [node = "", third = ""] = (await settled()).others
  await kill(node)
  // The node has never heard of the virtual IP.
  rmSync(recordOf(node))
  flush(node)
  ip(node, `addr add ${ipv4}/24 dev eth0`)
  for (const device of ["eth0", "eth1"]) ip(node, `link set ${device} arp off`)
  lab.stage.network.run(node, "nft", [
    "table inet alone { chain c { type filter hook input priority 0; meta l4proto udp drop; }; }",
  ])
  lab.cluster.agent(node).start()
  await until("the agent answers", async () => (await serviceAt(node)) !== undefined)
  expect(passes(node)).toBe(true)
  lab.stage.network.run(node, "nft", ["delete table inet alone"])
  for (const device of ["eth0", "eth1"]) ip(node, `link set ${device} arp on`)
  await ownerAmong(nodes, [`${node} own-address`])
  expect((await serviceAt(third))?.unable[0]?.detail).toBe(`${ipv4} is the machine's own address on eth0`)
  expect([has(node, ipv4), passes(node)]).toEqual([true, false])
  ip(node, `addr del ${ipv4}/24 dev eth0`)
  await ownerAmong(nodes)
  // The agent looks once a second, so the status can show the deletion before the record does.
  const { stateDirectory } = lab.cluster.agent(node).node
  await until("the address is recorded as the cluster's", () => isClusterAddress(stateDirectory, ipv4))
})

it("[G8] an address that is added on a standby stays closed, also after the loss of the gate's tables", async () => {
  const { ipv4 } = lab.stage.floating
  const [node = ""] = (await settled()).others
  ip(node, `addr add ${ipv4}/24 dev eth0`)
  for (const isRestarted of [false, true]) {
    if (isRestarted) {
      await kill(node)
      flush(node)
      lab.cluster.agent(node).start()
    }
    await ownerAmong(nodes, [`${node} own-address`])
    expect((await serviceAt(node))?.unable[0]?.detail).toBe(`another program has added ${ipv4} to eth0`)
    expect([has(node, ipv4), passes(node)]).toEqual([true, false])
  }
  await kill(node)
  lab.cluster.agent(node).afterStop()
  expect(has(node, ipv4)).toBe(false)
})

it("[G8] addresses that lose their mark while the owner's agent is dead are removed by the next", async () => {
  const { ipv4, ipv6 } = lab.stage.floating
  const { owner, others } = await settled()
  for (const signal of ["SIGSTOP", "SIGKILL"] as const) lab.cluster.agent(owner).machine.signal(signal)
  await ownerAmong(others)
  for (const address of [`${ipv4}/24`, `${ipv6}/64`]) ip(owner, `addr replace ${address} dev eth0 metric 100`)
  flush(owner)
  expect((await settled()).owner).not.toBe(owner)
  await until("the addresses are gone", () => !has(owner, ipv4) && !has(owner, ipv6))
})

it("[G7] all nodes report a machine that takes the address later, until it gives the address up", async () => {
  const { ipv4 } = lab.stage.floating
  const { owner } = await settled()
  const allReport = async (cause: string | undefined) =>
    (await Promise.all(nodes.map(serviceAt))).every(
      (each) => each?.owner === owner && each.impairment?.cause === cause,
    )
  ip("client", `addr add ${ipv4}/32 dev eth0`)
  // This saves the wait for the owner's next probe.
  lab.stage.network.succeeds("client", "ping", ["-c", "1", "-W", "0.1", "-I", ipv4, "10.78.9.222"])
  await until("the duplicate is reported", () => allReport("address-in-use"))
  ip("client", `addr del ${ipv4}/32 dev eth0`)
  await until("the report ends", () => allReport(undefined))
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
