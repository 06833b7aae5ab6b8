/** The executable of a released version, from `test/fixtures`. */
import { execFileSync } from "node:child_process"
import { copyFileSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, resolve } from "node:path"
import { afterAll } from "vitest"

const root = resolve(import.meta.dirname, "../../..")

export type Release = "0.1.0" | "0.2.0" | "0.3.0" | "0.4.0"

/** Unpacks it for the current test file and returns the path of `quorumbeat.js`. */
export function useRelease(version: Release): string {
  const directory = mkdtempSync(join(tmpdir(), `quorumbeat-${version}-`))
  afterAll(() => rmSync(directory, { recursive: true, force: true }))
  execFileSync("tar", ["xzf", join(root, "test/fixtures", version, "program.tar.gz"), "-C", directory])
  if (version < "0.4.0")
    traceWithoutSettings(join(directory, version === "0.1.0" ? "agent.js" : "realtime.js"))
  // workerd and koffi are installed packages, which the program looks for from where it is.
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"))
  if (process.env.RELEASED_NODE !== undefined) runOn(process.env.RELEASED_NODE, directory)
  return join(directory, "quorumbeat.js")
}

/** Tests start every program with their own Node. The release then replaces that process with `node`. */
function runOn(node: string, directory: string): void {
  const [own, entry] = [join(directory, "node"), join(directory, "quorumbeat.js")]
  copyFileSync(node, own)
  const path = JSON.stringify(own)
  const words = `[${path}, ...process.execArgv, ...process.argv.slice(1)]`
  const replace = `if (process.execPath !== ${path}) process.execve(${path}, ${words}, process.env);\n`
  writeFileSync(
    entry,
    readFileSync(entry, "utf8").replace("\n", () => `\n${replace}`),
  )
}

/** Adds the digest without the settings to the release's trace, so that I4 can be checked in mixed rings. */
function traceWithoutSettings(file: string): void {
  const source = readFileSync(file, "utf8")
  const stateLine = /(const digest = (\S+)JSON\.stringify\(ordered\)(.*);\s+const state = \{)/
  if (!stateLine.test(source)) throw new Error(`${file} does not trace its state as expected`)
  const settings = '["mode", "wanted", "maintenance", "preferred", "standby"]'
  const text = `JSON.stringify(ordered, (name, value) => ${settings}.includes(name) ? undefined : value)`
  writeFileSync(file, source.replace(stateLine, `$1 isOlder: true, agreed: $2${text}$3,`))
}
