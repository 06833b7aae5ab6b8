// Compose files as people write them. The Compose tools accept all of these.

import { expect, it } from "vitest"
import { documentsIn } from "../../../node-agent/resources/compose/yaml.ts"

it.each([
  ["a merge key", "x: &all {env_file: a.env}\nweb:\n  <<: *all\n", { env_file: "a.env" }],
  ["a bracket below its key", "web:\n  env_file: [\n    a.env\n  ]\n", { env_file: ["a.env"] }],
  [
    "a list that is not indented",
    "web:\n  env_file: [\na.env,\nb.env\n]\n",
    { env_file: ["a.env", "b.env"] },
  ],
  ["the same with CRLF and a tab", "web:\r\n  env_file: [\r\n\ta.env\r\n]\r\n", { env_file: ["a.env"] }],
  ["a quoted line that is not indented", 'web:\n  command: "sleep\n10"\n', { command: "sleep 10" }],
  ["a comment right after a bracket", 'web:\n  ports: ["80"]#http\n', { ports: ["80"] }],
  ["a comment right after a quote", 'web:\n  user: "1000"#me\n', { user: "1000" }],
  ["a comment right after a comma", 'web:\n  ports: ["80",#http\n    "443"]\n', { ports: ["80", "443"] }],
  ["a number sign in a value", 'web:\n  user: a"#b\n', { user: 'a"#b' }],
  ["a tagged set", "x-names: !!set {a}\nweb:\n  user: me\n", { user: "me" }],
  ["a block of text", "web:\n  command: |\n    a [\n    ]\n", { command: "a [\n]\n" }],
])("reads %s", (_, text, web) => {
  expect(documentsIn(text)).toEqual([expect.objectContaining({ web })])
})

it("reads a file without a document, and one with two", () => {
  expect(documentsIn("# nothing yet\n")).toEqual([])
  expect(documentsIn("a: 1\n---\nb: 2\n")).toEqual([{ a: 1 }, { b: 2 }])
})

it.each(["web:\n  env_file: [\na.env\n", 'web:\n  command: "sleep\n'])("refuses %j", (text) => {
  expect(() => documentsIn(text)).toThrow(/unexpected end/)
})
