// Forwarding through a closed gate: `near` has the gate, and `guest` reaches the network only through `near`.
// To add a case, add an entry to the table: it is tried by IPv4 and IPv6, with the gate closed and open.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { Namespaces } from "../../support/namespaces.ts"
import { DrivenGate } from "../../support/virtual-ips/driven-gate.ts"

const families = [
  { family: "ip", floating: "10.77.4.100", near: "10.77.4.1", far: "10.77.4.2", guest: "10.77.5.2" },
  { family: "ip6", floating: "fd77:4::100", near: "fd77:4::1", far: "fd77:4::2", guest: "fd77:5::2" },
] as const
type Family = (typeof families)[number]

interface Case {
  readonly title: string
  /** Another node that has the address; without it, others send to `near` what goes to the address. */
  readonly owner?: "far"
  /** The NAT rules of `near`, as an nftables chain. */
  readonly translation?: (family: Family) => string
  /** The machine that asks, the address that it asks, and the machine that receives the question. */
  readonly asks: (family: Family) => readonly [from: string, to: string, receiver: string]
  /** Whether the question arrives and is answered while the gate of `near` is closed. */
  readonly passes: boolean
}

const cases: readonly Case[] = [
  {
    title: "a guest of a standby node reaches the owner",
    owner: "far",
    asks: ({ floating }) => ["guest", floating, "far"],
    passes: true,
  },
  {
    title: "a guest behind the standby node's own address reaches the owner",
    owner: "far",
    translation: () => "type nat hook postrouting priority srcnat; oifname eth0 masquerade",
    asks: ({ floating }) => ["guest", floating, "far"],
    passes: true,
  },
  {
    title: "a guest does not answer for the address",
    translation: ({ family, floating, guest }) =>
      `type nat hook prerouting priority dstnat; ${family} daddr ${floating} dnat ${family} to ${guest}`,
    asks: ({ floating }) => ["far", floating, "guest"],
    passes: false,
  },
  {
    title: "a guest does not send from the address",
    translation: ({ family, floating }) =>
      `type nat hook postrouting priority srcnat; oifname eth0 snat ${family} to ${floating}`,
    asks: ({ far }) => ["guest", far, "far"],
    passes: false,
  },
]

let network: Namespaces

beforeAll(() => {
  network = new Namespaces("gtf")
  network.add("near", ["10.77.4.1/24", "fd77:4::1/64"])
  network.link("near", 1, ["10.77.5.1/24", "fd77:5::1/64"])
  network.add("far", ["10.77.4.2/24", "fd77:4::2/64"])
  network.add("guest", [])
  network.link("guest", 1, ["10.77.5.2/24", "fd77:5::2/64"])
  network.run("near", "sysctl", ["-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"])
  for (const [machine, to, via] of [
    ["guest", "10.77.4.0/24", "10.77.5.1"],
    ["guest", "fd77:4::/64", "fd77:5::1"],
    ["far", "10.77.5.0/24", "10.77.4.1"],
    ["far", "fd77:5::/64", "fd77:4::1"],
  ] as const)
    network.run(machine, "ip", ["route", "add", to, "via", via])
})
afterAll(() => network.remove())

describe.each(families)("[G1] $family", (family) => {
  it.each(cases)("$title", async ({ owner, translation, asks, passes }) => {
    const { floating, near } = family
    const there = owner === undefined ? ["route", floating, "via", near] : ["addr", floating, "dev", "eth0"]
    const [what = "", ...where] = there
    network.run("far", "ip", [what, "add", ...where, ...(floating.includes(":") && owner ? ["nodad"] : [])])
    onTestFinished(() => void network.run("far", "ip", [what, "del", ...where]))
    if (translation !== undefined) {
      network.run("near", "nft", ["-f", "-"], `table inet nat {\n chain c { ${translation(family)}; }\n}\n`)
      onTestFinished(() => void network.run("near", "nft", ["delete", "table", "inet", "nat"]))
    }
    const [from, to, receiver] = asks(family)
    const ask = () => {
      const before = questionsOf(receiver, family)
      const isAnswered = network.succeeds(from, "ping", ["-c", "2", "-i", "0.2", "-W", "0.5", to])
      return { isAnswered, hasArrived: questionsOf(receiver, family) > before }
    }
    const gate = new DrivenGate({ network, machine: "near", addresses: [floating] })
    expect(JSON.parse(await gate.line())).toMatchObject({ kind: "ready" })
    expect(ask()).toEqual({ isAnswered: passes, hasArrived: passes })
    await gate.says("open 60000")
    expect(ask()).toEqual({ isAnswered: true, hasArrived: true })
    await gate.says("close")
    expect(ask()).toEqual({ isAnswered: passes, hasArrived: passes })
  })
})

/** Number of echo requests that the machine has received. */
function questionsOf(machine: string, { family }: Family): number {
  if (family === "ip6") {
    const lines = network.run(machine, "cat", ["/proc/net/snmp6"])
    return Number(/^Icmp6InEchos\s+(\d+)/m.exec(lines)?.[1])
  }
  const [names = "", values = ""] =
    network.run(machine, "cat", ["/proc/net/snmp"]).match(/^Icmp: .*$/gm) ?? []
  return Number(values.split(" ")[names.split(" ").indexOf("InEchos")])
}
