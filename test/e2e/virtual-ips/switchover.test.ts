// A client connects all the time while a service changes nodes. The nodes are routers that reject what they do not know.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import type { Cluster } from "../../support/cluster/cluster.ts"
import { now } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { prepareCluster } from "../../support/virtual-ips/agents.ts"
import { Connections, greeter } from "../../support/virtual-ips/connections.ts"
import { until } from "../../support/virtual-ips/linked-nodes.ts"
import { greeterPort } from "../../support/virtual-ips/ports.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"

const nodes = ["a1", "a2", "a3"]
const limit = 30_000
/** So that a busy machine does not stretch a connection beyond the drain. */
const realtime = ["chrt", "--rr", "10"]
const rejecting = `table inet router {
  chain forward { type filter hook forward priority 0; reject with icmpx admin-prohibited; }
}`
let workplace: Workplace
let stage: Stage
let cluster: Cluster
let addresses: readonly string[]

beforeAll(async () => {
  workplace = await createWorkplace("switchover")
  stage = new Stage({ number: 132, nodes, directory: join(workplace.directory, "stage") })
  const { ipv4, ipv6 } = stage.floating
  addresses = [ipv4, ipv6]
  const fileOf = (node: string) => join(workplace.directory, `${node}.listens`)
  const shell = (script: string) => ["/bin/sh", "-c", script, "sh"]
  const file = fileOf("$QUORUMBEAT_NODE")
  const resources = [
    // No node has the addresses meanwhile.
    { kind: "command", name: "slow", start: shell("sleep 0.3"), stop: shell("true") },
    { kind: "ip", name: "address", addresses: [`${ipv4}/24`, `${ipv6}/64`] },
    { kind: "command", name: "server", start: shell(`touch ${file}`), stop: shell(`rm -f ${file}`) },
  ]
  const services = [{ name: "web", keys: { proof: "gate" }, resources }]
  cluster = await prepareCluster(stage, { program: workplace.program, profile: "industrial", services })
  for (const node of nodes) {
    stage.network.run(node, "sysctl", ["-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"])
    // Redirects would use up the kernel's rate limit for the errors that a client notices.
    stage.network.run(node, "sysctl", [
      "-qw",
      ...["all", "eth0"].map((on) => `net.ipv4.conf.${on}.send_redirects=0`),
    ])
    stage.network.run(node, "nft", ["-f", "-"], rejecting)
    stage.machines.of(node).startOnNetwork("greeter", [...realtime, ...greeter(node), fileOf(node)])
  }
  cluster.startAgents()
  await cluster.whole(limit)
}, 90_000)

afterAll(async () => {
  await cluster?.end()
  await stage?.machines.remove()
  removeWorkplace(workplace)
})

/** Starts a client that connects once and then runs `script`, with the connection as descriptor 3. */
function connectOnce(port: number, script: string) {
  const program = ["bash", "-c", `exec 3<>/dev/tcp/${stage.floating.ipv4}/${port} && ${script}`]
  const client = stage.machines.of("client")
  return client.startOnNetwork("once", ["env", "LC_ALL=C", ...program], client.folder(`once-${now()}.log`))
}

it("[G13] no new connection fails in a move, a standby or a shutdown, and an old one is reset", async () => {
  await until("a1 listens", () => stage.network.run("a1", "ss", ["-Hltn"]).includes(`:${greeterPort}`))
  // Each connection waits before its request, so some are always under way.
  const client = new Connections(stage, addresses, { interval: 5, pause: 20, before: realtime })
  const served = async (node: string): Promise<void> => {
    const from = now()
    const isServed = (to: string) =>
      client.since(from).some((each) => each.address === to && each.result === node)
    await until(`${node} answers`, () => addresses.every(isServed))
  }
  await served("a1")
  const moved = join(workplace.directory, "moved")
  const old = connectOnce(
    greeterPort,
    `echo open; until [ -e ${moved} ]; do sleep 0.1; done; echo >&3; cat <&3`,
  )
  await until("the old connection is open", () => old.lastWords().includes("open"))

  const [a2, a3] = [cluster.agent("a2"), cluster.agent("a3")]
  await a2.command({ kind: "service-move", service: serviceName("web"), to: nodeId(a3.node.id), once: true })
  await served("a3")
  writeFileSync(moved, "")
  await old.ended
  expect(old.lastWords()).toContain("Connection reset by peer")

  await a2.command({ kind: "node-standby", node: nodeId(a3.node.id) })
  await served("a1")
  await cluster.agent("a1").stop(limit)
  await served("a2")

  await client.end()
  const failed = client.since(0).filter(({ outcome }) => outcome !== "answered" && outcome !== "slow")
  expect([...new Set(failed.map(({ address, result }) => `${address} ${result}`))].sort()).toEqual([])
}, 90_000)

it("[G13] a closed port is refused again soon after the start", async () => {
  const refused = connectOnce(greeterPort + 1, "true")
  await until("the connection is refused", () => refused.lastWords().includes("Connection refused"))
}, 60_000)
