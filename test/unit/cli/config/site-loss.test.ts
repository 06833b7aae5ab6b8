/** What `config check` says about a service with replicas at several sites. */
import { expect, test } from "vitest"
import { proofSheet } from "../../../../node-agent/cli/config/check/proof-sheet.ts"
import { siteLossLines } from "../../../../node-agent/cli/config/site-loss.ts"
import { warningsOf } from "../../../../node-agent/cli/config/warnings.ts"
import { accepted, type Plain, parse, sitesOf, witness } from "../../../support/config-builder.ts"

const data = { kind: "postgresql", name: "data", data: "/var/lib/postgresql/15/main" }
const follows = { name: "db", replicas: true, resource: [data] }
const inSync = { ...follows, other_sites: "in-sync" }
const web = { name: "web", resource: [{ kind: "ip", name: "address", address: "10.9.0.50/24" }] }
const sites = sitesOf({ north: 1, south: 1 })

const configOf = (service: Plain, more: Plain = {}) =>
  accepted(parse({ ...sites, witness, service: [service], ...more }))

test("with the key, the loss of a site is survived, at the price of a round trip and a pause after a cut", () => {
  const config = configOf(inSync)
  expect(siteLossLines(config)).toEqual([
    expect.stringMatching(
      /^service db: site loss survived .* the other site takes over within \d.* all writes$/,
    ),
    "service db: each commit takes a round trip between the sites",
  ])
  expect(warningsOf(config)).toEqual([])
  expect(proofSheet(config)).toMatch(/the WAN is cut +\d{4} ms .* and writes pause/)
  expect(proofSheet(configOf({ ...inSync, alone: "wait" }))).toMatch(
    /the WAN is cut +stops .* takes no writes/,
  )
})

test("a service that waits for a replica gets a warning about cancelled commits", () => {
  expect(warningsOf(configOf({ ...inSync, alone: "wait" }))).toContainEqual(
    expect.stringContaining("cancels"),
  )
})

test("without the key, a takeover needs accept-loss, which is no warning", () => {
  const config = configOf(follows)
  expect(siteLossLines(config)).toEqual([expect.stringMatching(/site loss not survived: .* accept-loss$/)])
  expect(warningsOf(config)).toEqual([])
  expect(proofSheet(config)).not.toContain("takes over")
})

test("the default of the key is not in the checksum", () => {
  // As release 0.2.0 computes it.
  const checksum = "5e8e9cbb352fdc254a2e5734f742b55a11fc2e6dc7d8dccc8f600859448bc056"
  expect(configOf(follows).checksum).toBe(checksum)
  expect(configOf({ ...follows, other_sites: "follow" }).checksum).toBe(checksum)
  expect(configOf(inSync).checksum).not.toBe(checksum)
})

const redis = { kind: "ocf", name: "redis", agent: "ocf:heartbeat:redis" }

test.each([
  ["only two voters", accepted(parse({ ...sites, service: [inSync] }))],
  ["nodes at one site only", configOf({ ...inSync, nodes: ["n1"] })],
  ["an operator has to confirm", configOf({ ...inSync, proof: "operator" })],
  ["manual", configOf({ ...inSync, mode: "manual" })],
  [
    "one site only",
    configOf({ ...inSync, resource: [redis] }, { ticket: [{ name: "main", sites: ["north"] }] }),
  ],
])("the key cannot do what it promises: %s", (why, config) => {
  expect(siteLossLines(config)[0]).toMatch(new RegExp(`site loss not survived: .*${why}`))
  expect(warningsOf(config)).toEqual([expect.stringMatching(new RegExp(`no automatic takeover.*${why}`))])
})

test("another service on the ticket is a warning, and an obstacle if a site without a replica may take it", () => {
  const two = configOf(inSync, { service: [inSync, web] })
  expect(siteLossLines(two)[0]).toContain("site loss survived")
  expect(warningsOf(two)).toEqual([expect.stringMatching(/shared with web.* its own ticket$/)])
  const service = [{ ...inSync, nodes: ["n1", "n3"] }, web]
  const three = configOf(inSync, { ...sitesOf({ north: 1, south: 1, west: 1 }), service })
  expect(siteLossLines(three)[0]).toContain("not survived: south has no replica")
})
