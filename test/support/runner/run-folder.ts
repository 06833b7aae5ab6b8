/**
 * Vitest calls this at the start of each run, once for each project that names it. All temporary files of a run are in
 * one directory, which a shell removes as soon as the run ends, even when the run is interrupted or killed. If a test
 * failed, the directory is kept, because logs and traces are in it. The next run removes any leftovers, for example after
 * a power failure.
 */
import { spawn } from "node:child_process"
import { mkdtempSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { basename, join } from "node:path"
import type { TestProject } from "vitest/node"
import { keptMark, removeOrphans } from "./orphans.ts"
import { stripSources } from "./stripped-sources.ts"

const prefix = "quorumbeat-test-"

/** Standard input ends with the run. Processes of the run may still be writing when they are killed, hence the repeats. */
const remover = `
cat >/dev/null
for try in 1 2 3 4 5 6 7 8 9 10; do
  [ -e "$1/${keptMark}" ] || rm -rf "$1" 2>/dev/null && exit
  sleep 0.5
done`

export function setup({ vitest }: TestProject): (() => void) | undefined {
  const parent = tmpdir()
  if (basename(parent).startsWith(`${prefix}${process.pid}-`)) return undefined
  removeOrphans(parent, prefix)
  const folder = mkdtempSync(join(parent, `${prefix}${process.pid}-`))
  // A session of its own, so that Ctrl-C does not reach the shell.
  const shell = spawn("sh", ["-c", remover, "remover", folder], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  })
  shell.unref()
  process.env.TMPDIR = folder
  // Processes start faster with code that an earlier one has compiled.
  process.env.NODE_COMPILE_CACHE ??= join(folder, "compiled")
  // Reread for each run, because a developer may be editing the files.
  if (!vitest.config.watch) stripSources(folder, vitest.state.getPaths().length)
  return () => {
    if (vitest.state.getCountOfFailedTests() > 0) writeFileSync(join(folder, keptMark), "")
  }
}
