/** SPEC C23, LC8.9: resources with `sites` or `nodes`. */
import { describe, expect, test } from "vitest"
import { stepsTo } from "../../../../node-agent/cli/config/steps.ts"
import { withService } from "../../../../node-agent/cli/config/text/service-text.ts"
import { inline } from "../../../../node-agent/cli/config/text/toml-editor.ts"
import { warningsOf } from "../../../../node-agent/cli/config/warnings.ts"
import { addressResources } from "../../../../node-agent/cli/operator/services.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import { gatedServices } from "../../../../node-agent/realtime/gated-services.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { configChange } from "../../../../protocol/configuration/change/change.ts"
import { changeLines } from "../../../../protocol/configuration/change/texts.ts"
import { viewOf } from "../../../../protocol/configuration/scope.ts"
import { nodeId } from "../../../../protocol/units.ts"
import {
  accepted,
  errorsOf,
  node,
  oneSite,
  type Plain,
  parse,
  resource,
  service,
  siteNode,
  twoSites,
  witness,
} from "../../../support/config-builder.ts"

const ip = (name: string, address: string, more: Plain = {}): Plain => ({
  kind: "ip",
  name,
  address,
  ...more,
})
const north = ip("north", "10.1.0.50/24", { sites: ["north"] })
const south = ip("south", "10.2.0.50/24", { sites: ["south"] })
const file = (resources: readonly Plain[], more: Plain = {}): Plain => ({
  ...twoSites(),
  service: [service("web", { resource: resources, ...more })],
})
const config = (plain: Plain) => accepted(parse(plain))
const errors = (plain: Plain) =>
  errorsOf(parse(plain)).map(({ path, message }) => `${path.join(".")}: ${message}`)

/** As TOML. A table's own keys come before its subtables. */
function stringify(table: Plain, prefix = ""): string {
  const entries = Object.entries(table)
  const isTables = (value: unknown) => Array.isArray(value) && typeof value[0] === "object"
  const own = entries.flatMap(([key, value]) => (isTables(value) ? [] : `${key} = ${inline(value)}\n`))
  const inner = entries.flatMap(([key, value]) =>
    isTables(value)
      ? (value as Plain[]).map((each) => `[[${prefix}${key}]]\n${stringify(each, `${key}.`)}`)
      : [],
  )
  return [...own, ...inner].join("")
}

describe("a node's view", () => {
  test("[C23] has only its own resources and pointers, and its gate only their addresses", () => {
    const pointer = resource("pointer", { pointer: true, stop: undefined, nodes: ["n3"] })
    const read = config(file([north, south, resource("daemon")], { proof: "gate" }))
    const names = (id: number) => viewOf(read, nodeId(id)).services[0]?.resources.map(({ name }) => name)
    expect([names(2), names(3)]).toEqual([
      ["north", "daemon"],
      ["south", "daemon"],
    ])
    expect([...gatedServices(read, nodeId(3)).addresses]).toEqual([["web", ["10.2.0.50"]]])
    const services = read.services.map((each) => ({ ...each, pointers: [pointer as never] }))
    const pointers = (id: number) => viewOf({ ...read, services }, nodeId(id)).services[0]?.pointers?.length
    expect([pointers(3), pointers(4)]).toEqual([1, undefined])
  })

  test("the order of the names is not in the checksum, and older agents are known not to read them", () => {
    const [one, other] = [
      ["n3", "n4"],
      ["n4", "n3"],
    ].map((nodes) => config(file([north, ip("south", "10.2.0.50/24", { nodes })])))
    expect(one?.checksum).toBe(other?.checksum)
    expect(one?.newestKey?.since).toBe(4)
  })
})

describe("a file is refused with one error for", () => {
  const other = (more: Plain) => [north, ip("south", "10.2.0.50/24", more)]
  const data = resource("data", { sites: ["north"] })
  test.each<[string, Plain, RegExp]>([
    ["an unknown site", file(other({ sites: ["souht"] })), /sites\.0: found "souht".*did you mean south/],
    ["an unknown node", file(other({ nodes: ["n3", "s9"] })), /nodes\.1: found "s9", expected one of n1/],
    ["an empty list", file(other({ sites: [] })), /sites: found 0, expected 1 to/],
    ["both keys", file(other({ sites: ["south"], nodes: ["n3"] })), /nodes: .*together with sites/],
    ["a node without resources", file(other({ nodes: ["n3"] })), /resource: .*found no resource for n4,/],
    ["a clone's node without resources", file([data], { clone: true }), /found no resource for n3, n4,/],
    [
      "a node without a gate",
      file([north, resource("d")], { proof: "gate" }),
      /proof: .*no virtual IP, .* n3, n4,/,
    ],
    [
      "one address twice at a site",
      file([north, south, ip("again", "10.1.0.50/24", { nodes: ["n2"] })]),
      /2\.address: .*already used by .*at the same site/,
    ],
    ["an address that is also everywhere", file([north, ip("all", "10.1.0.50/24")]), /already used/],
  ])("[C23] %s", (_, plain, error) => {
    expect(errors(plain)).toEqual([expect.stringMatching(error)])
  })

  test("[C23] data that some replicas would lack", () => {
    const database = { kind: "postgresql", name: "data", sites: ["north", "south"] }
    expect(errors(file([database], { replicas: true }))).toContainEqual(
      expect.stringMatching(/0\.sites: .*first resource with replicas = true/),
    )
  })
})

test("[C23] sites may have the same address, and one may use the link address of another", () => {
  expect(errors(file([north, { ...south, address: north.address }]))).toEqual([])
  expect(warningsOf(config(file([north, { ...south, address: "10.0.0.1/24" }])))).toEqual([])
  expect(warningsOf(config(file([north, { ...south, address: "10.0.0.3/24" }])))).toEqual([
    expect.stringContaining("is the link address of node n3"),
  ])
})

test("a resource that no node has is a warning", () => {
  expect(warningsOf(config(file([north, south], { nodes: ["n1", "n2"] })))).toEqual([
    expect.stringContaining("resource south is never used"),
  ])
})

describe("a live change", () => {
  const daemon = (more: Plain) => [north, south, resource("daemon", more)]
  const change = (from: Plain, to: Plain) => {
    const [before, after] = [config(from), config({ ...to, version: 2 })]
    const found = configChange(before, after, kinds)
    return { ...found, lines: changeLines(before, after, found) }
  }

  test.each<[Plain, Plain]>([
    [{}, { sites: ["north"] }],
    [{ sites: ["north"] }, {}],
    [{ nodes: ["n1", "n3"] }, { nodes: ["n1", "n4"] }],
  ])("[LC8] from %j to %j stops the service first", (from, to) => {
    expect(change(file(daemon(from)), file(daemon(to))).replacedServices).toEqual(["web"])
  })

  test("[LC8] that leaves each node its resources does not", () => {
    const found = change(file(daemon({ sites: ["north"] })), file(daemon({ nodes: ["n1", "n2"] })))
    expect(found).toMatchObject({ replacedServices: [], refusals: [] })
    expect(found.lines).toContain("~ service web: nodes of daemon default -> n1 n2")
  })

  test("[C23] adds a node only together with its gated resource, and the service keeps running", () => {
    const before = file([north, ip("south", "10.2.0.50/24", { nodes: ["n3", "n4"] })])
    const nodes = { node: [...(before.node as Plain[]), siteNode(5, "south")] }
    expect(errors({ ...before, ...nodes })).toEqual([expect.stringContaining("found no resource for n5")])
    const after = file([north, ip("south", "10.2.0.50/24", { nodes: ["n3", "n4", "n5"] })])
    expect(change(before, { ...after, ...nodes })).toMatchObject({ replacedServices: [], refusals: [] })
  })

  test("adds several nodes with their addresses, one in each step", () => {
    const withNodes = (count: number, version: number) => {
      const ids = Array.from({ length: count }, (_, index) => index + 1)
      const resources = ids.map((id) => ip(`a${id}`, `10.${id}.0.50/24`, { nodes: [`n${id}`] }))
      const services = [service("web", { resource: resources })]
      return { ...oneSite(), witness, version, node: ids.map((id) => node(id, "north")), service: services }
    }
    const [from, to] = [withNodes(3, 1), withNodes(5, 2)]
    const steps = stepsTo(config(from), config(to), stringify(to), stringify(from))
    expect(steps.map(({ change }) => [change.added?.name, change.replacedServices, change.refusals])).toEqual(
      [
        ["n4", [], []],
        ["n5", [], []],
      ],
    )
  })
})

describe("service add ip", () => {
  const before = twoSites()

  test("takes an address for each site or node", () => {
    const resources = addressResources(
      ["north=10.1.0.50/24,n3=10.2.0.50/24,n4=10.2.0.50/24"],
      undefined,
      config(before),
    )
    const after = accepted(
      readConfigText(withService(stringify(before), { name: "web", keys: {}, resources }, 2), sha256Hex),
    )
    expect(after.services.find(({ name }) => name === "web")).toMatchObject({
      proof: { kind: "gate" },
      resources: [
        { address: "10.1.0.50", sites: ["north"] },
        { address: "10.2.0.50", nodes: ["n3", "n4"] },
      ],
    })
  })

  test.each([
    ["north=10.1.0.50/24", "no address for n3, n4"],
    ["west=10.1.0.50/24", "there is no site or node west"],
    ["north=10.1.0.50/24,10.2.0.50/24", "expected SITE=ADDRESS"],
  ])("refuses %s", (list, error) => {
    expect(() => addressResources([list], undefined, config(before))).toThrow(error)
  })
})
