import { describe, expect, it } from "vitest"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { configChange } from "../../../protocol/configuration/change/change.ts"
import { changeLines, fileDifferences } from "../../../protocol/configuration/change/texts.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { nodeId } from "../../../protocol/units.ts"
import { accepted, errorsOf, oneSite, type Plain, parse, resource } from "../../support/config-builder.ts"

const address = { kind: "ip", name: "address", address: "10.0.0.50/24" }
const commands = { kind: "command", start: ["/opt/route", "set"], monitor: ["/opt/route", "check"] }
const route = { ...commands, name: "route", pointer: true }
const record = { kind: "ocf", name: "record", agent: "ocf:heartbeat:dnsupdate", pointer: true }

const fileWith = (resources: readonly Plain[], more: Plain = {}, version = 1) =>
  parse({ ...oneSite(), version, service: [{ name: "web", resource: resources, ...more }] })
const configWith = (resources: readonly Plain[], version = 1) => accepted(fileWith(resources, {}, version))

describe("[PT1] pointers in the file", () => {
  it("are kept apart from the resources, leave the proof alone, and need agents of this release", () => {
    const config = configWith([address, route, record])
    expect(config.services).toMatchObject([
      {
        proof: { kind: "gate" },
        resources: [{ name: "address" }],
        pointers: [{ name: "record" }, { name: "route" }],
      },
    ])
    expect(config.newestKey).toEqual({ name: "pointer", since: 4 })
    expect(configWith([address, record, route]).checksum).toBe(config.checksum)
    expect(configWith([resource("job", { pointer: false })]).checksum).toBe(
      configWith([resource("job")]).checksum,
    )
  })

  it("exist only on the nodes that they name", () => {
    const config = configWith([address, { ...route, nodes: ["n2"] }])
    expect([1, 2].map((id) => viewOf(config, nodeId(id)).services[0]?.pointers?.length)).toEqual([
      undefined,
      1,
    ])
  })

  it.each<[string, readonly Plain[], Plain, string]>([
    ["before a resource", [route, address], {}, "expected pointers last"],
    ["alone", [route], {}, "found only pointers"],
    ["alone on a node", [{ ...address, nodes: ["n1"] }, route], {}, "found no resource for n2, n3"],
    ["with a stop", [address, { ...route, stop: ["/opt/route"] }], {}, "never stopped"],
    ["with a stop timeout", [address, { ...record, stop_timeout_ms: 1_000 }], {}, "never stopped"],
    ["with monitor_failures", [address, { ...route, monitor_failures: 2 }], {}, "after each failed check"],
    [
      "that are none, with a probe",
      [resource("job", { probe: ["/opt/route"] })],
      {},
      "without pointer = true",
    ],
    ["in a clone", [resource("job"), route], { clone: true }, "found in a clone"],
    ["of a kind that cannot be one", [{ ...address, pointer: true }, resource("job")], {}, "unknown key"],
    ["with the name of a resource", [address, { ...route, name: "address" }], {}, "no other resource"],
    ["that are none, without a stop", [{ ...commands, name: "job" }], {}, "missing, expected"],
  ])("are refused %s", (_, resources, more, message) => {
    const messages = errorsOf(fileWith(resources, more)).map((error) => error.message)
    expect(messages).toContainEqual(expect.stringContaining(message))
  })
})

describe("[PT9] a live change of a pointer", () => {
  const changed = { ...route, start: ["/opt/route", "s3cret"], environment: { TOKEN: "s3cret" } }

  it.each<[string, readonly Plain[], readonly Plain[]]>([
    ["+ pointer route of service web", [], [route]],
    ["- pointer route of service web", [route, record], [record]],
    ["~ pointer route of service web", [route], [changed]],
    ["~ pointer record of service web", [record], [{ ...record, parameters: { key: "s3cret" } }]],
  ])("restarts nothing and shows no secret: %s", (line, before, after) => {
    const [from, to] = [configWith([address, ...before]), configWith([address, ...after], 2)]
    const change = configChange(from, to, kinds)
    expect(change).toMatchObject({ refusals: [], replacedServices: [] })
    expect(changeLines(from, to, change)).toEqual([line])
    expect(fileDifferences(to, from, kinds).join()).toContain(line.slice(2))
    expect(fileDifferences(to, from, kinds).join()).not.toContain("s3cret")
  })

  it("restarts the service if a resource becomes a pointer, because that resource has to stop", () => {
    const from = configWith([resource("job"), resource("route")])
    const to = configWith([resource("job"), route], 2)
    expect(configChange(from, to, kinds).replacedServices).toEqual(["web"])
  })
})
