/** The events about removed nodes that run services (SPEC W33). Pure. */

import type { WallTime } from "../../../protocol/units.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"
import type { RemovedNode } from "../../portable/arbiter/configuration.ts"
import { strayServices } from "../../portable/arbiter/removed-nodes.ts"

/** Reports within this time are one event. */
const repeatMs = 240_000

/** One event for each removed node that runs services, according to the summary in `payload`. */
export function removedNodeEvents(
  removed: readonly RemovedNode[],
  payload: string,
  now: WallTime,
): readonly PlacedEvent[] {
  const byOwner = Map.groupBy(strayServices(removed, payload), ({ owner }) => owner)
  return [...byOwner].map(([{ node, name = String(node), version }, strays]) => {
    const services = strays.map(({ service }) => service).join(", ")
    return newEvent("removed-node-active", `${node}:${version}:${Math.floor(now / repeatMs)}`, {
      subject: name,
      at: now,
      detail: `it runs ${services} under an outdated configuration, and version ${version} has removed it`,
    })
  })
}
