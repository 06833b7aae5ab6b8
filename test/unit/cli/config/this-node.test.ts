import { expect, it, test } from "vitest"
import { nodeOfHost, partialAdvice } from "../../../../node-agent/cli/config/this-node.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import { accepted, node, oneSite, parse } from "../../../support/config-builder.ts"

function found(host: string, ...names: readonly string[]): string | undefined {
  const nodes = names.map((name, index) => node(index + 1, "north", { name }))
  return nodeOfHost(accepted(parse({ ...oneSite(), node: nodes })), host)?.name
}

test("a host is the node of its name, short or fully qualified, in any case", () => {
  expect(found("a1", "a1", "a2")).toBe("a1")
  expect(found("a1.plant.example", "a1", "a2")).toBe("a1")
  expect(found("A1.Plant.Example", "a1", "a2")).toBe("a1")
  expect(found("a1", "A1.plant.example", "a2")).toBe("A1.plant.example")
})

test("two hosts of the same short name are told apart by their domains", () => {
  expect(found("a1.south.example", "a1.north.example", "a1.south.example")).toBe("a1.south.example")
  expect(found("a1.west.example", "a1.north.example", "a1.south.example")).toBeUndefined()
  expect(found("a1", "a1.north.example", "a1.south.example")).toBeUndefined()
})

it.each([
  ['[[service]]\nname = "web"', 1],
  ["node = 3", 0],
  ['[[node]]\nname = "a"', 0],
  ["not TOML", 0],
])("only a file without nodes is taken for a partial one: %j", (text, lines) => {
  const read = readConfigText(text, sha256Hex)
  expect(read.kind === "error" && partialAdvice(read.error, text)).toHaveLength(lines)
})
