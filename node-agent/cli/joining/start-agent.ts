/** Starts the agent of a machine that has just become a node. */
import { spawnSync } from "node:child_process"
import { resolve } from "node:path"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { print, warn } from "../../host/output.ts"
import { awaitQuorum } from "../config/ordering.ts"
import { hasTerminal } from "../operator/action.ts"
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
export async function startAgent(config: ClusterConfig, name: string, paths: Paths): Promise<boolean> {
  const needsNoOptions = Object.entries(unitPaths).every(
    ([option, path]) => resolve(paths[option as keyof Paths]) === path,
  )
  if (!needsNoOptions || !hasTerminal() || !hasSystemd() || !systemctl("is-enabled")) return false
  if (!systemctl("start")) {
    warn("the agent did not start; see journalctl -u quorumbeat")
    return false
  }
  print(`${name} is a node of cluster ${config.name}, and its agent is running`)
  // The node has joined, whatever its agent answers.
  const missing = await awaitPeers().catch(() => [])
  if (missing.length > 0) print(`it does not hear ${missing.join(", ")} yet; see quorumbeat status`)
  return true
}

/** In ms. The first two nodes start their agents at about the same time. */
const peerTimeout = 15_000

/** Waits so that the next command finds the site complete. Returns the nodes that are still missing. */
async function awaitPeers(): Promise<readonly string[]> {
  const deadline = performance.now() + peerTimeout
  for (;;) {
    const { node, peers } = await awaitQuorum(defaultPaths.runtime, deadline - performance.now())
    const missing = peers.filter(({ site, state }) => site === node.site && state !== "alive")
    if (missing.length === 0 || performance.now() > deadline) return missing.map(({ name }) => name)
  }
}

function systemctl(action: string): boolean {
  return spawnSync("systemctl", [action, "quorumbeat.service"], { stdio: "ignore" }).status === 0
}
