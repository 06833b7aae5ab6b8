import { expect, test } from "vitest"
import { warningsOf } from "../../../../node-agent/cli/config/warnings.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { fileOf } from "../../../../protocol/configuration/keys.ts"
import { outlineOf } from "../../../../protocol/configuration/registration.ts"
import type { KeyGroup } from "../../../../protocol/configuration/schema.ts"
import { nodeId } from "../../../../protocol/units.ts"
import { checkedWhatIf } from "../../../simulation/world/what-if.ts"
import { calmRing, calmVotes } from "../../../support/calm.ts"
import { accepted, oneSite, type Plain, parse, witness } from "../../../support/config-builder.ts"

/** A table with every key of the schema and one that it lacks, each with its path as a marker. */
function marked(groups: readonly KeyGroup[], table: string): Plain {
  const fields = groups.flatMap(({ keys }) =>
    Object.entries(keys).map(([field, { name, value }]) => [
      field,
      value.tables ? [marked(value.tables.groups, `${name}.`)] : `<${table}${name}>`,
    ]),
  )
  return { ...Object.fromEntries(fields), future: `<${table}future>` }
}

test("[W27] of all keys, the outline shows the texts of these only", () => {
  const all = marked(fileOf(kinds).groups, "") as unknown as ClusterConfig
  const services = all.services.map((each) => ({ ...each, pointers: each.resources }))
  const known = { ...kinds, "<resource.kind>": kinds.systemd }
  const outline = JSON.stringify(outlineOf({ ...all, services, clones: services }, known))
  const shown = `cluster profile wan_profile witness.public_key site.name site.policy node.name node.site
    node.public_key ticket.name ticket.sites service.name service.ticket service.mode service.anti_affinity
    service.after service.only_with service.prefer service.require service.alone service.other_sites
    resource.kind resource.name resource.sites resource.nodes resource.address resource.device resource.unit
    resource.agent resource.protocol check.name fence.name fence.agent fence.action`
  expect(new Set(outline.match(/(?<=<)[\w.]+/g))).toEqual(new Set(shown.split(/\s+/)))
})

const program = ["/opt/marker", "--password=marker"]
const command = { kind: "command", start: program, monitor: program, environment: { marker: "marker" } }
const file = {
  ...oneSite(3),
  timings: { ...calmRing, ...calmVotes },
  witness: { ...witness, url: "https://marker.example.net" },
  check: [{ name: "login", run: program, user: "marker" }],
  fence: [
    {
      name: "pdu",
      agent: "fence_apc",
      nodes: ["n1"],
      plugs: { n1: "marker" },
      parameters: { marker: "marker" },
    },
  ],
  service: [
    {
      name: "web",
      proof: "gate",
      resource: [
        { kind: "ip", name: "address", address: "10.0.0.100/24" },
        { ...command, name: "program", stop: program },
        { ...command, name: "route", pointer: true },
      ],
    },
    { name: "db", replicas: true, resource: [{ kind: "postgresql", name: "pg", data: "/srv/marker" }] },
  ],
}

test("[W27] What if gives the same answer for the outline, which has no marker", () => {
  const config = accepted(parse(file))
  const text = JSON.stringify(outlineOf(config, kinds))
  expect(text).not.toContain("marker")
  expect(text).not.toContain(`"${config.nodes[0]?.links[0]?.host}"`)
  const moves = (each: ClusterConfig) =>
    checkedWhatIf(each, [{ kind: "node", node: nodeId(1) }], {
      tries: 1,
      seed: 1,
      wanDelay: 5,
      witnessDelay: 20,
    }).services.map(({ before, after }) => [before, after])
  expect(moves(JSON.parse(text))).toEqual(moves(config))
})

test("[W27] the salt is in the checksum and not in the outline, and a file with a password needs one", () => {
  const salt = "5a17".repeat(8)
  const [plain, salted] = [accepted(parse(file)), accepted(parse({ ...file, salt }))]
  expect(salted.checksum).not.toBe(plain.checksum)
  expect(JSON.stringify(outlineOf(salted, kinds))).not.toContain(salt)
  expect(warningsOf(plain).join()).toContain("Add salt")
  expect(warningsOf(salted).join()).not.toContain("Add salt")
})
