import { expect, it } from "vitest"
import { clusterConfig } from "../../control/fixtures.ts"

const ip = { kind: "ip", name: "address", address: "10.1.0.50/24" }
const common = {
  kind: "dns",
  name: "name",
  record: "web.example.com",
  secrets_file: "/etc/quorumbeat/web.key",
}
const name = { ...common, zone: "example.com", server: "192.0.2.53" }
const cloudflare = { ...common, cloudflare_zone: "0".repeat(32) }

const serviceWith = (...resource: readonly object[]) =>
  clusterConfig({ service: [{ name: "web", resource }] }).services[0]

it("is a pointer, leaves the default proof alone, and has the TTL of its provider", () => {
  expect(serviceWith(ip, name)).toMatchObject({ proof: { kind: "gate" }, pointers: [{ ttl: 10 }] })
  expect(serviceWith(ip, cloudflare)).toMatchObject({ pointers: [{ ttl: 60 }] })
})

const badNames = [
  "a\nsend\n.example.com",
  "example.com\n",
  "a b.example.com",
  'a".example.com',
  "a;.example.com",
]
  .concat(["-f.example.com", "+tcp.example.com", "@a.example.com", "a.*.example.com", "a\\010.example.com"])
  .concat(["a&b=c.example.com", "a..example.com", "\u212a.example.com", "", `${"a".repeat(64)}.example.com`])
  .concat(`${"a.".repeat(116)}example.com`)

it.each(badNames)("refuses the name %j", (text) => {
  expect(() => serviceWith(ip, { ...name, record: text })).toThrow(/"record"\].*expected a DNS name/)
  expect(() => serviceWith(ip, { ...name, zone: text })).toThrow(/"zone"\].*expected a DNS name/)
})

it.each([
  [{ ...name, record: "web.badexample.com" }, "expected a full name in the zone example.com"],
  [{ ...name, server: "192.0.2.53\nsend" }, "expected a literal IPv4 or IPv6 address"],
  [{ ...name, addresses: ["192.0.2.7\nsend"] }, "address of one host"],
  [{ ...name, addresses: ["255.255.255.255"] }, "address of one host"],
  [{ ...name, cloudflare_url: "https://gateway.example.com" }, "found without cloudflare_zone"],
  [common, "missing, expected either server and zone, or cloudflare_zone"],
  [{ ...name, ...cloudflare }, "found together with cloudflare_zone"],
  [{ ...cloudflare, cloudflare_zone: "../user" }, "expected a zone ID"],
  [{ ...cloudflare, cloudflare_url: "http://gateway.example.com" }, "http:// only for localhost"],
  [{ ...cloudflare, ttl_s: 10 }, "expected at least 30"],
])("refuses %j", (keys, message) => {
  expect(() => serviceWith(ip, keys)).toThrow(message)
})

it("needs addresses in a service without a virtual IP", () => {
  const unit = { kind: "systemd", name: "server", unit: "web.service" }
  expect(() => serviceWith(unit, name)).toThrow("because the service has no virtual IP")
  expect(serviceWith(unit, { ...name, addresses: ["192.0.2.7"] })?.pointers).toHaveLength(1)
})

it("two resources may share a name only at different servers", () => {
  expect(() => serviceWith(ip, name, { ...name, name: "other" })).toThrow("no other resource")
  expect(serviceWith(ip, name, { ...cloudflare, name: "other" })?.pointers).toHaveLength(2)
})

it("views and wildcards are accepted, and need agents that know them", () => {
  const newestKey = (...names: readonly object[]) =>
    clusterConfig({ service: [{ name: "web", resource: [ip, ...names] }] }).newestKey
  expect(newestKey(name, { ...name, name: "other", view: "inside" })).toEqual({ name: "view", since: 6 })
  expect(newestKey({ ...name, record: "*.apps.example.com" })?.since).toBe(6)
  expect(() => newestKey({ ...name, zone: "*.example.com" })).toThrow("expected a DNS name")
  expect(() => newestKey({ ...cloudflare, view: "inside" })).toThrow("found together with cloudflare_zone")
})
