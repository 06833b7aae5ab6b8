import { expect, it } from "vitest"
import { partialAdvice } from "../../../../node-agent/cli/config/this-node.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"

it.each([
  ['[[service]]\nname = "web"', 1],
  ["node = 3", 0],
  ['[[node]]\nname = "a"', 0],
  ["not TOML", 0],
])("only a file without nodes is taken for a partial one: %j", (text, lines) => {
  const read = readConfigText(text, sha256Hex)
  expect(read.kind === "error" && partialAdvice(read.error, text)).toHaveLength(lines)
})
