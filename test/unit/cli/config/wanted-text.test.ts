import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { mergedText } from "../../../../node-agent/cli/config/text/wanted-text.ts"
import { formatConfigErrors, plainOfText } from "../../../../node-agent/host/files/toml-file.ts"

const pair = readFileSync(join(import.meta.dirname, "../../../fixtures/config/two-nodes.toml"), "utf8")

const service = (name: string, host: number): string => `# About ${name}.
[[service]]
name = "${name}"

[[service.resource]]
kind = "ip"
name = "address"
address = "192.168.1.${host}/24"
`
const active = `${pair}\n${service("web", 50)}`

function merged(wanted: string, from = active): string {
  const result = mergedText(from, wanted)
  return result.kind === "ok" ? result.value.text : formatConfigErrors("f", result.error).join("\n")
}

it.each([
  ["nothing", ""],
  ["the same services", service("web", 50)],
  ["another version", active.replace("version = 1", "version = 7")],
  ["no version", active.replace("version = 1", "")],
  ["only one of the nodes", '[[node]]\nname = "right"\nlinks = ["192.168.1.2"]\n'],
])("a file with %s leaves the active text as it is", (_, wanted) => {
  expect(merged(wanted)).toBe(active)
})

it("services are replaced as a whole, with their comments", () => {
  const wanted = `\n${service("dns", 51)}\n${service("mail", 52)}`
  expect(merged(wanted)).toBe(pair + wanted)
  expect(merged(`\n${service("web", 50)}`, merged(wanted))).toBe(active)
  expect(plainOfText(merged("service = []"))).toEqual({ ...Object(plainOfText(pair)), service: [] })
})

it.each([
  'profile = "energy"',
  "timings.wan_silent_ms = 9000\ntimings.mandate_ttl_ms = 20000",
  'service = [{ name = "dns", resource = [{ kind = "ip", name = "a", address = "192.168.1.9/24" }] }]',
])("a key without a header stays at the top: %s", (wanted) => {
  expect(plainOfText(merged(wanted))).toEqual({
    ...Object(plainOfText(active)),
    ...Object(plainOfText(wanted)),
  })
})

it("a node gets the keys of the file, but keeps its public key", () => {
  const wanted = `[[node]]\nname = "right"\nlinks = ["192.168.1.7"]\npublic_key = "${"A".repeat(43)}"\n`
  expect(mergedText(active, wanted)).toEqual({
    kind: "ok",
    value: {
      text: active.replace("192.168.1.2", "192.168.1.7"),
      warnings: ["node[0].public_key is ignored, because the cluster has another key"],
    },
  })
})

it.each([
  ["\nprofile = ", "f:2:"],
  ["\n\nservices = 1", "f:3:1: services"],
  ["\n\nservices = []", "f:3:1: services"],
  [service("web", 500), "f:8:1: service[0].resource[0].address"],
  ['[[node]]\nname = "right"\nvotes = "x"', "f:3:1: node[0].votes"],
  [
    '[[node]]\nname = "third"',
    "f:1:1: node[0]: expected a node that the cluster has; add it with `quorumbeat invite`",
  ],
  ['[witness]\nurl = "https://w.example"', "`quorumbeat witness add INVITATION`"],
])("an error has its place in the operator's file: %j", (wanted, error) => {
  expect(merged(wanted)).toContain(error)
})
