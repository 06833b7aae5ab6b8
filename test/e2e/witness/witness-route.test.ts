// The interface, gateway and source address with which the witness is reached, on a real network.

import { afterAll, expect, it } from "vitest"
import { markMetric } from "../../../node-agent/host/kernel/interface.ts"
import { Namespaces } from "../../support/namespaces.ts"

const module = new URL("../../../node-agent/control/witness/route.ts", import.meta.url)

const network = new Namespaces("wrte")
afterAll(() => network.remove())

const cases = [
  ["two interfaces", "10.98.0.1", "10.98.1.1", true],
  ["one address", "10.98.0.1", "10.98.0.1", false],
  ["two addresses of one interface", "10.98.0.1", "10.98.0.2", false],
  ["an alias and its interface", "10.98.0.1", "10.98.0.3", false],
  ["an alias and another interface", "10.98.0.3", "10.98.1.1", true],
  ["IPv6 and IPv4 on one interface", "fd00::a", "10.98.0.1", false],
  ["an address with a zone", "fd00::a", "fe80::1%eth1", true],
  ["a local proxy", "10.98.0.1", "127.0.0.1", false],
  ["an address that is gone", "10.98.2.1", "10.98.1.1", false],
] as const

it("tells addresses on different interfaces from those that share one", async () => {
  network.add("a1", ["10.98.0.1/24", "10.98.0.2/24", "fd00::a/64"])
  network.run("a1", "ip", ["address", "add", "10.98.0.3/24", "dev", "eth0", "label", "eth0:1"])
  network.link("a1", 1, ["10.98.1.1/24", "fe80::1/64"])
  const links = () => network.run("a1", "ip", ["link"]).match(/state UP/g)
  await expect.poll(links, { timeout: 10_000 }).toHaveLength(2)
  const program = `import { onDifferentInterfaces } from "${module}"
console.log(JSON.stringify(${JSON.stringify(cases)}.map(([title, a, b]) => [title, a, b, onDifferentInterfaces(a, b)])))`
  const output = network.run("a1", process.execPath, ["--input-type=module", "--eval", program])
  expect(JSON.parse(output)).toEqual(cases)
})

const agent = new URL("../../../node-agent/", import.meta.url)

/** Evaluates the expression on the machine. */
function evaluate(machine: string, expression: string): unknown {
  const program = `import { ownSourceFor, pathsTo } from "${agent}control/witness/paths.ts"
import { Dialer } from "${agent}host/http/dialer.ts"
import { loadNative } from "${agent}host/kernel/native.ts"
const { value: native } = await loadNative()
console.log(JSON.stringify(${expression}))
process.exit(0)`
  return JSON.parse(network.run(machine, process.execPath, ["--input-type=module", "--eval", program]))
}

it("[W25] reads the virtual IPs and gateways of a path, and finds an own source address", () => {
  network.add("b1", ["fd00::b/64"])
  network.link("b1", 1, ["10.97.1.1/24"])
  const ip = (words: string) => network.run("b1", "ip", words.split(" "))
  ip(`address add 10.97.0.50/24 dev eth0 metric ${markMetric}`)
  ip("route add 10.96.0.0/16 via 10.97.0.254")
  ip("route add 10.96.0.0/16 via 10.97.1.254 metric 100")
  ip("route add 10.95.0.0/16 via 10.97.0.254")
  ip("route add fd01::/64 via fe80::1 dev eth0")
  const gated = { gateway: "10.97.0.254", source: "10.97.0.50" }
  const expected = {
    "10.95.0.1": [{ server: "10.95.0.1", ...gated }],
    "10.96.0.1": [
      { server: "10.96.0.1", ...gated },
      { server: "10.96.0.1", gateway: "10.97.1.254" },
    ],
    "10.97.0.50": [{ server: "10.97.0.50" }],
    "10.97.1.1": [{}],
    "10.94.0.1": [],
    "fd01::1": [{ server: "fd01::1", gateway: "fe80::1%eth0" }],
  }
  const all = `${JSON.stringify(Object.keys(expected))}.map((address) => pathsTo(native, { address }))`
  expect(evaluate("b1", all)).toEqual(Object.values(expected))
  // The virtual IP stays the primary address, as after a DHCP client has added the node's own again.
  ip("address add 10.97.0.1/24 dev eth0")
  expect(
    evaluate("b1", `[ownSourceFor(native, "10.95.0.1"), pathsTo(native, { address: "10.95.0.1" })]`),
  ).toEqual(["10.97.0.1", [{ server: "10.95.0.1", gateway: "10.97.0.254" }]])
})

it("[W25] connects from the preferred source, and from the kernel's if that fails", () => {
  network.add("c1", ["10.93.0.1/24", "10.93.0.2/24"])
  const sources = `(await import("node:net")).createServer().listen(8000) &&
  await Promise.all(["10.93.0.2", "10.93.0.9"].map(async (source) => {
    const dialer = Object.assign(new Dialer({ proxies: {} }), { sourceFor: () => source })
    const opened = await dialer.open(new URL("http://10.93.0.1:8000"), AbortSignal.timeout(20_000))
    return opened.value.socket.localAddress
  }))`
  expect(evaluate("c1", sources)).toEqual(["10.93.0.2", "10.93.0.1"])
})
