/** Creates the files of a node of a new cluster. Existing files are left unchanged. */
import { existsSync, mkdirSync } from "node:fs"
import { dirname, join } from "node:path"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { createNodeKey, createRingKey, readNodeKey } from "../../host/files/key.ts"
import { readRingKeys } from "../../host/files/ring-keys.ts"
import { freshState, replaceState, stateFileName } from "../../host/files/state.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { print, succeeded, valid } from "../../host/output.ts"
import { noteChange, noteFields } from "../command-line/outcome.ts"
import { noteConfiguration } from "../config/apply.ts"

/** For `--json`. */
export function noteNode(config: ClusterConfig, { name, publicKey }: NodeConfig): void {
  noteConfiguration(config)
  noteFields({ node: name, public_key: publicKey })
}

export function prepareNodeKey(path: string): string {
  if (existsSync(path)) {
    const key = valid(readNodeKey(path))
    noteChange(false)
    noteFields({ public_key: key.publicKey })
    print(`${path}: this node's public key is ${key.publicKey}`)
    return key.publicKey
  }
  mkdirSync(dirname(path), { recursive: true })
  const made = succeeded(createNodeKey(path))
  noteChange()
  noteFields({ public_key: made })
  print(`${path}: created; this node's public key is ${made}`)
  return made
}

/** `isSent`: joining nodes receive the key over the join connection. */
export function prepareRingKey(path: string, isWanted: boolean, isSent = false): boolean {
  if (existsSync(path)) {
    valid(readRingKeys([path]))
    return true
  }
  if (!isWanted) {
    print(`${path}: missing; copy it from another node, or generate it on the first node with --new-ring-key`)
    return false
  }
  mkdirSync(dirname(path), { recursive: true })
  succeeded(createRingKey(path, 1))
  noteChange()
  print(`${path}: created${isSent ? "" : "; copy it to all other nodes over a secure channel"}`)
  return true
}

/** Marks the state as belonging to a node that has never voted, so that it may vote immediately. */
export async function prepareState(
  directory: string,
  config: ClusterConfig,
  self: NodeConfig,
  isRunning = false,
): Promise<void> {
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const path = join(directory, stateFileName)
  if (existsSync(path)) {
    print(`${path}: already exists, left unchanged`)
    return
  }
  // A running cluster has ordered the file, so the node must not treat it as an edit (SPEC LC6.3).
  const origin = isRunning ? { configurationForgot: true } : {}
  await replaceState(directory, { ...freshState(config, self, wallNow()), ...origin })
  noteChange()
  print(`${path}: written for a new node`)
}
