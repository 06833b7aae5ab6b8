// Real agents as a gateway: 27 addresses in one resource, and the same link-local address on two interfaces.

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { until, useLinkedNodes } from "../../support/virtual-ips/linked-nodes.ts"
import { startCommand } from "../rehearse/operator.ts"

const nodes = ["a1", "a2", "a3"]
const many = [
  ...Array.from({ length: 20 }, (_, index) => `10.78.33.${100 + index}/24`),
  ...Array.from({ length: 6 }, (_, index) => `fd78:33::10${index}/64`),
  "fe80::1/64",
]
const hosts = ["10.78.33.130/32", "fd78:33::130/128"]
const lab = useLinkedNodes(33, nodes, [
  {
    name: "gateway",
    resources: [
      { kind: "ip", name: "many", addresses: many, device: "eth0" },
      { kind: "ip", name: "hosts", addresses: hosts },
    ],
  },
  {
    name: "inner",
    keys: { nodes: ["a2", "a1"] },
    resources: [{ kind: "ip", name: "router", address: "fe80::1/64", device: "eth1" }],
  },
])
const { ip, answers, ownerAmong, settled } = lab
const all = [...many, ...hosts]

const marked = (node: string, device = "eth0"): readonly string[] =>
  [...ip(node, `-o addr show dev ${device}`).matchAll(/inet6? (\S+) metric 20834/g)]
    .map(([, address = ""]) => address)
    .sort()
const target = (address: string) => address.replace(/\/.*/, "").replace("fe80::1", "fe80::1%eth0")
const hardwareOf = (node: string, device: string): string =>
  JSON.parse(ip(node, `-json link show ${device}`))[0].address
const run = (node: string, line: string) => startCommand(lab.program, lab.cluster.agent(node), line).ended
const innerAnswers = () => answers("fe80::1%eth1", "a3")

it("[G12] all addresses answer at the owner, and fe80::1 on another interface belongs to another service", async () => {
  const { owner } = await settled()
  expect(owner).toBe("a1")
  expect(nodes.map((node) => marked(node))).toEqual([all.toSorted(), [], []])
  for (const address of all) await until(`${address} answers`, () => answers(target(address)))
  await until("the inner router answers", innerAnswers)
  expect(nodes.map((node) => marked(node, "eth1"))).toEqual([[], ["fe80::1/64"], []])
  const { output } = await run("a3", "status")
  expect(output).toContain("fe80::1%eth1/64")
  expect(output).toContain("10.78.33.100/24")

  // A node that has both gives up only one.
  expect(await run("a1", "service move inner a1")).toMatchObject({ status: 0 })
  await until("a1 has both", () => marked("a1", "eth1").length === 1)
  expect(await run("a1", "service move inner a2")).toMatchObject({ status: 0 })
  await until("a2 has it again", () => marked("a2", "eth1").length === 1)
  expect([marked("a1"), marked("a1", "eth1")]).toEqual([all.toSorted(), []])
  expect(answers("fe80::1%eth0")).toBe(true)
})

it("[G12] the gate of a frozen owner closes each address, but not the machine's own fe80::1", async () => {
  const { owner, others } = await settled()
  const frozen = lab.cluster.agent(owner)
  ip(owner, "link add own0 type veth peer name own1")
  for (const device of ["own0", "own1"]) ip(owner, `link set ${device} up`)
  ip(owner, "addr add fe80::1/64 dev own0 nodad")
  ip(owner, "addr add fe80::2/64 dev own1 nodad")
  frozen.signalGroup("SIGSTOP")
  await until("another owner", () => others.some((node) => marked(node).length === all.length))
  const next = await ownerAmong(others)
  expect(marked(owner)).toEqual(all.toSorted())
  // The client has sent nothing since, so only an announcement can have told it.
  await until("the announcement", () =>
    ip("client", "neigh show fe80::1 dev eth0").includes(hardwareOf(next, "eth0")),
  )
  for (const address of all.map(target)) {
    await until(`${address} answers`, () => answers(address))
    const [host] = address.split("%")
    ip("client", `neigh replace ${host} dev eth0 lladdr ${hardwareOf(owner, "eth0")}`)
  }
  const pings = all.map((address) => `ping -c 1 -W 0.5 ${target(address)} &`).join("\n")
  expect(lab.stage.network.run("client", "sh", ["-c", `${pings}\nwait`])).not.toContain("bytes from")
  ip("client", "neigh flush dev eth0 nud all")
  await until("the machine's own address answers", () => answers("fe80::1%own1", owner))

  await frozen.kill()
  await settled()
  expect(marked(owner)).toEqual([])
  expect(ip(owner, "-o addr show dev own0")).toContain("fe80::1/64")
})

it("[G7] a changed list is applied, with a warning about an address that another machine has", async () => {
  await settled()
  const file = join(lab.cluster.layout.directory, "next.toml")
  const text = readFileSync(lab.cluster.layout.configFile, "utf8")
  writeFileSync(file, text.replace(/^version = 1$/m, "version = 2").replace("33.119/24", "33.250/24"))
  const { program, cluster, stage } = lab
  const words = ["config", "apply", file, "--yes", "--runtime-dir", cluster.agent("a1").node.runtimeDirectory]
  const output = stage.network.run("a1", "sh", [
    "-c",
    '"$@" 2>&1; :',
    "sh",
    process.execPath,
    program,
    ...words,
  ])
  expect(output).toContain("another machine has 10.78.33.250")
  await until("the duplicate is reported", async () =>
    JSON.stringify((await lab.serviceAt("a1"))?.unable).includes("10.78.33.250 is held by"),
  )
  ip("client", "addr del 10.78.33.250/24 dev eth0")
  const expected = all.map((each) => each.replace("33.119/", "33.250/")).sort()
  await until("the new list", () => nodes.flatMap((node) => marked(node)).join() === expected.join())
})

it("[G12] after the agent has left, fe80::1 works if it is added by hand", async () => {
  await lab.cluster.agent("a2").stop(20_000)
  await lab.cluster.agent("a1").stop(20_000)
  expect(lab.stage.network.run("a2", "nft", ["list", "table", "inet", "quorumbeat-left"])).toContain("eth1")
  expect(innerAnswers()).toBe(false)
  ip("a2", "addr add fe80::1/64 dev eth1 nodad")
  ip("a3", "neigh flush dev eth1")
  await until("the address answers", innerAnswers)
})
