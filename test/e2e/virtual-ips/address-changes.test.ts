// Changes that operators and the kernel make to interfaces and addresses under a virtual IP. To add a case, add an
// entry to the table: each one gets two new machines, `near` with the virtual IP and `far`.

import { expect, it, onTestFinished } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { Namespaces } from "../../support/namespaces.ts"
import { driveAddress } from "../../support/virtual-ips/driven-address.ts"

const ipv4 = { address: "10.77.3.50", prefix: 24 }
const ipv6 = { address: "fd77:3::50", prefix: 64 }

interface Case {
  readonly title: string
  readonly floating: { readonly address: string; readonly prefix: number; readonly device?: string }
  /** Commands of `ip` on `near` before the address starts, and while it runs. */
  readonly before?: readonly string[]
  readonly meanwhile?: readonly string[]
  /** A command of `ip` on `near`, and part of what it prints while the address runs. */
  readonly shows?: readonly [string, string]
  /** The same once monitoring has looked. */
  readonly shownLater?: readonly [string, string]
  /** The hardware address to which `far` sends after them, because `near` has announced it. */
  readonly announced?: string
  /** What monitoring finds after them. */
  readonly found?: string
  /** A command of `ip` that prints the same before the start and after the stop. */
  readonly routes?: string
  /** All addresses of `near` after the stop. */
  readonly left: readonly string[]
}

const own = ["eth0 10.77.3.1/24", "eth0 fd77:3::1/64"]

const cases: readonly Case[] = [
  {
    title: "[G8] the node's own address, added later, stays",
    floating: { ...ipv4, device: "eth0" },
    before: ["addr del 10.77.3.1/24 dev eth0"],
    meanwhile: ["addr add 10.77.3.1/24 dev eth0"],
    left: own,
  },
  {
    title: "[G8] other floating addresses, added later, stay",
    floating: { ...ipv4, device: "eth0" },
    before: ["addr del 10.77.3.1/24 dev eth0"],
    meanwhile: ["addr add 10.77.3.51/24 dev eth0", "addr add 10.77.3.52/24 dev eth0"],
    left: ["eth0 10.77.3.51/24", "eth0 10.77.3.52/24", "eth0 fd77:3::1/64"],
  },
  {
    title: "[G8] the interface is renamed",
    floating: { ...ipv4, device: "eth0" },
    meanwhile: ["link set eth0 down", "link set eth0 name lan0", "link set lan0 up"],
    found: "failed the address is on lan0 instead of eth0",
    left: ["lan0 10.77.3.1/24"],
  },
  {
    title: "[G8] the address is on the loopback interface as well",
    floating: ipv4,
    before: ["addr add 10.77.3.50/32 dev lo"],
    left: ["lo 10.77.3.50/32", ...own],
  },
  {
    title: "[G7] another address of the network is on the loopback interface",
    floating: ipv4,
    before: ["addr add 10.77.3.51/32 dev lo"],
    left: ["lo 10.77.3.51/32", ...own],
  },
  {
    title: "[G7] another program removes the address",
    floating: ipv4,
    meanwhile: ["addr del 10.77.3.50/24 dev eth0"],
    shownLater: ["-o addr show dev eth0", "10.77.3.50/24"],
    left: own,
  },
  {
    title: "[G8] the IPv6 address is on the loopback interface as well",
    floating: ipv6,
    before: ["addr add fd77:3::50/128 dev lo"],
    left: ["lo fd77:3::50/128", ...own],
  },
  {
    title: "[G8] another program adds the address too, with another prefix length",
    floating: ipv4,
    meanwhile: ["addr add 10.77.3.50/32 dev eth0"],
    left: own,
  },
  {
    title: "[G8] another program replaces the IPv6 address by one with another prefix length",
    floating: ipv6,
    meanwhile: ["addr del fd77:3::50/64 dev eth0", "addr add fd77:3::50/128 dev eth0 nodad"],
    shownLater: ["-o addr", "fd77:3::50/128 metric 20834"],
    left: own,
  },
  ...[ipv4, ipv6].map((floating) => ({
    title: `[G8] another program overwrites the mark of ${floating.address}`,
    floating,
    meanwhile: [`addr replace ${floating.address}/${floating.prefix} dev eth0 metric 100`],
    shownLater: ["-o addr", `${floating.address}/${floating.prefix} metric 20834`] as const,
    // The kernel keeps the second IPv6 route that the replacement adds, while the node has an address there.
    routes: floating === ipv4 ? "route" : "-6 route show metric 256",
    left: own,
  })),
  {
    title: "[G8] the interface becomes the port of a bridge",
    floating: ipv4,
    meanwhile: ["link add br0 type bridge", "link set eth0 master br0"],
    found: "failed eth0 is a port of br0; the address belongs on the bridge or bond",
    left: own,
  },
  {
    title: "[G8] the route to the IPv6 network stays, although no address of the node is in that network",
    floating: { address: "fd77:4::50", prefix: 64, device: "eth0" },
    before: ["route add fd77:4::/64 dev eth0 metric 100"],
    routes: "-6 route",
    left: own,
  },
  {
    title: "[G8] two IPv6 networks keep their routes",
    floating: ipv6,
    before: ["route add fd77:5::/64 via fd77:3::2"],
    routes: "-6 route",
    left: own,
  },
  {
    title: "[G8] the default route stays",
    floating: ipv4,
    before: ["route add default via 10.77.3.2 src 10.77.3.1"],
    routes: "-4 route",
    left: own,
  },
  ...[
    { ...ipv4, prefix: 32 },
    { ...ipv6, prefix: 128 },
  ].map((virtualIp) => ({
    title: `[G7] a /${virtualIp.prefix} without a device goes to the interface whose network contains it`,
    floating: virtualIp,
    shows: ["-o addr show dev eth0", `${virtualIp.address}/${virtualIp.prefix}`] as const,
    left: own,
  })),
  ...[
    { prefix: 16, other: "10.77.4.1/24", inside: "10.77.4.50" },
    { prefix: 16, other: "fd77:4::1/64", inside: "fd77:4::50" },
  ].map(({ other, inside, prefix }) => ({
    title: `[G7] ${inside} with a prefix that spans two interfaces goes to the one whose network contains it`,
    floating: { address: inside, prefix },
    before: ["link add eth1 up type veth peer name peer1", "link set peer1 up", `addr add ${other} dev eth1`],
    shows: ["-o addr show dev eth1", `${inside}/${prefix}`] as const,
    left: [...own, `eth1 ${other}`],
  })),
  ...[
    { ...ipv4, added: "10.77.3.50/32" },
    { ...ipv6, added: "fd77:3::50/128" },
  ].map(({ added, ...virtualIp }) => ({
    title: `[G7] the device of ${virtualIp.address} is the loopback interface`,
    floating: { ...virtualIp, device: "lo" },
    shows: ["-o addr show dev lo", added] as const,
    left: own,
  })),
  {
    title: "[G8] the device is an alternative name",
    floating: { ...ipv4, device: "uplink" },
    before: ["link property add dev eth0 altname uplink"],
    left: own,
  },
  {
    title: "[G7] an IPv6 address is not the source of the node's new connections",
    floating: ipv6,
    shows: ["route get fd77:3::2", "src fd77:3::1 "],
    left: own,
  },
  ...[ipv4, ipv6].map((virtualIp) => ({
    title: `[G7] the interface of ${virtualIp.address} gets another hardware address`,
    floating: virtualIp,
    meanwhile: ["link set eth0 address 02:00:00:00:00:77"],
    announced: "02:00:00:00:00:77",
    left: own,
  })),
  {
    title: "[G7] the node's own address has a label",
    floating: ipv4,
    before: ["addr del 10.77.3.1/24 dev eth0", "addr add 10.77.3.1/24 dev eth0 label eth0:1"],
    left: own,
  },
]

it.each(cases)(
  "$title",
  async ({
    floating,
    before = [],
    meanwhile = [],
    shows,
    shownLater,
    announced,
    found = "running",
    routes,
    left,
  }) => {
    const network = new Namespaces("adr")
    onTestFinished(() => network.remove())
    network.add("near", ["10.77.3.1/24", "fd77:3::1/64"])
    network.add("far", ["10.77.3.2/24", "fd77:3::2/64"])
    for (const each of ["all", "default", "lo", "eth0"])
      network.run("near", "sysctl", ["-qw", `net.ipv4.conf.${each}.promote_secondaries=0`])
    const ip = (command: string): string => network.run("near", "ip", command.split(" "))
    before.forEach(ip)
    // The kernel reports the carrier of a new interface a moment later.
    await waitFor({ what: "carriers", limit: 10_000, interval: 5 }, () => {
      return !/state (LOWERLAYER)?DOWN/.test(ip("-o link show up")) || undefined
    })
    // A machine takes announcements only of an address that it knows.
    const elsewhere = ["lladdr", "02:00:00:00:00:99", "dev", "eth0", "nud", "stale"]
    network.run("far", "ip", ["neigh", "replace", floating.address, ...elsewhere])
    const { says } = await driveAddress(network, "near", floating)
    const routesBefore = routes && ip(routes)
    expect(await says("monitor")).toBe("stopped")
    expect(await says("start")).toMatch(/^started/)
    expect(await says("monitor")).toBe("running")
    meanwhile.forEach(ip)
    if (shows !== undefined) expect(ip(shows[0])).toContain(shows[1])
    if (announced !== undefined)
      await waitFor({ what: "the announcement", limit: 10_000 }, () => {
        return network.run("far", "ip", ["neigh", "show", floating.address]).includes(announced) || undefined
      })
    expect(await says("monitor")).toBe(found)
    if (shownLater !== undefined) expect(ip(shownLater[0])).toContain(shownLater[1])
    expect(await says("stop")).toBe("stopped")
    expect(await says("monitor")).toBe("stopped")
    expect(addressesOf(network)).toEqual([...left].sort())
    expect(routes && ip(routes)).toBe(routesBefore)
    // The setting of the interface, under whatever name, is as before.
    expect(network.run("near", "sysctl", ["-ar", "promote_secondaries"])).not.toContain("= 1")
  },
)

it.each([
  { floating: ipv4, added: "10.77.3.50/24 dev eth0" },
  { floating: ipv4, added: "10.77.3.50/16 dev eth0 valid_lft 600 preferred_lft 600" },
  { floating: ipv6, added: "fd77:3::50/64 dev eth0 nodad" },
  { floating: { ...ipv4, prefix: 32, device: "lo" }, added: "10.77.3.50/32 dev lo" },
])("[G8] the machine's own address $added is not running, not started and not removed", async (each) => {
  const network = new Namespaces("adr")
  onTestFinished(() => network.remove())
  network.add("near", ["10.77.3.1/24", "fd77:3::1/64"])
  const [address, , device] = each.added.split(" ")
  network.run("near", "ip", ["addr", "add", ...each.added.split(" ")])
  const { says } = await driveAddress(network, "near", each.floating)
  expect(await says("monitor")).toBe("stopped")
  expect(await says("start")).toBe(
    `failed ${each.floating.address} is the machine's own address on ${device}`,
  )
  expect(await says("stop")).toBe("stopped")
  expect(addressesOf(network)).toEqual([`${device} ${address}`, ...own].sort())
})

/** Without 127.0.0.1, ::1 and link-local addresses. */
function addressesOf(network: Namespaces): readonly string[] {
  const lines = network.run("near", "ip", ["-o", "addr"]).trim().split("\n")
  const addresses = lines.map((line) => {
    const [, device, , address] = line.split(/\s+/)
    return `${device} ${address}`
  })
  return addresses.filter((each) => !/ (127\.|::1\/|fe80:)/.test(each)).sort()
}
