/** Text for the parts of a cluster that can fail, and for the outcome for a service. */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../protocol/units.ts"
import type { Part, ServiceOutcome } from "./what-if.ts"

/** Undefined if the cluster has no such part. */
export function readPart(config: ClusterConfig, word: string): Part | undefined {
  const [kind, name] = word.split(":")
  const site = config.sites.find((each) => each.name === name)?.name
  if (word === "witness") return config.witness === undefined ? undefined : { kind: "witness" }
  if (kind === "site" && site !== undefined) return { kind: "site", site }
  if (kind === "wan" && config.sites.length > 1 && (name === undefined || site !== undefined))
    return { kind: "wan", site }
  const node = config.nodes.find((each) => each.name === word)
  return node === undefined ? undefined : { kind: "node", node: node.id }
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
  }
}

function nodeName(config: ClusterConfig, id: NodeId): string {
  return config.nodes.find((node) => node.id === id)?.name ?? String(id)
}

/** Where the service runs afterwards, and its longest downtime. */
export function outcomeWords(
  config: ClusterConfig,
  { before, after, isBlocked, longest, stoppedAfter = 0 }: ServiceOutcome,
): readonly [active: string, without: string] {
  const names = (nodes: readonly NodeId[]) => nodes.map((id) => nodeName(config, id)).join(", ")
  const [from, to] = [names(before), names(after)]
  if (from === "") return [to === "" ? "never" : `none -> ${to}`, ""]
  if (to === "") {
    const how = isBlocked ? "BLOCKED: fence confirm" : "STOPS"
    return [`${from} -> ${how}`, `permanently, ${duration(stoppedAfter)} after the failure`]
  }
  return [from === to ? `${from} stays` : `${from} -> ${to}`, duration(longest)]
}

function duration(milliseconds: number): string {
  return milliseconds < 1000 ? `${Math.ceil(milliseconds)} ms` : `${(milliseconds / 1000).toFixed(1)} s`
}
