/** Checksums and names of version 0.2.0, on which files, scripts and monitoring rely. */
import { execFileSync } from "node:child_process"
import { cpSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { helpOf } from "../../../node-agent/cli/command-line/help.ts"
import { loadCommand } from "../../../node-agent/cli/commands.ts"
import { loadConfigFile } from "../../../node-agent/host/files/toml-file.ts"
import { accepted } from "../../support/config-builder.ts"
import { temporaryDirectory } from "../control/fixtures.ts"
import { checksumAdvice } from "./released.ts"

const root = join(import.meta.dirname, "../../..")
const fixtures = join(root, "test/fixtures/0.2.0")
const rowsOf = (file: string) =>
  readFileSync(join(fixtures, file), "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => line.split(" "))

describe("of version 0.2.0", () => {
  it("[C10] each configuration has the same checksum", () => {
    const directory = temporaryDirectory()
    execFileSync("tar", ["xzf", join(fixtures, "samples.tar.gz"), "-C", directory, "pair", "two-sites"])
    cpSync(join(fixtures, "configurations"), directory, { recursive: true })
    const expected = rowsOf("checksums.txt")
    const found = expected.map(([, file = ""]) => [
      accepted(loadConfigFile(join(directory, file))).checksum,
      file,
    ])
    expect(found, checksumAdvice).toEqual(expected)
  })

  it.each(
    rowsOf("names/commands.txt").map((words) => [
      words.filter((word) => !word.startsWith("--")).join(" "),
      words,
    ]),
  )("the command `%s` is there with its options", async (_name, [name = "", ...words]) => {
    const help = helpOf(await loadCommand(name))
    expect(help).toContain(`quorumbeat ${name}`)
    for (const word of words) expect(help).toMatch(new RegExp(`${word.replace("=", "")}\\b`))
  })

  it("each route of the witness is in its API", () => {
    const { paths } = JSON.parse(readFileSync(join(root, "worker/openapi.json"), "utf8"))
    const gone = rowsOf("names/witness-routes.txt").filter(
      ([method = "", path = ""]) => paths[path]?.[method.toLowerCase()] === undefined,
    )
    expect(gone).toEqual([])
  })

  it("the source still has each name that only a fault or a certain machine brings out", () => {
    const source = ["node-agent", "protocol", "worker"]
      .flatMap((folder) => readdirSync(join(root, folder), { recursive: true, withFileTypes: true }))
      .filter((entry) => entry.name.endsWith(".ts"))
      .map((entry) => readFileSync(join(entry.parentPath, entry.name), "utf8"))
      .join()
    const rare = ["names/rare.txt", "../0.3.0/names/rare.txt", "../0.4.0/names/rare.txt"].flatMap(rowsOf)
    expect(rare.filter(([name = ""]) => !source.includes(name))).toEqual([])
  })
})
