// An agent is killed with its virtual IPs on the machine, and the next one starts with a file that does not assign them to it.

import { generateKeyPairSync } from "node:crypto"
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { serviceTables } from "../../support/cluster/cluster-toml.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { isLongRun } from "../../support/long-run.ts"
import { prepareCluster } from "../../support/virtual-ips/agents.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"
import { useRelease } from "../upgrades/release.ts"

const limit = 40_000
const releases = { "0.1.0": useRelease("0.1.0"), "0.2.0": useRelease("0.2.0") }
let workplace: Workplace

beforeAll(async () => {
  workplace = await createWorkplace("old-addresses")
})
afterAll(() => removeWorkplace(workplace))

const service = (name: string, address: string, keys = {}) =>
  serviceTables({ name, keys, resources: [{ kind: "ip", name: "ip", address: `${address}/24` }] })
const publicKey = () => generateKeyPairSync("ed25519").publicKey.export({ format: "jwk" }).x
const node = (id: number) =>
  `[[node]]\nid = ${id}\nname = "a${id}"\nsite = "site"\nlinks = ["10.78.21.${id}"]\npublic_key = "${publicKey()}"\n`

const changes = {
  "the service is replaced by another": { tables: service("other", "10.78.21.101"), flags: [] },
  "the address is changed, with --take-file": {
    tables: service("address", "10.78.21.101"),
    flags: ["--take-file"],
  },
  "the service is for another node": {
    tables: `${service("address", "10.78.21.100", { nodes: ["a2"] })}${node(2)}${node(3)}`,
    flags: ["--take-file"],
  },
  "no service is left": { tables: "", flags: [] },
} as const

/** A short run has each change and each release once. */
const killed = ["this version", "0.2.0", "0.1.0", "this version"] as const
const cases = Object.entries(changes).flatMap(([title, change], index) =>
  [...new Set(isLongRun ? killed : killed.slice(index, index + 1))].map((by) => ({ title, by, ...change })),
)

it.each(cases)("[G10] left by $by: $title", async ({ by, tables, flags }) => {
  const { stage, agent, writeServices } = await withKilledAgent(by)
  const { network, floating } = stage
  writeServices(tables)
  agent.start({ options: flags })
  await waitFor({ what: "the agent answers", limit, interval: pace }, () => agent.status())
  if (by === "this version")
    await waitFor({ what: "the log names the removal", limit, interval: pace }, () => {
      return readFileSync(agent.node.logFile, "utf8").includes("former-address-removed") || undefined
    })
  for (const address of Object.values(floating)) {
    expect(network.run("a1", "ip", ["-o", "addr"])).not.toContain(`${address}/`)
    // The node translates the address, and a client still sends it there.
    const [family, own] = address.includes(":") ? ["ip6", "fd78:21::1"] : ["ip", "10.78.21.1"]
    const chain = `type nat hook prerouting priority -100; ${family} daddr ${address} dnat to ${own};`
    network.run("a1", "nft", ["-f", "-"], `table ${family} theirs {\nchain c { ${chain} }\n}\n`)
    network.run("client", "ip", ["route", "add", address, "via", own])
    expect(answers(stage, own, 10)).toBe(true)
    expect(answers(stage, address, 0.3)).toBe(false)
  }
})

it.each(["0.2.0", "this version"] as const)(
  "[G10] a ring address that the tables of %s name stays, and passes",
  async (by) => {
    const { stage, agent, writeServices } = await withKilledAgent(by)
    const ring = stage.addressOf("a1")
    for (const family of ["inet", "arp"])
      stage.network.run("a1", "nft", [`add element ${family} quorumbeat gated4 { ${ring} }`])
    expect(answers(stage, ring, 0.3)).toBe(false)
    writeServices(by === "0.2.0" ? "" : service("other", "10.78.21.101"))
    agent.start()
    await waitFor({ what: "the agent answers", limit, interval: pace }, () => agent.status())
    expect(answers(stage, ring, 10)).toBe(true)
  },
)

it("[GB4] after the supervisor's cleanup, a flush opens no address; a running agent keeps its own", async () => {
  const { stage, agent } = await withKilledAgent("this version")
  expect(agent.afterStop()).toContain(stage.floating.ipv4)
  stage.network.run("a1", "nft", ["flush", "ruleset"])
  for (const address of Object.values(stage.floating)) expect(answers(stage, address, 0.3)).toBe(false)
  expect(answers(stage, stage.addressOf("a1"), 10)).toBe(true)
  agent.start()
  await expect.poll(() => answers(stage, stage.floating.ipv4, 0.3), { timeout: limit }).toBe(true)
  expect(() => agent.afterStop()).toThrow("an agent is running")
})

it("[GB5] a node that has left a service does not translate its address, even after a reboot", async () => {
  const { stage, agent, writeServices } = await withKilledAgent("this version")
  const [{ network }, address, own] = [stage, stage.floating.ipv4, stage.addressOf("a1")]
  agent.afterStop()
  const chain = `type nat hook prerouting priority -100; ip daddr ${address} dnat to ${own};`
  network.run("a1", "nft", ["-f", "-"], `flush ruleset\ntable ip theirs {\nchain c { ${chain} }\n}\n`)
  network.run("client", "ip", ["route", "add", address, "via", own])
  expect(answers(stage, address, 10)).toBe(true)
  writeServices(changes["the service is for another node"].tables)
  agent.start({ options: ["--take-file"] })
  await waitFor({ what: "the agent answers", limit, interval: pace }, () => agent.status())
  expect(answers(stage, address, 0.3)).toBe(false)
})

function answers({ network }: Stage, address: string, seconds: number): boolean {
  return network.succeeds("client", "ping", ["-c", "1", seconds < 1 ? "-W" : "-w", `${seconds}`, address])
}

/** A node whose agent was killed while it had both virtual IPs, and whose gate has closed. */
async function withKilledAgent(by: (typeof killed)[number]) {
  const directory = mkdtempSync(join(workplace.directory, "stage-"))
  const stage = new Stage({ number: 21, nodes: ["a1"], directory })
  onTestFinished(() => stage.machines.remove())
  const program = by === "this version" ? workplace.program : releases[by]
  const cluster = await prepareCluster(stage, { program, profile: "industrial" })
  onTestFinished(() => cluster.end())
  const agent = cluster.agent("a1")
  agent.start()
  const addresses = Object.values(stage.floating)
  await waitFor({ what: "the node has the addresses", limit, interval: pace }, () => {
    const listed = stage.network.run("a1", "ip", ["-o", "addr"])
    return addresses.every((address) => listed.includes(`${address}/`)) || undefined
  })
  for (const signal of ["SIGSTOP", "SIGKILL"] as const) agent.machine.signal(signal)
  await waitFor({ what: "the leases end", limit, interval: pace }, () => {
    return (
      !stage.network.run("a1", "nft", ["list", "table", "inet", "quorumbeat"]).includes("expires") ||
      undefined
    )
  })
  expect(stage.network.run("a1", "ip", ["-o", "addr"])).toContain(`${stage.floating.ipv4}/`)
  agent.install(workplace.program)
  const { configFile } = cluster.layout
  const [before] = readFileSync(configFile, "utf8").split("[[service]]")
  return { stage, agent, writeServices: (tables: string) => writeFileSync(configFile, `${before}${tables}`) }
}
