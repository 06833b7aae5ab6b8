/** Every edit of `cluster.toml` has the same effect in each valid form of the file, and keeps its comments. */

import { describe, expect, test } from "vitest"
import * as edit from "../../../../node-agent/cli/config/text/cluster-text.ts"
import { EditFailure } from "../../../../node-agent/cli/config/text/edit-failure.ts"
import { TomlEditor } from "../../../../node-agent/cli/config/text/toml-editor.ts"
import { plainOfText, readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { accepted, key, type Plain } from "../../../support/config-builder.ts"
import { withAddress } from "../../../support/configurations.ts"
import { inlineToml } from "../../../support/largest-config.ts"

const read = (text: string) => accepted(readConfigText(text, sha256Hex))

const node = (id: number) => `# about n${id}
[[node]]
id = ${id}
name = "n${id}"
site = "main"
links = [
  "10.0.0.${id}", # office
  # the direct cable
  "10.1.0.${id}"
]
public_key = "${key(id)}"`

const service = (name: string, host: number) => `# about ${name}
[[service]]   # beside ${name}
name = "${name}"

# in ${name}, on its own

[[service.resource]]
kind = "ip"
name = "address"
address = "10.0.0.${host}/24"
# below ${name}`

const usual = `# the whole file 😀
cluster = "office"
version = 1

[witness]
url = "https://witness.example"
public_key = "${key(1000)}"

[[site]]
name = "main"
policy = "last-man-standing"

${node(1)}

${node(2)}

# --- services ---

${service("one", 51)}

${service("two", 52)}
`

const witnessTable = /\[witness\]\n(.*)\n(.*)\n/
const inline = inlineToml(plainOfText(usual) as Plain)
const forms: Readonly<Record<string, string>> = {
  "CR LF": usual.replaceAll("\n", "\r\n"),
  "no last line break": usual.trimEnd(),
  "no blank lines or comments": usual.replaceAll(/^ *(#.*)?\n/gm, ""),
  indented: usual.replaceAll(/^/gm, "\t"),
  "quoted keys": usual.replaceAll(/^(\w+) =/gm, '"$1" =').replaceAll(/\[\[(\w+)/g, "[[ '$1' "),
  "dotted keys": usual.replace(witnessTable, "witness.$1\nwitness . $2\n"),
  "other strings and numbers": usual
    .replace("version = 1", "version = 0x1")
    .replaceAll(/"(.*?)"/g, "'''$1'''"),
  "tables apart": usual.replace(/(\[\[site\]\][^#]*)([\s\S]*)(# in two)/, "$2$1$3"),
  "inline tables": inline,
  "inline tables, one on each line": inline.replaceAll(/^(\w+ = \[)(\{.*\})\]$/gm, (_, head, rest) => {
    return `${head}\n  ${rest.replaceAll("}, {", "}, # note\n  {")},\n]`
  }),
}

const newNode = {
  name: "n3",
  site: "main",
  links: ["10.0.0.3", "10.1.0.3"],
  wan: undefined,
  publicKey: key(3),
}
const other = usual.replace("10.0.0.2", "10.0.0.22")
const linksBy = (text: string, config: ClusterConfig, hosts: readonly string[]) => {
  const linksOf = (id: number) => hosts.map((host, index) => ({ host: `${host}.${id}`, port: 5405 + index }))
  return edit.withLinks(text, config, new Map(config.nodes.map(({ id }) => [id, linksOf(id)])), 2)
}
const hosts = (...all: readonly string[]) => ({ links: all.map((host) => ({ host })) })

type Case = readonly [string, (text: string, config: ClusterConfig) => string, object]
const edits: readonly Case[] = [
  ["add a node", (text, config) => edit.withNode(text, config, newNode, 2), { nodes: [{}, {}, { id: 3 }] }],
  [
    "add a service",
    (text) => withAddress(text, "web", "10.0.0.53/24", 2),
    { services: [{}, {}, { name: "web" }] },
  ],
  [
    "remove the first service",
    (text) => edit.withoutService(text, "one", 2),
    { services: [{ name: "two" }] },
  ],
  ["remove the last service", (text) => edit.withoutService(text, "two", 2), { services: [{ name: "one" }] }],
  [
    "remove all services and add one",
    (text) =>
      withAddress(edit.withoutService(edit.withoutService(text, "one", 2), "two", 3), "web", "fd00::5/64", 4),
    { version: 4, services: [{ name: "web" }] },
  ],
  [
    "add a link",
    (text, config) => linksBy(text, config, ["10.0.0", "10.1.0", "10.2.0"]),
    { nodes: [hosts("10.0.0.1", "10.1.0.1", "10.2.0.1"), {}] },
  ],
  ["remove a link", (text, config) => linksBy(text, config, ["10.1.0"]), { nodes: [{}, hosts("10.1.0.2")] }],
  [
    "change a node's key",
    (text) => edit.withPublicKey(text, "n2", key(9), 2),
    { nodes: [{}, { publicKey: key(9) }] },
  ],
  [
    "change the witness's key",
    (text) => edit.withWitnessKey(text, key(9), 2),
    { witness: { publicKey: key(9) } },
  ],
  [
    "remove the witness",
    edit.withoutWitness,
    { witness: undefined, sites: [{ tieBreaker: 1, policy: "split" }] },
  ],
  [
    "add a third node without a witness",
    (text, config) => {
      const without = edit.withoutWitness(text, config)
      return edit.withNode(without, read(without), newNode, 2)
    },
    { sites: [{ tieBreaker: undefined }], nodes: [{}, {}, {}] },
  ],
  [
    "give a node more votes",
    (text, { nodes }) => nodes.slice(1).reduce((file, each) => edit.withVotes(file, each, 2), text),
    { nodes: [{ votes: 1 }, { votes: 2 }], sites: [{ policy: "split" }] },
  ],
  [
    "remove the ticket",
    (text, config) => edit.withoutTickets(text, config, ["main"]),
    { services: [], tickets: [{ name: "changing" }] },
  ],
  [
    "take a node from another file",
    (text) => edit.withTableOf(text, other, "node", "n2"),
    { nodes: [{}, hosts("10.0.0.22", "10.1.0.2")] },
  ],
  [
    "give a node to another file",
    (text) => edit.withTableOf(other, text, "node", "n2"),
    { nodes: [{}, hosts("10.0.0.2", "10.1.0.2")] },
  ],
]

describe.each(edits)("%s", (_, change, expected) => {
  test.each(Object.entries(forms))("%s", (_, text) => {
    const config = read(usual)
    expect(text).not.toBe(usual)
    expect(read(text).checksum).toBe(config.checksum)
    const intended = read(change(usual, config))
    expect(intended).toMatchObject(expected)
    expect(read(change(text, config)).checksum).toBe(intended.checksum)
  })

  test("does not mix line breaks", () => {
    const next = change(usual.replaceAll("\n", "\r\n"), read(usual))
    expect(next.replaceAll("\r\n", "\n")).toBe(change(usual, read(usual)))
    expect(next, "line breaks of both kinds").not.toMatch(/^(?=[\s\S]*\r\n)[\s\S]*[^\r]\n/)
  })
})

describe("comments", () => {
  test.each([
    ["one", 51],
    ["two", 52],
  ])("of service %s go with it, and all others stay", (name, host) => {
    expect(edit.withoutService(usual, name, 1)).toBe(usual.replace(`\n${service(name, host)}\n`, ""))
  })

  test("stay with the links that stay", () => {
    expect(linksBy(usual, read(usual), ["10.0.0"])).toContain('links = [\n  "10.0.0.1", # office\n]')
    const next = linksBy(usual, read(usual), ["10.0.0", "10.1.0", "10.2.0"])
    expect(next).toContain('# office\n  # the direct cable\n  "10.1.0.1",\n  "10.2.0.1",\n]')
  })

  test("after the last key of a node stay there when a node is added", () => {
    const text = usual.replace(`"${key(2)}"`, "$& # since May")
    expect(edit.withNode(text, read(text), newNode, 2)).toContain(
      `"${key(2)}" # since May\n\n[[node]]\nid = 3`,
    )
  })

  test("are not confused with lines of a string", () => {
    const text = 'a = """\n# text"""\n[[service]]\nname = "one"\n'
    expect(new TomlEditor(text).remove(["service", 0]).text).toBe('a = """\n# text"""\n')
  })
})

describe("an edit that would not have the intended result is refused", () => {
  test("a node that the file does not have", () => {
    expect(() => edit.withPublicKey(usual, "n9", key(9), 2)).toThrow(EditFailure)
  })

  test("a key that cannot be placed", () => {
    expect(() => new TomlEditor("a.b = 1\n").set(["a", "c"], 2)).toThrow(
      "cannot edit a.c in cluster.toml; nothing has changed",
    )
  })
})
