/** SPEC C2, C3, C12, S14: virtual IPs as resources, and their fencing. */
import { describe, expect, test } from "vitest"
import {
  accepted,
  errorsOf,
  oneSite,
  type Plain,
  parse,
  resource,
  service,
} from "../../../support/config-builder.ts"

const ip = (more: Plain = {}): Plain => ({ kind: "ip", name: "address", address: "10.0.0.100/24", ...more })
const parsed = (resources: readonly Plain[], more: Plain = {}) =>
  parse({ ...oneSite(), service: [service("ledger", { resource: resources, ...more })] })
const messages = (resources: readonly Plain[], more: Plain = {}) =>
  errorsOf(parsed(resources, more)).map(({ path, message }) => `${path.join(".")}: ${message}`)

describe("an ip resource", () => {
  test("[C9] has an address in its one spelling, a prefix and perhaps a device, and is checked every second", () => {
    const config = accepted(parsed([ip(), ip({ name: "six", address: "FD00:0::64/64", device: "eth0" })]))
    expect(config.services[0]?.resources).toEqual([
      expect.objectContaining({
        ...{ kind: "ip", name: "address", address: "10.0.0.100", prefix: 24, device: undefined },
        monitorInterval: 1_000,
      }),
      expect.objectContaining({ kind: "ip", name: "six", address: "fd00::64", prefix: 64, device: "eth0" }),
    ])
  })

  test.each([
    "10.0.0.100",
    "10.0.0.100/33",
    "10.0.0.100/0",
    "10.0.0.256/24",
    "10.0.0.100/24/24",
    "0.0.0.0/24",
    "127.0.0.9/8",
    "224.0.0.18/24",
    "169.254.1.1/16",
    "::1/128",
    "ff02::1/64",
    "fd00::1/129",
    "fd00::1%eth0/64",
    "floating",
    7,
  ])("[C2] %s is no address for it", (address) => {
    expect(messages([ip({ address })])).toEqual([
      expect.stringMatching(/address: found .*, expected an IPv4 or IPv6 address with its prefix/),
    ])
  })

  test("[C2] a device is a name that the kernel accepts; keys of another kind of resource are unknown", () => {
    expect(messages([ip({ device: "a".repeat(16) })])).toEqual([expect.stringContaining("network interface")])
    expect(messages([ip({ start: ["/bin/true"] })])).toEqual([expect.stringContaining("start: unknown key")])
    expect(messages([{ ...resource("daemon"), device: "eth0" }])).toEqual([
      expect.stringContaining("device: unknown key"),
    ])
    expect(messages([{ ...ip(), kind: "IP" }])).toEqual([
      expect.stringContaining(
        'kind: found "IP", expected "command" or "ocf" or "systemd" or "postgresql" or "ip"',
      ),
    ])
  })

  test("[C3] one address is gated for one service", () => {
    const again = parse({
      ...oneSite(),
      service: [service("a", { resource: [ip()] }), service("b", { resource: [ip()] })],
    })
    expect(errorsOf(again)).toEqual([
      expect.objectContaining({
        path: ["service", 1, "resource", 0, "address"],
        message: expect.stringContaining("which is already used by service[0].resource[0].address"),
      }),
    ])
  })
})

describe("the key proof", () => {
  test("[C12] defaults to gate if all resources are addresses, and to operator if there is a program", () => {
    const proof = (resources: readonly Plain[], more: Plain = {}) =>
      accepted(parsed(resources, more)).services[0]?.proof.kind
    expect(proof([ip()])).toBe("gate")
    expect(proof([ip(), resource("daemon")])).toBe("operator")
    expect(proof([ip(), resource("daemon")], { proof: "gate" })).toBe("gate")
    expect(proof([ip()], { proof: "operator" })).toBe("operator")
  })

  test("[C12] gate needs an address", () => {
    expect(messages([resource("daemon")], { proof: "gate" })).toEqual([
      'service.0.proof: found "gate" without a resource of kind "ip" or "port", but the gate only blocks virtual IPs and ports; add such a resource, or choose another proof',
    ])
  })

  test("[C8] gate has no margin", () => {
    expect(messages([ip()], { self_lease_margin_ms: 50 })).toEqual([
      expect.stringContaining('found with proof = "gate"'),
    ])
  })
})

describe("several addresses, and link-local ones", () => {
  const list = (addresses: readonly string[], more: Plain = {}) => ({
    kind: "ip",
    name: "list",
    addresses,
    ...more,
  })
  const local = (device: string) => ip({ name: device, address: "FE80::1/64", device })

  test.each([
    [[ip({ addresses: ["10.0.0.101/24"] })], "0.addresses: found together with address"],
    [[{ kind: "ip", name: "none" }], "0.address: missing"],
    [[list([])], "0.addresses: found 0, expected 1 to 64"],
    [[list(["10.0.0.101/24", "10.0.0.102"])], "0.addresses.1: found"],
    [[list(["fd00::9/64", "FD00:0::9/128"])], '0.addresses.1: found "fd00::9", which is already used'],
    [[ip(), list(["10.0.0.100/24"])], '1.addresses.0: found "10.0.0.100", which is already used'],
    [[list(["10.0.0.101/24", "fe80::1/64"])], "0.device: missing"],
    [[local("eth0"), list(["fe80::1/64"], { device: "eth0" })], '1.addresses.0: found "fe80::1%eth0"'],
  ])("[C3] %j is refused", (resources, message) => {
    expect(messages(resources)).toEqual([expect.stringContaining(`service.0.resource.${message}`)])
  })

  test.each([
    ["addresses", [list(["10.0.0.101/24"])]],
    ['address = "FE80::1/64"', [local("eth0"), local("eth1")]],
    ["monitor left out", [{ kind: "command", name: "notify", start: ["/bin/true"], stop: ["/bin/true"] }]],
  ])("[LC8] older agents cannot read a file with %s", (name, resources) => {
    expect(accepted(parsed(resources, { proof: "operator" })).newestKey).toMatchObject({ name, since: 4 })
  })
})

test("[C8] a service without resources is fenced by its lease, and cannot be a clone or have replicas", () => {
  const jobs = (more: Plain = {}) => parse({ ...oneSite(), service: [{ name: "jobs", ...more }] })
  expect(accepted(jobs())).toMatchObject({
    services: [{ resources: [], proof: { kind: "self-lease", margin: 1 } }],
    newestKey: { name: "resource left out", since: 4 },
  })
  for (const key of ["clone", "replicas"])
    expect(errorsOf(jobs({ [key]: true }))).toMatchObject([{ path: ["service", 0, "resource"] }])
})
