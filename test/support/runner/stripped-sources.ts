/**
 * The TypeScript sources as JavaScript, generated once for a run of many files. Without them, each test process loads the part of
 * Node that strips types, for its own test file at least, and that takes longer than many tests.
 */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, relative, resolve } from "node:path"

const root = resolve(import.meta.dirname, "../../..")
/** Stripping all sources takes as long as what about ten test processes would do without them. */
const filesMin = 10

/** In the directory of the run. A test may change the directory for temporary files. */
const folder = join(tmpdir(), "stripped-sources")

/** For the test processes of a run of `files` test files. Each strips types itself if this fails. */
export function stripSources(runFolder: string, files: number): void {
  if (files < filesMin) return
  const program = join(import.meta.dirname, "strip-sources.ts")
  const parameters = ["--disable-warning=ExperimentalWarning", program, join(runFolder, "stripped-sources")]
  spawnSync(process.execPath, parameters, { stdio: "ignore" })
}

/** The JavaScript of a source file. `undefined` if it has not been generated. */
export function strippedSource(path: string): string | undefined {
  try {
    return readFileSync(join(folder, relative(root, path)), "utf8")
  } catch {
    return undefined
  }
}
