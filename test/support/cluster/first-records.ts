/** Does the work of `quorumbeat init` for the nodes of a new cluster, without a process for each of them. */
import { mkdirSync } from "node:fs"
import { freshState, replaceState } from "../../../node-agent/host/files/state.ts"
import { loadConfigFile } from "../../../node-agent/host/files/toml-file.ts"
import type { Result } from "../../../protocol/result.ts"
import { wallTime } from "../../../protocol/units.ts"

interface NewNode {
  readonly name: string
  readonly stateDirectory: string
}

/** Each node may vote immediately. The state directories must not exist yet. */
export async function writeFirstRecords(configFile: string, nodes: readonly NewNode[]): Promise<void> {
  const config = made(loadConfigFile(configFile))
  for (const { name, stateDirectory } of nodes) {
    const self = config.nodes.find((node) => node.name === name)
    if (self === undefined) throw new Error(`no node ${name}`)
    mkdirSync(stateDirectory, { recursive: true, mode: 0o700 })
    await replaceState(stateDirectory, freshState(config, self, wallTime(0)))
  }
}

/** Throws on failure. */
export function made<T>(result: Result<T, string | readonly string[]>): T {
  if (result.kind === "error") throw new Error(String(result.error))
  return result.value
}
