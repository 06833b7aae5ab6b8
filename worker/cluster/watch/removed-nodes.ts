/** The events about removed nodes that run services (SPEC W33). Pure. */

import type { WallTime } from "../../../protocol/units.ts"
import { type Incident, isFiring, type PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"
import { nameOfNode } from "../../portable/alerts/places.ts"
import type { RemovedNode, WitnessConfiguration } from "../../portable/arbiter/configuration.ts"
import { strayServices } from "../../portable/arbiter/removed-nodes.ts"

const kind = "removed-node-active"
/** An open incident gets another event this often, which keeps it open and costs little quota. */
const repeatMs = 300_000

/** One event for each removed node that runs services, according to the summary in `payload`. */
export function removedNodeEvents(
  configuration: WitnessConfiguration,
  payload: string,
  incidents: readonly Incident[],
  now: WallTime,
): readonly PlacedEvent[] {
  const removed = configuration.removed_nodes ?? []
  return strayServices(removed, payload).flatMap(({ owner, services, peers }) => {
    const subject = nameOf(configuration, owner)
    if (incidents.some((incident) => isRecent(incident, subject, now))) return []
    const others = peers.map((peer) => nameOf(configuration, peer)).join(", ")
    const detail =
      `the old machine, which configuration version ${owner.version} removed, runs ${services.join(", ")}` +
      (others === "" ? "" : `. Other removed machines that are running: ${others}`)
    return newEvent(kind, `${owner.node}:${owner.version}:${now}`, { subject, at: now, detail })
  })
}

/** A current node may have the same name, and the page must not make anybody power that one off. */
function nameOf(configuration: WitnessConfiguration, { node, name = String(node) }: RemovedNode): string {
  const isTaken = configuration.nodes.some((each) => nameOfNode(configuration, each.node) === name)
  return isTaken ? `${name} (the old machine, not the current ${name})` : name
}

function isRecent(incident: Incident, subject: string, now: WallTime): boolean {
  if (incident.kind !== kind || incident.subject !== `node ${subject}` || !isFiring(incident)) return false
  return now - (incident.beginnings.at(-1) ?? incident.since) < repeatMs
}
