/** Starts the agent of a machine that has just become a node. */
import { spawnSync } from "node:child_process"
import { hostname } from "node:os"
import { resolve } from "node:path"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { print, warn } from "../command.ts"
import { nodeOfHost } from "../config/this-node.ts"
import { hasTerminal } from "../operator/action.ts"
import { defaultPaths } from "../paths.ts"
import { hasSystemd } from "../qnetd/services.ts"

const unitPaths = {
  config: defaultPaths.config,
  key: defaultPaths.nodeKey,
  "ring-key": defaultPaths.ringKey,
  "state-dir": defaultPaths.state,
} as const

type Paths = Readonly<Record<keyof typeof unitPaths, string>>

/**
 * Returns whether the agent runs. It is started only if the next boot would start it in the same way, and not
 * for scripts, which may have more to set up first.
 */
export function startAgent(config: ClusterConfig, name: string, paths: Paths): boolean {
  const needsNoOptions =
    nodeOfHost(config, hostname())?.name === name &&
    Object.entries(unitPaths).every(([option, path]) => resolve(paths[option as keyof Paths]) === path)
  if (!needsNoOptions || !hasTerminal() || !hasSystemd() || !systemctl("is-enabled")) return false
  const isStarted = systemctl("start")
  if (isStarted) print(`${name} is a node of cluster ${config.name}, and its agent is running`)
  else warn("the agent did not start; see journalctl -u quorumbeat")
  return isStarted
}

function systemctl(action: string): boolean {
  return spawnSync("systemctl", [action, "quorumbeat.service"], { stdio: "ignore" }).status === 0
}
