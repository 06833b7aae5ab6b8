/**
 * Detects members that cannot reach the witness, in clusters where every node posts individually (SPEC QD9).
 * Such a cluster keeps running, and would notice only when it needs the witness. Pure.
 */

import type { NodeId, WallTime } from "../../../protocol/units.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import type { PlacedEvent } from "../../alerts/incidents.ts"
import { newEvent } from "../../alerts/new-event.ts"
import { nameOfNode } from "../../alerts/places.ts"
import type { WitnessConfiguration } from "../../arbiter/configuration.ts"
import type { NodeWatch } from "./sites.ts"

/** `nodes` is what was known before this summary. */
export function memberEvents(
  nodes: Readonly<Record<string, NodeWatch>>,
  configuration: WitnessConfiguration,
  { node: poster, site, state, view }: Summary,
  now: WallTime,
): readonly PlacedEvent[] {
  if (state.posting !== "each") return []
  return (view?.members ?? []).flatMap((node) => {
    const heardAt = nodes[node]?.heardAt
    if (heardAt === undefined || now - heardAt < configuration.dead_man_ms) return []
    const about = { name: nameOfNode(configuration, node), site, heardAt, now }
    return [node === poster ? reachable(node, about) : unreachable(node, about)]
  })
}

interface About {
  readonly name: string
  readonly site: string
  readonly heardAt: WallTime
  readonly now: WallTime
}

function unreachable(node: NodeId, { name, site, heardAt, now }: About): PlacedEvent {
  return newEvent("witness-unreachable", `${node}:${heardAt}`, {
    subject: name,
    at: now,
    detail: `it is a cluster member but has not posted for ${Math.round((now - heardAt) / 1_000)} s`,
    site,
    node: name,
  })
}

function reachable(node: NodeId, { name, site, heardAt, now }: About): PlacedEvent {
  return newEvent("witness-reachable", `${node}:${heardAt}`, {
    subject: name,
    at: now,
    detail: "it is posting again",
    site,
    node: name,
  })
}
