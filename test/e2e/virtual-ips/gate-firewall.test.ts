// The gate beside the machine's firewall, which is saved, reloaded and flushed, and the gate's test of itself.

import { once } from "node:events"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { afterEach, beforeEach, expect, it, onTestFinished } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { Namespaces } from "../../support/namespaces.ts"
import { DrivenGate, type DrivenGatePlan } from "../../support/virtual-ips/driven-gate.ts"

const [leased, standby, leased6] = ["10.77.8.100", "10.77.8.101", "fd77:8::100"]
const everything = [leased, leased6, "fe80::1%eth0", "tcp:8080", "udp:53", "/", standby]

let network: Namespaces

beforeEach(() => {
  network = new Namespaces("gfw")
  network.add("near", ["10.77.8.1/24", `${leased}/24`, `${standby}/24`, `${leased6}/64`])
  network.add("far", ["10.77.8.2/24", "fd77:8::2/64"])
})
afterEach(() => network.remove())

const run = (machine: string, line: string) => network.run(machine, "sh", ["-ec", line])
const nft = (text: string) => network.run("near", "nft", ["-f", "-"], `${text}\n`)
const saved = () => `flush ruleset\n${run("near", "nft list ruleset")}`

/** A busy machine gets time for an answer that is expected. */
function answers(address: string, from = "far", seconds = 5): boolean {
  return network.succeeds(from, "sh", ["-c", `ip neigh flush all; ping -c 1 -W ${seconds} ${address}`])
}
const isClosed = (address: string, from = "far") => !answers(address, from, 0.3)

async function start(mode: DrivenGatePlan["mode"] = "owned", addresses = everything) {
  const gate = new DrivenGate({ network, machine: "near", addresses, mode })
  return { gate, state: JSON.parse(await gate.line()) }
}

async function opened(mode: DrivenGatePlan["mode"] = "owned", addresses = everything) {
  const { gate, state } = await start(mode, addresses)
  expect(state).toMatchObject({ kind: "ready" })
  await gate.says("open 60000")
  return gate
}

/** The number of transactions so far, including the one that asks. */
const generation = () =>
  Number(/new generation (\d+)/.exec(run("near", "nft --echo --handle add table ip other"))?.[1])

it("[G2] renewals, a drain, a database's roles and the end of a right are no transactions", async () => {
  const gate = await opened("unowned")
  const before = generation()
  for (const line of ["open 60000", "port primary", "check", "drain", "close", "port replica", "open 60000"])
    await gate.says(line)
  run("near", "nft delete table ip other")
  expect(generation() - before).toBe(2)
  expect(answers(leased)).toBe(true)
})

it("[G2] a live change of the lease keeps the tables, and the address open", async () => {
  const gate = await opened()
  const handle = () => run("near", "nft -a list table inet quorumbeat").split("\n")[0]
  const before = handle()
  for (const line of ["lease 30000", "open 25000", "lease 600000", "open 500000"]) {
    await gate.says(line)
    expect([answers(leased), answers(leased6)], line).toEqual([true, true])
  }
  expect(run("near", "nft list set inet quorumbeat leases")).toMatch(/expires [78]m/)
  expect(handle()).toBe(before)
})

it("[G2] a deadline that moves too close for a renewal closes the address", async () => {
  const gate = await opened()
  await gate.says("lease 67416")
  await gate.says("open 1")
  expect(isClosed(leased)).toBe(true)
})

it.each(["UTC0", "AAA-14", "BBB12"])(
  "[G5] a saved ruleset loads at boot, and opens nothing (TZ=%s)",
  async (zone) => {
    nft("add table inet filter")
    const { gate } = await start("unowned")
    for (const line of ["lease 67416", "open 9000", "open 60000", "port primary", "drain"])
      await gate.says(line)
    const file = run("near", `TZ=${zone} nft list ruleset`)
    await gate.end()
    nft("flush ruleset")
    network.run("near", "env", [`TZ=${zone}`, "nft", "-f", "-"], file)
    expect(run("near", "nft list tables")).toContain("table inet filter")
    expect([leased, leased6, standby].map((each) => isClosed(each))).toEqual([true, true, true])
    await opened()
    expect(answers(leased)).toBe(true)
  },
)

it("[G5] tables without an owner are repaired, whatever another program has done to them", async () => {
  const gate = await opened("unowned", [leased])
  const outdated = saved()
  await gate.says(`configure ${everything.join(" ")}`)
  const handle = () => /table inet quorumbeat \{ # handle (\d+)/.exec(run("near", "nft -a list ruleset"))?.[1]
  for (const damage of [
    outdated,
    "flush table inet quorumbeat",
    "delete table arp quorumbeat",
    "flush set inet quorumbeat gated4",
    "insert rule inet quorumbeat lease-3 accept",
    "add table inet quorumbeat { flags dormant; }",
  ]) {
    gate.child.kill("SIGSTOP")
    nft(damage)
    const damaged = handle()
    gate.child.kill("SIGCONT")
    await waitFor(
      { what: `the repair of ${damage.slice(0, 50)}`, limit: 10_000 },
      () => handle() !== damaged || undefined,
    )
    expect(await gate.says("check")).toBe("checked ready")
    expect([answers(leased), isClosed(standby)]).toEqual([true, true])
  }
})

it("[G5] a firewall that was saved while no agent ran does not keep the ports closed", async () => {
  const before = await opened("owned", ["10.77.8.200", "fe80::1%eth0", "tcp:8080"])
  await before.says("drain")
  await before.says("leave")
  const file = saved()
  const gate = await opened()
  nft(file)
  expect(saved()).toContain("quorumbeat-left")
  await gate.says("check")
  expect(saved()).not.toContain("quorumbeat-left")
})

it.each([
  ["broken-accept", "an IPv4 packet is dropped during a lease"],
  ["broken-lookup", "an IPv4 packet passes without a lease"],
  ["broken-timeout", "an IPv4 packet passes after the end of the lease"],
] as const)(
  "[G6] the self-test finds a kernel that misreads the rules (%s), and all stays closed",
  async (mode, reason) => {
    const { gate, state } = await start(mode)
    expect(state).toEqual({ kind: "missing", reason: `self-test: ${reason}`, blocks: true })
    await gate.says("open 300")
    expect(isClosed(standby)).toBe(true)
  },
)

it("[G6] the self-test does not depend on a firewall that drops everything", async () => {
  for (const family of ["inet", "arp"])
    for (const hook of ["input", "output"])
      nft(
        `table ${family} filter { chain c${hook} { type filter hook ${hook} priority -300; policy drop; }; }`,
      )
  expect((await start()).state).toMatchObject({ kind: "ready" })
})

it.each([
  ["down", "up", "the loopback interface is down"],
  ["arp off", "arp on", "self-test: an ARP packet is dropped during a lease"],
])("[G6] a gate that fails after a change (lo %s) is tried again", async (fault, repair, reason) => {
  const gate = await opened()
  run("near", `ip link set lo ${fault}`)
  expect(await gate.says(`configure ${leased}`)).toContain(`missing: ${reason}`)
  expect(await gate.line()).toBe("configured missing")
  expect(await gate.says("check")).toBe("checked missing")
  run("near", `ip link set lo ${repair}`)
  await waitFor(
    { what: "the next attempt", limit: 10_000 },
    async () => (await gate.says("check")) === "ready again" || undefined,
  )
  expect(answers(leased)).toBe(true)
})

it("[G1] the lists may be larger than the buffer of a socket", async () => {
  const more = Array.from({ length: 3_000 }, (_, index) => `fd79::${(index + 1).toString(16)}`)
  await opened("owned", [...more, leased6])
  expect(answers(leased6)).toBe(true)
})

it("[G1] [G12] a bridged guest of a standby reaches each kind of address, and the standby itself does not answer", async () => {
  network.add("guest", [])
  run("guest", "ip link delete eth0")
  run(
    "near",
    `ip addr flush dev eth0; ip link add br0 up type bridge mcast_snooping 0; ip link set eth0 master br0
     ip link add tap up master br0 type veth peer name eth0 netns ${network.name("guest")}
     ip addr add fe80::9/64 dev br0 nodad
     for each in ip ip6 arp; do sysctl -qw net.bridge.bridge-nf-call-\${each}tables=1; done`,
  )
  const give = (machine: string, ipv4: string, ...ipv6: string[]) =>
    run(
      machine,
      `ip link set eth0 up; ip addr add ${ipv4}/24 dev eth0; for a in ${ipv6.join(" ")}; do ip addr add $a/64 dev eth0 nodad; done`,
    )
  give("guest", "10.77.8.3", "fd77:8::3", "fe80::3")
  give("far", leased, leased6, "fe80::1")
  const { gate } = await start("owned", [leased, leased6, "fe80::1%br0"])
  expect([leased, leased6, "fe80::1%eth0"].map((each) => answers(each, "guest"))).toEqual([true, true, true])
  run("far", "ip addr del fe80::1/64 dev eth0")
  run("near", "ip addr add fe80::1/64 dev br0 nodad")
  expect(isClosed("fe80::1%eth0", "guest")).toBe(true)
  await gate.says("open 60000")
  expect(answers("fe80::1%eth0", "guest")).toBe(true)
})

it("[G6] the self-test passes after an older release has left the test addresses closed", async () => {
  const drop = "type filter hook output priority -450; ip6 saddr 100::5162 drop"
  nft(`table inet quorumbeat-left { chain outbound { ${drop}; }; }`)
  expect((await start()).state).toMatchObject({ kind: "ready" })
})

it.each([
  { end: "leave", before: "quorumbeat-left", after: "quorumbeat-left" },
  { end: "check", before: "quorumbeat", after: "quorumbeat-starting" },
])("[GB6] the watcher repairs single rules and chains of $before", async ({ end, before, after }) => {
  const { gate } = await start("owned", ["10.77.8.102", "tcp:8080"])
  await gate.says(end)
  await gate.end()
  const folder = mkdtempSync(join(tmpdir(), "watcher-"))
  writeFileSync(join(folder, "agent.lock"), "")
  const main = join(import.meta.dirname, "../../../node-agent/main.ts")
  const options = ["--state-dir", folder, "--runtime-dir", folder]
  network.run("near", process.execPath, [main, "after-stop", ...options])
  const listed = (table: string) => run("near", `nft -a list table inet ${table} 2>/dev/null || true`)
  const chainOf = (table: string) =>
    `inet ${table} ${/chain (\S+) .*\s+type filter/.exec(listed(table))?.[1]}`
  const deleteRule = (table: string) =>
    nft(`delete rule ${chainOf(table)} ${/type filter.*\n.* # (handle \d+)/.exec(listed(table))?.[1]}`)

  // The first damage precedes the watcher's start.
  deleteRule(before)
  const watcher = network.spawn("near", process.execPath, [main, "gate-watcher", ...options])
  const exited = once(watcher, "exit")
  onTestFinished(async () => {
    rmSync(folder, { recursive: true })
    await exited
  })
  let output = ""
  watcher.stdout?.on("data", (text) => {
    output += text
  })
  await expect.poll(() => output, { timeout: 20_000 }).toContain("gate-repaired")
  const rules = () => run("near", `nft list table inet ${after}`)
  const intact = rules()
  for (const damage of [
    () => deleteRule(after),
    () => nft(`flush chain ${chainOf(after)}; delete chain ${chainOf(after)}`),
    () => nft(`insert rule ${chainOf(after)} accept`),
    () => nft(`add table inet ${after} { flags dormant; }`),
  ]) {
    damage()
    await expect.poll(rules, { timeout: 20_000 }).toBe(intact)
  }

  await sleep(1_200)
  const withHandles = listed(after)
  nft("add table ip other")
  await sleep(1_200)
  expect(listed(after)).toBe(withHandles)
})
