/** Runs `quorumbeat doctor` for the operator of another node. */
import { execFile } from "node:child_process"
import type { NodeConfig } from "../../../protocol/configuration/cluster.ts"
import type { ControlSetup } from "../messages.ts"
import { ownProgram } from "../start.ts"

/** In ms. The asking node waits for 15 s. */
const timeLimit = 14_000

/**
 * Returns the command's JSON output, which is empty if it failed. It runs in its own process, because the
 * checks take several seconds.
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
