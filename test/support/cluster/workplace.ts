/** The temporary directory of a run, with the built programs. Guarantees that no process is left running. */
import { cpSync, mkdtempSync, rmSync, symlinkSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join, resolve } from "node:path"
import { build, type Patch } from "../../../node-agent/build.ts"
import { endAll } from "./child.ts"
import { keepInMemory, leaveMemory } from "./memory.ts"

export interface Workplace {
  readonly directory: string
  readonly program: string
}

const root = resolve(import.meta.dirname, "../../..")

/** The environment variable with the path of a program that was built before, for all test files of a run. */
export const builtProgram = "TEST_BUILT_PROGRAM"

/**
 * Builds agent and witness, unless that was done before. Patches are then only in the agent's processes. `purpose` is part of the
 * directory's name.
 */
export async function createWorkplace(purpose: string, patches: readonly Patch[] = []): Promise<Workplace> {
  const directory = mkdtempSync(join(tmpdir(), `quorumbeat-${purpose}-`))
  keepInMemory(directory)
  const built = process.env[builtProgram]
  if (built !== undefined && patches.length === 0) return { directory, program: built }
  const bin = join(directory, "bin")
  if (built === undefined) await build({ outdir: bin, patches })
  else {
    cpSync(dirname(built), bin, { recursive: true })
    await build({ outdir: bin, patches, only: "processes" })
  }
  // The bundle does not contain workerd, and looks for it from its own directory.
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"))
  return { directory, program: join(bin, "quorumbeat.js") }
}

export function removeWorkplace({ directory }: Workplace): void {
  leaveMemory(directory)
  rmSync(directory, { recursive: true, force: true })
}

/** However this process exits, its children are killed too, unless it gets kill -9 itself. */
export function endEverythingAtExit(): void {
  process.on("exit", endAll)
  for (const [signal, number] of [
    ["SIGINT", 2],
    ["SIGTERM", 15],
    ["SIGHUP", 1],
  ] as const) {
    process.on(signal, () => process.exit(128 + number))
  }
}
