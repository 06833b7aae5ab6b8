/** The configuration that `quorumbeat init` writes for an operator to edit. */
import { expect, test } from "vitest"
import { exampleConfig } from "../../../../node-agent/cli/config/example.ts"
import { plainOfText } from "../../../../node-agent/host/files/toml-file.ts"
import { accepted, errorsOf, key, parse } from "../../../support/config-builder.ts"

const example = exampleConfig("a1", key(1))

test("the example is missing the public keys of the other two nodes, and nothing else", () => {
  const errors = errorsOf(parse(plainOfText(example)))
  expect(errors.map(({ path }) => path.join("."))).toEqual(["node.1.public_key", "node.2.public_key"])
})

test("the service in the example's comments is a virtual IP behind the gate", () => {
  const [head = "", comments = ""] = example.split("# A service runs")
  const service = comments.slice(comments.indexOf("# [[service]]"), comments.indexOf("# For two sites"))
  const text = `${head}\n${service.replace(/^# ?/gm, "")}`
    .replace("replace with the public key of a2", key(2))
    .replace("replace with the public key of a3", key(3))
  const config = accepted(parse(plainOfText(text)))
  expect(config.services).toMatchObject([{ name: "web", nodes: [1, 2, 3], proof: { kind: "gate" } }])
})
