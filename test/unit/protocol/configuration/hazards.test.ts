/** SPEC C20, C21: virtual IPs that would damage a node or its network. */

import { describe, expect, test } from "vitest"
import { warningsOf } from "../../../../node-agent/cli/config/warnings.ts"
import { obstacleHere } from "../../../../node-agent/core/service/ability.ts"
import { gatedServices } from "../../../../node-agent/realtime/gated-services.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { configChange } from "../../../../protocol/configuration/change/change.ts"
import { whyDisabled } from "../../../../protocol/configuration/checks/hazards.ts"
import { gradeOf } from "../../../../protocol/proof-sheet/grade.ts"
import { nodeId, serviceName } from "../../../../protocol/units.ts"
import {
  accepted,
  oneSite,
  type Plain,
  parse,
  service,
  twoSites,
  withValue,
} from "../../../support/config-builder.ts"
import { nodeInView } from "../../core/node-builder.ts"

const ips = (...addresses: readonly string[]) =>
  addresses.map((address, index) => ({ kind: "ip", name: `ip${index}`, address }))
const withIps = (cluster: Plain, ...addresses: readonly string[]) =>
  accepted(parse({ ...cluster, service: [service("web", { resource: ips(...addresses) })] }))
const reasonFor = (address: string, cluster = oneSite()) =>
  whyDisabled(withIps(cluster, address), kinds, "web")
const withSecondLink = (first: string, others: (id: number) => string): Plain =>
  [0, 1, 2].reduce(
    (plain, index) => withValue(plain, ["node", index, "links", 1], index === 0 ? first : others(index + 1)),
    oneSite(),
  )

describe("timings with which the gate of a healthy node closes", () => {
  const shortest = {
    heartbeat_ms: 10,
    retransmit_ms: 10,
    misses: 2,
    pass_ms: 1,
    lateness_ms: 1,
    gather_wait_ms: 11,
  }
  const withLease = (lease_ms: number, version = 1) => ({
    ...oneSite(),
    version,
    timings: { ...shortest, lease_ms },
  })
  const gated = (lease: number, version = 1) => withIps(withLease(lease, version), "10.0.0.50/24")
  const found = (config: ReturnType<typeof gated>) =>
    warningsOf(config).filter((line) => line.includes("[T19]"))

  test("[T19] are a warning that names the shortest lease that is enough, and disable nothing", () => {
    expect(found(gated(33))).toEqual([
      "lease_ms = 33 is too short for heartbeat_ms = 10, pass_ms = 1 and lateness_ms = 1, so the gate may close between two renewals and drop the traffic of a healthy service. Set lease_ms = 59 in [timings] [T19]",
    ])
    expect(whyDisabled(gated(33), kinds, "web")).toBeUndefined()
    expect(found(gated(58))).toHaveLength(1)
    expect(found(gated(59))).toEqual([])
  })

  test.each(["industrial", "energy", "fast", "relaxed"])("[T19] are not those of profile %s", (profile) => {
    expect(found(withIps({ ...oneSite(), profile }, "10.0.0.50/24"))).toEqual([])
  })

  test("[T19] with the profile fast count on the tick that it requires", () => {
    const late = { ...oneSite(), profile: "fast", timings: { heartbeat_ms: 11 } }
    expect(JSON.stringify(found(withIps(late, "10.0.0.50/24")))).toContain("Set lease_ms = 46 ")
  })

  test("[T19] are refused if a change brings them or the first virtual IP, and block no other change", () => {
    const isRefused = (from: ReturnType<typeof gated>, to: ReturnType<typeof gated>) =>
      JSON.stringify(configChange(from, to, kinds)).includes("[T19]")
    const withoutGate = accepted(parse(withLease(33)))
    expect(found(withoutGate)).toEqual([])
    expect(isRefused(gated(59), gated(33, 2))).toBe(true)
    expect(isRefused(withoutGate, gated(33, 2))).toBe(true)
    expect(isRefused(gated(33), withIps(withLease(33, 2), "10.0.0.51/24"))).toBe(false)
    expect(isRefused(gated(33), gated(59, 2))).toBe(false)
  })
})

describe("a virtual IP", () => {
  test.each([
    ["10.0.0.3/24", "10.0.0.3 is the link address of node n3"],
    ["10.0.0.3/32", "10.0.0.3 is the link address of node n3"],
    ["10.0.0.0/24", "10.0.0.0 is the network address of its /24"],
    ["10.0.0.255/24", "10.0.0.255 is the broadcast address of its /24"],
    ["10.0.0.127/26", "10.0.0.127 is the broadcast address of its /26"],
    ["10.0.0.7/30", "10.0.0.7 is the broadcast address of its /30"],
    ["FD00:0:0::0/64", "fd00:: is the network address of its /64"],
    ["0:0:0:0:0:FFFF:0A00:0003/128", "::ffff:a00:3 is an IPv4-mapped address"],
  ])("[C21] %s disables its service", (address, reason) => {
    expect(reasonFor(address)).toBe(reason)
  })

  test.each([
    ...["10.0.0.50/24", "10.0.0.255/23", "10.0.1.0/23", "10.0.0.254/31", "10.0.0.255/31", "10.0.0.0/32"],
    ...["fd00::/127", "fd00::/128", "fd00::ffff:ffff:ffff:ffff/64"],
  ])("[C21] %s is the address of a host", (address) => {
    expect(reasonFor(address)).toBeUndefined()
  })

  test.each([
    ["[FD00:0::0001]:7000", "fd00::1/64"],
    ["[fd00::1%eth1]", "fd00:0:0:0:0:0:0:1/64"],
    ["[::ffff:a01:1]", "10.1.0.1/24"],
  ])("[C21] is found in the link %s when it is written %s", (link, address) => {
    const cluster = withSecondLink(link, (id) => `[fd00::${id}]`)
    expect(reasonFor(address, cluster)).toMatch(/is the link address of node n1$/)
  })

  test("[C21] may be a link of a site where the service never runs, but no wan address", () => {
    const cluster = { ...twoSites(), ticket: [{ name: "main", sites: ["north"] }] }
    expect(reasonFor("10.0.0.3/24", cluster)).toBeUndefined()
    expect(gatedServices(withIps(cluster, "10.0.0.3/24"), nodeId(1)).addresses.size).toBe(1)
    expect(reasonFor("10.0.0.3/24", twoSites())).toBe("10.0.0.3 is the link address of node n3")
    expect(reasonFor("198.51.100.3/24", cluster)).toBe("198.51.100.3 is the wan address of node n3")
  })
})

describe("a hazard", () => {
  const hazardous = withIps(oneSite(), "10.0.0.3/24", "10.0.0.50/24")
  const message = "service web: the virtual IP 10.0.0.3 is the link address of node n3"

  test("[C20] is refused in a change that adds the service", () => {
    const { refusals } = configChange(accepted(parse(oneSite())), { ...hazardous, version: 2 }, kinds)
    expect(refusals).toEqual([expect.stringContaining(message)])
  })

  test("[C20] is refused in a change that adds the link", () => {
    const next = { ...withSecondLink("10.1.0.50", (id) => `10.1.0.${id}`), version: 2 }
    const { refusals } = configChange(
      withIps(oneSite(), "10.1.0.50/24"),
      withIps(next, "10.1.0.50/24"),
      kinds,
    )
    expect(refusals).toEqual([expect.stringContaining("10.1.0.50 is the link address of node n1")])
  })

  test("[C20] that the cluster already has is a warning, and blocks no other change", () => {
    expect(warningsOf(hazardous)).toEqual([expect.stringMatching(`^${message}.* the service is disabled$`)])
    const next = withIps({ ...oneSite(4, { tie_breaker: "n1" }), version: 2 }, "10.0.0.3/24", "10.0.0.51/24")
    expect(configChange(hazardous, next, kinds).refusals.join()).not.toContain("C20")
  })

  test("[C20] keeps every node from starting the service", () => {
    expect(obstacleHere(nodeInView(hazardous, [1, 2, 3]), serviceName("web"))).toEqual({
      cause: "disabled",
      detail: "disabled: 10.0.0.3 is the link address of node n3",
    })
  })

  test.each([1, 3])("[C21] does not make the gate of node %i close a node's address", (id) => {
    expect([...gatedServices(hazardous, nodeId(id)).addresses.values()]).toEqual([["10.0.0.50"]])
  })
})

test("[S15] a fence agent that needs unfencing is refused in a change, and promises no takeover in an old file", () => {
  const fencedBy = (agent: string, version: number) => {
    const fence = ["n1", "n2", "n3"].map((node) => ({ name: `of-${node}`, agent, nodes: [node] }))
    return accepted(parse({ ...oneSite(), version, fence, service: [service("db", { proof: "operator" })] }))
  }
  const [power, disk] = [fencedBy("fence_ipmilan", 1), fencedBy("fence_scsi", 2)]
  const grades = [power, disk].flatMap((config) => config.services.map((each) => gradeOf(config, each).word))
  expect(grades).toEqual(["fence-device", "operator-only"])
  expect(warningsOf(disk)).toContainEqual(
    expect.stringMatching(/^fence device of-n1: fence_scsi needs unfencing/),
  )
  expect(JSON.stringify(configChange(power, disk, kinds))).toContain("fence_scsi needs unfencing")
})
