/** The licences of everything that the installed program contains. */
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { join, resolve } from "node:path"
import packageJson from "../../package.json" with { type: "json" }

const modules = resolve(import.meta.dirname, "../../node_modules")

/** Needed to run or to build a witness, and not part of the agent. */
const leftOut = ["workerd", "esbuild"]

/** `runtime` is the unpacked npm package with Node. */
export function licences(runtime: string): string {
  const names = withDependencies(
    Object.keys(packageJson.dependencies).filter((name) => !leftOut.includes(name)),
  )
  const texts = names.map((name) => licenceOf(name, join(modules, name)))
  return [own, licenceOf("Node.js, the program node", runtime), ...texts].join(`\n\n${"=".repeat(78)}\n\n`)
}

const own = `Quorumbeat is licensed under the Apache License, Version 2.0. On Debian systems its text is in
/usr/share/common-licenses/Apache-2.0, and on all systems in share/doc/quorumbeat/LICENSE below /usr or /usr/local.

Quorumbeat contains the following programs and libraries, each with its own licence.
`

export const witnessLicences = `Quorumbeat and workerd are licensed under the Apache License, Version 2.0. On Debian systems its text is in
/usr/share/common-licenses/Apache-2.0, and on all systems in share/doc/quorumbeat/LICENSE below /usr or /usr/local.

The program workerd is Cloudflare's unmodified build of version ${packageJson.dependencies.workerd}. Its source, and the list of the
libraries that it contains, are at https://github.com/cloudflare/workerd.
`

function withDependencies(names: readonly string[]): readonly string[] {
  const found = new Set(names)
  // The set grows during the loop as dependencies are found.
  for (const name of found) {
    const { dependencies = {} } = JSON.parse(readFileSync(join(modules, name, "package.json"), "utf8"))
    for (const each of Object.keys(dependencies)) found.add(each)
  }
  return [...found].sort()
}

function licenceOf(title: string, folder: string): string {
  const file = readdirSync(folder).find((name) => /^licen[cs]e/i.test(name))
  const text = file === undefined ? "" : readFileSync(join(folder, file), "utf8").trim()
  if (text !== "" && !/Apache License\s+Version 2\.0/.test(text)) return `${title}\n\n${text}`
  const description = join(folder, "package.json")
  if (!existsSync(description)) throw new Error(`${folder}: has no licence`)
  return `${title}\n\nLicence: ${JSON.parse(readFileSync(description, "utf8")).license}`
}
