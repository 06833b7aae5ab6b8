/** `invite --site` and `ticket extend`: the files and the steps that they make. */
import { describe, expect, it } from "vitest"
import { stepsTo } from "../../../../node-agent/cli/config/steps.ts"
import { warningsOf } from "../../../../node-agent/cli/config/warnings.ts"
import { extendedFile } from "../../../../node-agent/cli/joining/extend-ticket.ts"
import { type File, stepsWithNode } from "../../../../node-agent/cli/joining/node-steps.ts"
import {
  nextSteps,
  planLines,
  similarSite,
  wantedWans,
} from "../../../../node-agent/cli/joining/site-checks.ts"
import { documentOf, readDocument } from "../../../../node-agent/host/files/configuration-document.ts"
import { plainOfText, readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import { gatedServices } from "../../../../node-agent/realtime/gated-services.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { virtualIpsAt } from "../../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { nodeId, siteId } from "../../../../protocol/units.ts"
import { accepted, key, type Plain } from "../../../support/config-builder.ts"
import { inlineToml } from "../../../support/largest-config.ts"

const fileOf = (text: string): File => ({ text, active: accepted(readConfigText(text, sha256Hex)) })
const witness = `[witness]\nurl = "https://witness.example"\npublic_key = "${key(99)}"\n`
const pair = `# the whole file
cluster = "office"
version = 3
${witness}
[[site]]
name = "north"   # the cellar
${[1, 2].map((id) => `\n# about a${id}\n[[node]]\nid = ${id}\nname = "a${id}"\nsite = "north"\nlinks = ["10.0.0.${id}"]\npublic_key = "${key(id)}"\n`).join("")}
[[service]]
name = "web"

[[service.resource]]
kind = "ip"
name = "address"
address = "10.0.0.50/24"   # in the DNS

# needs the address
[[service.resource]]
kind = "systemd"
name = "server"
unit = "nginx.service"
`

function planned(file: File, id: number, { own = "north", continues = true } = {}) {
  const node = {
    name: `b${id}`,
    site: "south",
    links: [`10.2.0.${id}`],
    wan: `10.2.0.${id}`,
    publicKey: key(10 + id),
  }
  const wans = new Map([...wantedWans(file.active, [])].map(([name, wan]) => [name, { wan }]))
  return stepsWithNode(file, node, { own, wans, continues })
}

function stepsOf(...parameters: Parameters<typeof planned>) {
  const plan = planned(...parameters)
  if (plan.kind === "error") throw new Error(plan.error)
  return plan.value
}

const withSouth = (text: string): File => fileOf(stepsOf(fileOf(text), 1).steps.at(-1)?.text ?? "")
const extended = (file: File, ...addresses: string[]) =>
  extendedFile(file, { ticket: "main", site: "south", addresses }) ?? { text: "", warnings: [] }
const addressesAt = (text: string, site: string) =>
  virtualIpsAt(fileOf(text).active, site, kinds).map(({ address }) => address)

describe.each([
  ["tables", pair],
  ["CR LF", pair.replaceAll("\n", "\r\n")],
  ["inline tables", inlineToml(plainOfText(pair) as Plain)],
])("a file with %s", (_, text) => {
  it("[LC19] gains a site in one step that stops nothing, and no service may run there", () => {
    const { steps, later } = stepsOf(fileOf(text), 1)
    expect([...steps, ...later]).toMatchObject([{ change: { replacedServices: [] } }])
    expect(steps[0]?.to).toMatchObject({ tickets: [{ sites: ["north"] }], services: [{ nodes: [1, 2] }] })
  })

  it("gets an address for each site, before the resource that needs it, and keeps its comments", () => {
    const next = extended(withSouth(text), "web=10.2.0.50/24").text
    expect([addressesAt(next, "north"), addressesAt(next, "south")]).toEqual([["10.0.0.50"], ["10.2.0.50"]])
    const names = fileOf(next).active.services[0]?.resources.map(({ name }) => name)
    expect(names).toEqual(["address", "address-south", "server"])
    expect(next.match(/#.*/g)).toEqual(text.match(/#.*/g))
  })
})

describe("the second node of a site", () => {
  const votes = (steps: ReturnType<typeof stepsOf>["steps"]) =>
    steps.map(({ to }) => to.nodes.filter(({ site }) => site === "south").map((node) => node.votes))

  it("leaves the first one a majority until it is in the ring", () => {
    const { steps, later } = stepsOf(withSouth(pair), 2, { own: "south" })
    expect([votes(steps), votes(later)]).toEqual([[[2, 1]], [[1, 1]]])
  })

  it("is ordered by its own site, also if another one invites it", () => {
    expect(stepsOf(withSouth(pair), 2).steps.map(({ change }) => change.site)).toEqual([undefined, "south"])
    const refusal = planned(withSouth(pair), 2, { continues: false })
    expect(refusal).toMatchObject({ error: expect.stringContaining("run quorumbeat invite there") })
  })
})

describe("invite --site", () => {
  const { active } = fileOf(pair)

  it("suspects a typo, but not a name that is only alike", () => {
    for (const name of ["nort", "nroth", "norths", "Morth"]) expect(similarSite(active, name)).toBe("north")
    for (const name of ["north", "south", "north2"]) expect(similarSite(active, name)).toBeUndefined()
    expect(() => similarSite(active, "North")).toThrow("the cluster has a site north")
    expect(() => similarSite(active, 'a"b')).toThrow("expected a name")
  })

  it("takes WAN addresses from --wan, and never changes one", () => {
    expect(Object.fromEntries(wantedWans(active, ["a2=198.51.100.7:6000"]))).toMatchObject({
      a1: { host: "10.0.0.1", port: 5407 },
      a2: { host: "198.51.100.7", port: 6000 },
    })
    for (const wrong of ["10.0.0.1", "a3=10.0.0.1", "a1=nowhere"])
      expect(() => wantedWans(active, [wrong])).toThrow("expected NODE=ADDRESS")
    expect(wantedWans(withSouth(pair).active, ["a1=10.0.0.1"]).size).toBe(0)
    expect(() => wantedWans(withSouth(pair).active, ["a1=10.9.0.1"])).toThrow('a1 has wan = "10.0.0.1"')
  })

  it("says what is left to do, until the site is on a ticket", () => {
    const file = withSouth(pair)
    expect(nextSteps(file.active, "south").join("\n")).toContain("ticket extend main south --address web=")
    expect(nextSteps(fileOf(extended(file, "web=10.2.0.50/24").text).active, "south")).toEqual([])
  })
})

describe("ticket extend", () => {
  it("refuses to make a virtual IP movable to another subnet", () => {
    expect(() => extended(withSouth(pair))).toThrow("works only in its subnet at north")
    expect(() => extended(withSouth(pair), "web=10.2.0.50")).toThrow("expected SERVICE=ADDRESS/PREFIX")
    expect(() => extended(withSouth(pair), "mail=10.2.0.50/24")).toThrow("has no service mail")
  })

  const resource = (keys: string) => `\n[[service.resource]]\n${keys.replaceAll("; ", "\n")}\n`

  it("leaves a routed address at all sites, and does not copy its device", () => {
    const routed = resource('kind = "ip"; name = "routed"; address = "10.9.0.1/32"; device = "lo"')
    const { text } = extended(withSouth(pair + routed), "web=10.2.0.50/24")
    expect(addressesAt(text, "north")).toEqual(["10.0.0.50", "10.9.0.1"])
    expect(addressesAt(text, "south")).toEqual(["10.2.0.50", "10.9.0.1"])
    expect(text.match(/device/g)).toHaveLength(1)
  })

  it.each([[[]], [["web=10.2.0.50/24"]]])("uses an address that the file has for the site: %j", (given) => {
    const prepared = resource('kind = "ip"; name = "there"; address = "10.2.0.50/24"; sites = ["south"]')
    const { text } = extended(
      fileOf(withSouth(pair).text.replace("# needs the", `${prepared}\n# needs the`)),
      ...given,
    )
    expect([addressesAt(text, "north"), addressesAt(text, "south")]).toEqual([["10.0.0.50"], ["10.2.0.50"]])
  })

  it("names the address that is missing if only one of a resource's two is given", () => {
    const two = 'addresses = ["10.0.0.50/24", "fd00::50/64"]'
    const file = withSouth(pair.replace('address = "10.0.0.50/24"', two))
    const { text, warnings } = extended(file, "web=10.0.0.50/24")
    expect(addressesAt(text, "south")).toEqual(["10.0.0.50"])
    expect(warnings).toContainEqual(expect.stringContaining("does not have fd00::50/64 there"))
    const both = extended(file, "web=10.0.0.50/24", "web=fd02::50/64")
    expect(addressesAt(both.text, "south")).toEqual(["10.0.0.50", "fd02::50"])
    expect(both.warnings.join()).not.toContain("fewer")
  })

  it("warns of an address outside the site's networks, and does not ignore its correction", () => {
    const { text, warnings } = extended(withSouth(pair), "web=10.20.0.50/24")
    expect(warnings).toEqual([expect.stringContaining("10.20.0.50/24 is not in the network")])
    expect(() => extended(fileOf(text), "web=10.2.0.50/24")).toThrow("does not have 10.2.0.50/24")
    expect(extended(fileOf(text), "web=10.20.0.50/24").text).toBe("")
  })

  it("[G11] keeps a gated port closed between its two steps", () => {
    const file = withSouth(pair + resource('kind = "port"; name = "port"; port = 443'))
    const { text } = extended(file, "web=10.2.0.50/24")
    const [without, final] = stepsTo(file.active, fileOf(text).active, text, file.text)
    const nextStep = {
      document: documentOf(final?.text ?? ""),
      site: siteId("north"),
      destroyed: [],
      lastVersion: 6,
    }
    const between = readDocument(documentOf(without?.text ?? "", nextStep))?.config as ClusterConfig
    expect(between.services).toEqual([])
    const portsOf = (config: ClusterConfig) => [...gatedServices(config, nodeId(1)).servicePorts]
    expect(portsOf(between)).toEqual(portsOf(file.active))
    expect(portsOf(between)).toHaveLength(1)
  })

  it.each([
    [['sites = ["north"]'], "no pointer replaces name0 on b1"],
    [['addresses = ["10.0.0.1"]'], "name0 has the same addresses for every node"],
    [['addresses = ["198.51.100.7"]'], "name0 has the same addresses for every site"],
    [
      ["a1", "a2", "b1"].map((node, at) => `nodes = ["${node}"]; addresses = ["192.0.2.${at + 1}"]`),
      undefined,
    ],
    [["ttl_s = 5"], undefined],
  ])("is followed by a warning if a name would not follow: %j", (keys, warning) => {
    const name = 'kind = "dns"; record = "web.example.com"; zone = "example.com"; server = "192.0.2.53"'
    const names = keys.map((each, at) =>
      resource(`${name}; secrets_file = "/key"; name = "name${at}"; ${each}`),
    )
    const { text } = extended(withSouth(pair), "web=10.2.0.50/24")
    const withNames = text.replace('unit = "nginx.service"\n', `$&${names.join("")}`)
    const found = warningsOf(fileOf(withNames).active).filter((each) => each.includes("would not follow"))
    expect(found).toEqual(warning === undefined ? [] : [expect.stringContaining(warning)])
  })

  it("keeps one address if the network spans the sites", () => {
    const { text } = extended(withSouth(pair), "web=10.0.0.50/24")
    expect(addressesAt(text, "south")).toEqual(["10.0.0.50"])
    expect(fileOf(text).active.services[0]?.resources).toHaveLength(2)
  })

  it("leaves a service with `nodes` where it is, unless it gets an address", () => {
    const file = withSouth(pair.replace('name = "web"', 'name = "web"\nnodes = ["a2", "a1"]'))
    expect(extended(file).warnings).toEqual([expect.stringContaining("web does not run at south")])
    expect(fileOf(extended(file, "web=10.2.0.50/24").text).active.services[0]?.nodes).toEqual([2, 1, 3])
  })

  it("keeps replicas on their nodes, and gives up their in-sync set only if those are up", () => {
    const database = `[[service]]\nname = "db"\nreplicas = true\n[[service.resource]]\nkind = "postgresql"\nname = "data"\ndata = "/data"\n`
    const file = withSouth(pair.slice(0, pair.indexOf("[[service]]")) + database)
    const next = fileOf(extended(file).text)
    expect(next.active.services[0]?.nodes).toEqual([1, 2])
    const refusals = (areReplicasUp: boolean) =>
      stepsTo(file.active, next.active, next.text, file.text, { areReplicasUp }).flatMap(
        ({ change }) => change.refusals,
      )
    expect([refusals(true).length, refusals(false).length]).toEqual([0, 1])
  })

  it("refuses two sites without a witness, as the invitation has warned", () => {
    const text = pair.replace(witness, "")
    expect(planLines(fileOf(text).active, "south").at(-1)).toEqual({
      warning: expect.stringContaining("two sites need a witness"),
    })
    expect(() => extended(withSouth(text), "web=10.2.0.50/24")).toThrow("two sites need a witness")
  })
})
