/** Text for the parts of a cluster that can fail, and for the outcome for a service. */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { NodeId, SiteId } from "../../protocol/units.ts"
import type { Part, ServiceOutcome } from "./what-if.ts"

/** Undefined if the cluster has no such part. */
export function readPart(config: ClusterConfig, word: string): Part | undefined {
  const [kind, ...names] = word.split(":")
  const [site, otherSite] = names.map((name) => config.sites.find((each) => each.name === name)?.name)
  const idOf = (name: string) => config.nodes.find((each) => each.name === name)?.id
  const [node, otherNode] = names.map(idOf)
  const hasSites = config.sites.length > 1
  if (names.length === 2) {
    if (names[0] === names[1]) return undefined
    if (kind === "wan" && site !== undefined && otherSite !== undefined)
      return { kind: "path", ends: [site, otherSite] }
    const arePeers = kind === "links" && node !== undefined && otherNode !== undefined
    return arePeers ? { kind: "path", ends: [node, otherNode] } : undefined
  }
  if (names.length > 2) return undefined
  if (kind === "witness") {
    if (config.witness === undefined) return undefined
    if (names.length === 0) return { kind: "witness" }
    const from = hasSites ? (site ?? node) : (node ?? site)
    return from === undefined ? undefined : { kind: "uplink", from }
  }
  if (kind === "site" && site !== undefined) return { kind: "site", site }
  if (kind === "wan" && hasSites && (names.length === 0 || site !== undefined)) return { kind: "wan", site }
  // The prefix is for a node that is called `wan` or `witness`.
  const named = kind === "node" && names.length === 1 ? node : idOf(word)
  return named === undefined ? undefined : { kind: "node", node: named }
}

export function partName(config: ClusterConfig, part: Part): string {
  switch (part.kind) {
    case "node":
      return nodeName(config, part.node)
    case "site":
      return `site:${part.site}`
    case "wan":
      return part.site === undefined ? "wan" : `wan:${part.site}`
    case "witness":
      return "witness"
    case "path": {
      const kind = typeof part.ends[0] === "string" ? "wan" : "links"
      return [kind, ...part.ends.map((end) => endName(config, end))].join(":")
    }
    case "uplink":
      return `witness:${endName(config, part.from)}`
  }
}

function endName(config: ClusterConfig, end: SiteId | NodeId): string {
  return typeof end === "string" ? end : nodeName(config, end)
}

export function nodeName(config: ClusterConfig, id: NodeId): string {
  return config.nodes.find((node) => node.id === id)?.name ?? String(id)
}

/** Where the service runs afterwards, and its longest downtime. */
export function outcomeWords(
  config: ClusterConfig,
  { before, after, isBlocked, longest, stoppedAfter = 0 }: ServiceOutcome,
): readonly [active: string, without: string] {
  const names = (nodes: readonly NodeId[]) => nodes.map((id) => nodeName(config, id)).join(", ")
  const from = names(before)
  const to = names(after)
  if (from === "") return [to === "" ? "never" : `none -> ${to}`, ""]
  if (to === "") {
    const how = isBlocked ? "BLOCKED: fence confirm" : "STOPS"
    return [`${from} -> ${how}`, `permanently, ${duration(stoppedAfter)} after the failure`]
  }
  return [from === to ? `${from} stays` : `${from} -> ${to}`, duration(longest)]
}

export function duration(milliseconds: number): string {
  return milliseconds < 1000 ? `${Math.ceil(milliseconds)} ms` : `${(milliseconds / 1000).toFixed(1)} s`
}
