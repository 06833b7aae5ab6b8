// The gate of a `port` resource alone, with real nftables. `near` has the gate and a server, and publishes a port of
// `box` as a container engine does. `far` is a client, and has a server on the same port.

import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { now } from "../../support/cluster/waiting.ts"
import { Machines } from "../../support/machines/machines.ts"
import { type Conversation, converse } from "../../support/ports/conversation.ts"
import { DrivenGate } from "../../support/virtual-ips/driven-gate.ts"
import { otherNode } from "../../support/virtual-ips/ports.ts"

const folder = mkdtempSync(join(tmpdir(), "quorumbeat-port-"))
const addresses: Readonly<Record<string, readonly (readonly string[])[]>> = {
  near: [
    ["10.77.1.1/24", "fd77:1::1/64"],
    ["10.77.2.1/24", "fd77:2::1/64"],
  ],
  far: [[`${otherNode}/24`, "fd77:1::2/64"]],
  box: [[], ["10.77.2.2/24", "fd77:2::2/64"]],
}
const machines = new Machines({
  names: ["near", "far", "box"],
  folder,
  interfaces: (_, name) => addresses[name] ?? [],
})
const [near, far, box] = [machines.of("near"), machines.of("far"), machines.of("box")]
const [own, published, free] = [7001, 7002, 7003]
const timeout = 20_000

const engine = `table inet engine {
  chain publish {
    meta nfproto ipv4 meta l4proto { tcp, udp } th dport ${published} dnat ip to 10.77.2.2:80
    meta nfproto ipv6 meta l4proto { tcp, udp } th dport ${published} dnat ip6 to [fd77:2::2]:80
  }
  chain arriving { type nat hook prerouting priority -100; fib daddr type local jump publish; }
  chain sent { type nat hook output priority -100; fib daddr type local jump publish; }
  chain leaving { type nat hook postrouting priority 100; iifname eth1 masquerade; }
}`

const all = (name: string, host: string, port: number) => `${name} ${host} ${port} udp tcp new`
const gatedFrom = (client: string) => [
  all(`${client}-own4`, "10.77.1.1", own),
  all(`${client}-own6`, "fd77:1::1", own),
  all(`${client}-published4`, "10.77.1.1", published),
  all(`${client}-published6`, "fd77:1::1", published),
]
const gated = [...gatedFrom("far"), ...gatedFrom("near")]
const passing = [
  all("far-free", "10.77.1.1", free),
  all("near-loopback4", "127.0.0.1", own),
  all("near-loopback6", "::1", own),
  all("near-outgoing", otherNode, own),
  all("box-outgoing", otherNode, own),
]
const waysOf = (targets: readonly string[]) =>
  targets.flatMap((target) => ["udp", "tcp", "new"].map((way) => `${target.split(" ")[0]}/${way}`)).sort()

let servers: readonly Conversation[]

beforeAll(async () => {
  near.run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
  near.run("nft", `${engine}\n`)
  box.ip("route add default via 10.77.2.1")
  box.ip("-6 route add default via fd77:2::1")
  servers = await Promise.all([
    converse(near, "serve", "near", `${own}`, `${free}`),
    converse(box, "serve", "box", "80"),
    converse(far, "serve", "far", `${own}`),
  ])
})

afterAll(async () => {
  await machines.remove()
  rmSync(folder, { recursive: true })
})

const ports = [own, published].flatMap((port) => [`tcp:${port}`, `udp:${port}`])

async function gateOf(list: readonly string[], state = "ready"): Promise<DrivenGate> {
  const gate = new DrivenGate({ network: machines.network, machine: "near", addresses: list })
  expect(JSON.parse(await gate.line())).toMatchObject({ kind: state })
  return gate
}

/** Starts the clients. Returns a check that after a given time exactly these targets pass, in each direction. */
async function clientsOf(targets: readonly string[]) {
  const clients = await Promise.all(
    machines.all.map((machine) =>
      converse(machine, "ask", ...targets.filter((target) => target.startsWith(machine.name))),
    ),
  )
  onTestFinished(async () => void (await Promise.all(clients.map(({ end }) => end()))))
  const heardBy = (ends: readonly Conversation[], since: number) =>
    [...new Set(ends.flatMap(({ heard }) => heard(since).map(({ way }) => way)))].sort()
  return async (expected: readonly string[], since = now()) => {
    for (const ends of [servers, clients]) {
      // Whatever else passes has had time to show by then.
      await expect
        .poll(() => heardBy(ends, since + 300), { timeout })
        .toEqual(expect.arrayContaining(waysOf(expected)))
      expect(heardBy(ends, since)).toEqual(waysOf(expected))
    }
  }
}

it.each([
  ["stopped", "SIGSTOP", ports],
  ["killed, with many ports", "SIGKILL", [...ports, "tcp:7010", "udp:7011"]],
] as const)(
  "[G11] only loopback reaches the port after the lease, in either direction: the agent is %s",
  async (_, signal, list) => {
    const gate = await gateOf(list)
    await gate.says("open 60000")
    const passes = await clientsOf([...gated, ...passing])
    await passes([...gated, ...passing])
    const end = Number((await gate.says("open 300")).split(" ").at(-1))
    gate.child.kill(signal)
    await passes(passing, end)
  },
)

it("[G11] the port is closed before the first lease, follows live changes, and stays closed after the agent has left", async () => {
  const [udp, tcp] = [`far-own4 10.77.1.1 ${own} udp`, `far-own6 fd77:1::1 ${own} new`]
  const gate = await gateOf([`udp:${own}`])
  const client = await converse(far, "ask", udp, tcp, `far-free 10.77.1.1 ${free} udp`)
  onTestFinished(client.end)
  const passes = async (...expected: readonly string[]) => {
    const since = now()
    const ways = (from: number) => [...new Set(client.heard(from).map(({ way }) => way))].sort()
    const wanted = ["far-free/udp", ...expected]
    await expect.poll(() => ways(since + 300), { timeout }).toEqual(wanted)
    expect(ways(since)).toEqual(wanted)
  }
  await passes("far-own6/new")
  await gate.says(`configure tcp:${own}`)
  await passes("far-own4/udp")
  await gate.says("open 60000")
  await passes("far-own4/udp", "far-own6/new")
  await gate.says("leave")
  await passes("far-own4/udp")
  await gateOf([], "none")
  await passes("far-own4/udp", "far-own6/new")
})

it("[G11] without `fib` expressions addresses still have a gate, and a port is never reported as gated", async () => {
  const gate = new DrivenGate({
    network: machines.network,
    machine: "near",
    addresses: ["10.77.1.100"],
    mode: "no-fib",
  })
  expect(JSON.parse(await gate.line())).toMatchObject({ kind: "ready" })
  expect(await gate.says(`configure 10.77.1.100 tcp:${own}`)).toMatch(/^missing: .* nft_fib_inet for ports/)
})
