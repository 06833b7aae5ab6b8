// The files that a Compose file names are compared between the nodes, or the operator is told that they are not.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { inputsOf } from "../../../node-agent/resources/compose/inputs.ts"
import { stackOf } from "../../../node-agent/resources/compose/stack.ts"

async function inputsWith(text: string) {
  const directory = mkdtempSync(join(tmpdir(), "compose-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = join(directory, "compose.yaml")
  writeFileSync(file, text)
  const reading = {
    tool: { words: [], files: [file], directory },
    stack: stackOf({ services: {} }, directory),
    images: new Map(),
    volumes: new Map(),
    refusals: [],
    bypasses: [],
  }
  const { definitions, uncompared } = await inputsOf(reading, [])
  return { names: definitions.map((path) => path.slice(directory.length + 1)), uncompared }
}

it.each([
  ["an env_file", ""],
  ["an env_file beside a service without keys", "  db:\n"],
  ["an env_file beside one that is reset", "  db:\n    env_file: !reset null\n"],
])("[CT8] compares %s", async (_, more) => {
  expect(await inputsWith(`services:\n  web:\n    env_file: a.env\n${more}`)).toEqual({
    names: ["compose.yaml", ".env", "a.env"],
    uncompared: [],
  })
})

it("[CT8] warns of a name with a variable, and compares the other files", async () => {
  expect(await inputsWith("services:\n  web:\n    env_file: [a.env, $STAGE.env]\n")).toEqual({
    names: ["compose.yaml", ".env", "a.env"],
    uncompared: [expect.stringContaining("names the file $STAGE.env with a variable")],
  })
})

it("[CT8] warns in one line if it cannot read the names", async () => {
  const { uncompared } = await inputsWith("services:\n  web:\n    env_file: !unknown a.env\n")
  expect(uncompared).toEqual([expect.stringMatching(/^.*cannot tell which other files.*!unknown.*$/)])
})
