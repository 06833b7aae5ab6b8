/** SPEC LC7: `cluster.toml` follows the active configuration, and the ring beside it does not wait for the disk. */
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { writeFile } from "node:fs/promises"
import { join } from "node:path"
import { expect, test } from "vitest"
import { ConfigFile } from "../../../../node-agent/host/files/cluster-toml.ts"
import { documentOf } from "../../../../node-agent/host/files/configuration-document.ts"
import { millis } from "../../../../protocol/units.ts"
import { key } from "../../../support/config-builder.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const textOf = (version: number): string => `cluster = "lab"
version = ${version}
[[site]]
name = "a"
[[node]]
id = 1
name = "n1"
site = "a"
public_key = "${key(1)}"
links = ["127.0.0.1"]
`
const timeout = millis(10_000)

function fileIn(directory: string) {
  const path = join(directory, "cluster.toml")
  const failures: string[] = []
  return { path, failures, file: new ConfigFile(path, (reason) => failures.push(reason)) }
}

test("[LC7] the last of several changes is what stays", async () => {
  const { path, failures, file } = fileIn(temporaryDirectory())
  writeFileSync(path, textOf(1))
  for (const version of [2, 3]) file.replace(documentOf(textOf(version)))
  await file.finish(timeout)
  expect(readFileSync(path, "utf8")).toBe(textOf(3))
  expect(failures).toEqual([])
})

test("[LC7] a disk that does not answer holds up nothing but the file", async () => {
  const { path, failures, file } = fileIn(temporaryDirectory())
  // A reader of a pipe blocks until something is written to it.
  execFileSync("mkfifo", [path])
  file.replace(documentOf(textOf(2)))
  await file.finish(millis(50))
  await writeFile(path, "what was there")
  await file.finish(timeout)
  expect(readFileSync(path, "utf8")).toBe(textOf(2))
  expect(failures).toEqual([])
})

test("[LC7] a file that cannot be written is reported", async () => {
  const { failures, file } = fileIn(join(temporaryDirectory(), "missing"))
  file.replace(documentOf(textOf(2)))
  await file.finish(timeout)
  expect(failures).toEqual([expect.stringContaining("ENOENT")])
})

test("[LC7] the text is not validated again while the new membership forms", async () => {
  const { path, failures, file } = fileIn(temporaryDirectory())
  file.replace(documentOf("version = 2\n"))
  await file.finish(timeout)
  expect([readFileSync(path, "utf8"), failures]).toEqual(["version = 2\n", []])
})
