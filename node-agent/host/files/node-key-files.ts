/**
 * The files of a node's key while `quorumbeat key rotate-node` replaces it (SPEC LC15). The agent uses the
 * key that matches the configuration, so it can start no matter where the command was interrupted.
 */
import { existsSync } from "node:fs"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { readNodeKey } from "./key.ts"

/** The key file itself, and the copies of the old and the new key. */
export function nodeKeyFiles(file: string): readonly [file: string, previous: string, next: string] {
  return [file, `${file}.previous`, `${file}.next`]
}

/** Returns the first of these files that contains the key, if any. */
export function fileWithKey(file: string, publicKey: string | undefined): string | undefined {
  return nodeKeyFiles(file).find((each) => {
    const key = readNodeKey(each)
    return key.kind === "ok" && key.value.publicKey === publicKey
  })
}

/** Why the agent of `self` cannot start with this key file. */
export function nodeKeyProblem(file: string, config: ClusterConfig, self: NodeConfig): string | undefined {
  const key = readNodeKey(file)
  if (key.kind === "error") return key.error
  if (fileWithKey(file, self.publicKey) !== undefined) return undefined
  return (
    `${file}: not the key of node ${self.name}; its public key is ${key.value.publicKey}, ` +
    `but cluster ${config.name} has ${self.publicKey}`
  )
}

/** Whether the key file has a new key that the cluster has not accepted. */
export function isKeyChangeOpen(file: string, publicKey: string | undefined): boolean {
  const [, previous] = nodeKeyFiles(file)
  return existsSync(previous) && fileWithKey(file, publicKey) === previous
}

/** The result returns `file` while that has another key than the configured one. A match is remembered. */
export function watchKeyFile(file: string, configured: () => string | undefined): () => string | undefined {
  let found: string | undefined
  return () => {
    const publicKey = configured()
    if (publicKey === undefined || publicKey === found) return undefined
    if (fileWithKey(file, publicKey) === undefined) return readNodeKey(file).kind === "ok" ? file : undefined
    found = publicKey
    return undefined
  }
}
