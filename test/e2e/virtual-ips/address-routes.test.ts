// Virtual IPs that conflict with the routes of `near`. Each finding about clients is compared with a real ping from `far`.

import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import { Namespaces } from "../../support/namespaces.ts"
import { driveAddress } from "../../support/virtual-ips/driven-address.ts"

function machines(commands: readonly string[]): Namespaces {
  const network = new Namespaces("rts")
  onTestFinished(() => network.remove())
  network.add("near", ["10.77.4.1/24", "fd77:4::1/64"])
  network.add("far", ["10.77.4.2/24", "fd77:4::2/64"])
  const routes = ["route add default via 10.77.4.2", "-6 route add default via fd77:4::2"]
  for (const command of [...routes, ...commands]) network.run("near", "ip", command.split(" "))
  return network
}

const macvlan = ["link add vip0 link eth0 type macvlan mode bridge", "link set vip0 up"]
const ownTable = ["route add 10.77.4.0/24 dev vip0 table 7", "rule add from 10.77.4.50 table 7"]

it.each([
  { title: "a /32 on a macvlan", prefix: 32, device: "vip0", mode: 1, more: [], found: "rp-filter" },
  { title: "a /24 on a macvlan", prefix: 24, device: "vip0", mode: 1, more: [], found: "rp-filter" },
  { title: "a macvlan with a loose filter", prefix: 32, device: "vip0", mode: 2, more: [], found: "none" },
  {
    title: "a macvlan with its own table",
    prefix: 32,
    device: "vip0",
    mode: 1,
    more: ownTable,
    found: "none",
  },
  { title: "the network's interface", prefix: 32, device: "eth0", mode: 1, more: [], found: "none" },
  { title: "the loopback interface", prefix: 32, device: "lo", mode: 1, more: [], found: "none" },
])("[G8] rp_filter and $title: $found", async ({ prefix, device, mode, more, found }) => {
  const network = machines([...macvlan, ...more])
  // The parent must not answer ARP in the macvlan's place.
  const settings = [
    `all.rp_filter=${mode}`,
    "vip0.rp_filter=0",
    `eth0.arp_ignore=${Number(device === "vip0")}`,
  ]
  network.run("near", "sysctl", ["-qw", ...settings.map((each) => `net.ipv4.conf.${each}`)])
  const { says } = await driveAddress(network, "near", { address: "10.77.4.50", prefix, device })
  expect(await says("obstacle")).toBe(found)
  expect(await says("start")).toMatch(/^started/)
  expect([await says("monitor"), await says("impairment")]).toEqual(["running", found])
  const wait = found === "none" ? "5" : "0.3"
  expect(network.succeeds("far", "ping", ["-c", "1", "-W", wait, "10.77.4.50"])).toBe(found === "none")
})

const remote = { address: "10.77.5.50", prefix: 24, device: "eth0" }
const remote6 = { address: "fd77:5::50", prefix: 64, device: "eth0" }
const sourceRoute = ["route add default via 10.77.4.2 table 7", "rule add from 10.77.4.1 table 7"]

it.each([
  { title: "another site's network", ip: remote, peer: "10.77.5.1 10.77.4.1", more: [], isCaptured: true },
  {
    title: "another site's IPv6 network",
    ip: remote6,
    peer: "fd77:5::1 fd77:4::1",
    more: [],
    isCaptured: true,
  },
  {
    title: "a short prefix",
    ip: { address: "10.77.4.50", prefix: 16 },
    peer: "10.77.5.1",
    more: [],
    isCaptured: true,
  },
  { title: "a /32", ip: { ...remote, prefix: 32 }, peer: "10.77.5.1", more: [], isCaptured: false },
  {
    title: "a neighbour",
    ip: { address: "10.77.4.50", prefix: 25 },
    peer: "10.77.4.2",
    more: [],
    isCaptured: false,
  },
  {
    title: "a route of the same length",
    ip: remote,
    peer: "10.77.5.1",
    more: ["route add 10.77.5.0/24 via 10.77.4.2"],
    isCaptured: false,
  },
  {
    title: "a table for the sender",
    ip: remote,
    peer: "10.77.5.1 10.77.4.1",
    more: sourceRoute,
    isCaptured: false,
  },
])("[G8] the route to a peer and $title: captured $isCaptured", async ({ ip, peer, more, isCaptured }) => {
  const { says } = await driveAddress(machines(more), "near", ip)
  const found = isCaptured ? "captures-route" : "none"
  // The peer joins while the address runs.
  expect(await says("start")).toMatch(/^started/)
  await says(`peer ${peer}`)
  expect([await says("monitor"), await says("impairment")]).toEqual(["running", found])
  await says("stop")
  expect(await says("obstacle")).toBe(found)
  expect(await says("start")).toMatch(isCaptured ? /^failed .* on eth0 cuts off b1/ : /^started/)
})

it.each([0, 1])("[G7] an announcement has the router flag if forwarding is %i", async (forwarding) => {
  const network = machines([])
  network.run("near", "sysctl", ["-qw", `net.ipv6.conf.all.forwarding=${forwarding}`])
  const stale = `neigh add fd77:4::50 lladdr 02:00:00:00:00:01 nud stale dev eth0${forwarding ? "" : " router"}`
  network.run("far", "ip", stale.split(" "))
  const { says } = await driveAddress(network, "near", { address: "fd77:4::50", prefix: 64 })
  await says("start")
  const entry = () => network.run("far", "ip", ["neigh", "show", "fd77:4::50"])
  await expect.poll(entry, { timeout: 10_000 }).not.toContain("02:00:00:00:00:01")
  expect(entry().includes("router")).toBe(forwarding === 1)
})

it("[G7] a start does not rely on a check of the routes that failed, or that is older than 250 ms", async () => {
  const { says } = await driveAddress(machines([]), "near", remote)
  await says("prepare")
  await says("peer 10.77.5.1 10.77.4.1")
  await sleep(300)
  for (const start of ["start", "prepared start"]) expect(await says(start)).toMatch(/^failed .* cuts off b1/)
})

it.each([
  ["sysctl -w net.ipv6.conf.all.disable_ipv6=1", "net.ipv6.conf.eth0.disable_ipv6 = 1"],
  ["ip link set eth0 mtu 1279", "eth0 has an MTU of 1279, and IPv6 needs 1280"],
  ["ip link add br0 type bridge; ip link set eth0 master br0", "eth0 is a port of br0"],
])("[G8] a standby knows that it cannot take the address after `%s`", async (command, reason) => {
  const network = machines([])
  const { says } = await driveAddress(network, "near", { address: "fd77:4::50", prefix: 64, device: "eth0" })
  expect(await says("precheck")).toBe("none")
  network.run("near", "sh", ["-ec", command])
  expect(await says("precheck")).toBe("no-interface")
  expect(await says("start")).toContain(reason)
})

it("[G7] the rate of one address limits the frames of all on its interface", async () => {
  const network = machines([])
  const counting = "table arp t { chain c { type filter hook input priority 0; counter; }; }"
  network.run("far", "nft", ["-f", "-"], counting)
  const { says } = await driveAddress(network, "near", { address: "10.77.4.50", prefix: 24 })
  await says("rate 10")
  const began = performance.now()
  for (const command of ["prepared start", "also 10.77.4.51", "also 10.77.4.52"])
    expect(await says(command)).toMatch(/^started/)
  await sleep(700)
  const frames = Number(/packets (\d+)/.exec(network.run("far", "nft", ["list", "ruleset"]))?.[1])
  expect(frames).toBeGreaterThanOrEqual(5)
  expect(frames).toBeLessThanOrEqual(1 + (performance.now() - began) / 100)
})
