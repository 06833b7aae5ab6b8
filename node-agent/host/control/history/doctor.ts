/** Runs `quorumbeat doctor` for the operator of another node. */
import { execFile } from "node:child_process"
import type { NodeConfig } from "../../../../protocol/configuration/cluster.ts"
import type { ControlSetup } from "../messages.ts"
import { ownProgram } from "../start.ts"

/** In ms. The asking node waits for 15 s. */
const timeLimit = 14_000

/**
 * Returns what the command prints as JSON; nothing if it failed. It gets a process of its own, because the
 * checks take some seconds.
 */
export function runDoctor(
  {
    configFile,
    runtimeDirectory,
    stateDirectory,
  }: Pick<ControlSetup, "configFile" | "runtimeDirectory" | "stateDirectory">,
  { name }: Pick<NodeConfig, "name">,
  only: readonly string[],
): Promise<string> {
  const [program = process.execPath, ...first] = ownProgram()
  const places = ["--config", configFile, "--state-dir", stateDirectory, "--runtime-dir", runtimeDirectory]
  const words = ["doctor", "--json", "--node", name, ...places, ...only.flatMap((id) => ["--only", id])]
  return new Promise((resolve) => {
    execFile(program, [...first, ...words], { timeout: timeLimit }, (_cause, output) => resolve(output))
  })
}
