/**
 * `node strip-sources.ts FOLDER` writes all TypeScript sources to FOLDER as JavaScript, each with the same lines and columns.
 * FOLDER appears when it is complete.
 */
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import { stripTypeScriptTypes } from "node:module"
import { dirname, join, resolve } from "node:path"

const root = resolve(import.meta.dirname, "../../..")
const [, , folder = ""] = process.argv
const partial = `${folder}.partial`

for (const part of ["node-agent", "protocol", "test", "worker"])
  for (const name of readdirSync(join(root, part), { recursive: true, encoding: "utf8" })) {
    if (!name.endsWith(".ts")) continue
    const target = join(partial, part, name)
    mkdirSync(dirname(target), { recursive: true })
    writeFileSync(target, stripTypeScriptTypes(readFileSync(join(root, part, name), "utf8")))
  }
renameSync(partial, folder)
