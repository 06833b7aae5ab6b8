/** Reads the cluster configuration for a command, and finds this node in it. */

import { constants } from "node:fs"
import { hostname } from "node:os"
import { hazardRefusals } from "../../../protocol/configuration/checks/hazards.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { fileWithKey } from "../../host/files/node-key-files.ts"
import { type Advise, loadConfigFile, plainOfText } from "../../host/files/toml-file.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { usageFailure } from "../../host/output.ts"
import { kinds } from "../../resources/kinds.ts"
import { isDenied, needsRoot } from "../command-line/system-errors.ts"

/** A file that has no nodes is probably meant as a part. */
export const partialAdvice: Advise = (errors, text) =>
  errors.some(({ key }) => key === "node") && !("node" in Object(plainOfText(text)))
    ? ["to merge a partial file into the active configuration: quorumbeat config apply FILE --ensure"]
    : []

export function readConfiguration(path: string, advise?: Advise): ClusterConfig {
  const config = loadConfigFile(path, advise)
  if (config.kind === "ok") return config.value
  const advice = isDenied(path, constants.R_OK) ? `; ${needsRoot}` : ""
  throw usageFailure(`${config.error.join("\n")}${advice}`)
}

/** A new cluster is refused for hazards that are only warnings in an existing one (SPEC C20). */
export function refuseHazards(config: ClusterConfig): void {
  const refusals = hazardRefusals(undefined, config, kinds)
  if (refusals.length > 0) throw usageFailure(refusals.join("\n"))
}

/** Host names may be fully qualified and are case-insensitive. */
export function nodeOfHost(config: ClusterConfig, host: string): NodeConfig | undefined {
  const [short = ""] = host.split(".")
  const exact = nodeNamed(config, short) ?? nodeNamed(config, host)
  if (exact !== undefined) return exact
  const isHost = (name: string): boolean => {
    const a = name.toLowerCase()
    const b = host.toLowerCase()
    const isShort = !a.includes(".") || !b.includes(".")
    return a === b || (isShort && a.split(".")[0] === b.split(".")[0])
  }
  const [only, ...others] = config.nodes.filter((node) => isHost(node.name))
  return others.length === 0 ? only : undefined
}

function nodeNamed(config: ClusterConfig, name: string): NodeConfig | undefined {
  return config.nodes.find((node) => node.name === name)
}

/** Finds this node by `--node`, or else by its key. The host name comes last, because it may change. */
export function findSelf(
  config: ClusterConfig,
  name: string | undefined,
  keyFile: string = defaultPaths.nodeKey,
): NodeConfig {
  return findByName(config, name ?? nodeWithKey(config, keyFile)?.name)
}

/** A machine that is being set up may have another node's key from a template, but not its address. */
export function findSelfInSetup(
  config: ClusterConfig,
  { node, key }: { readonly node: string | undefined; readonly key: string },
): NodeConfig {
  const owner = nodeWithKey(config, key)
  return findByName(
    config,
    node ?? (owner?.links.some(({ host }) => hasAddress(host)) ? owner.name : undefined),
  )
}

function nodeWithKey({ nodes }: ClusterConfig, keyFile: string): NodeConfig | undefined {
  const [only, other] = nodes.filter(({ publicKey }) => fileWithKey(keyFile, publicKey) !== undefined)
  return other === undefined ? only : undefined
}

function findByName(config: ClusterConfig, name: string | undefined): NodeConfig {
  const node = name === undefined ? nodeOfHost(config, hostname()) : nodeNamed(config, name)
  if (node !== undefined) return node
  const wanted = name ?? hostname()
  const names = config.nodes.map((each) => each.name).join(", ")
  const hint = name === undefined ? `, the name of this host; choose a node with --node` : ""
  throw usageFailure(`cluster ${config.name} has no node ${wanted}${hint}: its nodes are ${names}`)
}
