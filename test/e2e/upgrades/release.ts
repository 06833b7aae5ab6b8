/** The executable of a released version, from `test/fixtures`. */
import { execFileSync } from "node:child_process"
import { mkdtempSync, rmSync, symlinkSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, resolve } from "node:path"
import { afterAll } from "vitest"

const root = resolve(import.meta.dirname, "../../..")

export type Release = "0.1.0" | "0.2.0" | "0.3.0"

/** Unpacks it for the current test file and returns the path of `quorumbeat.js`. */
export function useRelease(version: Release): string {
  const directory = mkdtempSync(join(tmpdir(), `quorumbeat-${version}-`))
  afterAll(() => rmSync(directory, { recursive: true, force: true }))
  execFileSync("tar", ["xzf", join(root, "test/fixtures", version, "program.tar.gz"), "-C", directory])
  // workerd and koffi are installed packages, which the program looks for from where it is.
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"))
  return join(directory, "quorumbeat.js")
}
