/** The events about nodes that run twice (SPEC CP4). Pure. */

import type { EventKind } from "../../../protocol/events/catalogue.ts"
import type { NodeId, WallTime } from "../../../protocol/units.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"
import { nameOfNode } from "../../portable/alerts/places.ts"
import { siteOf, type WitnessConfiguration } from "../../portable/arbiter/configuration.ts"
import { type CopyWatch, copiedNodes } from "../../portable/arbiter/copies.ts"

export function copyEvents(
  before: CopyWatch,
  after: CopyWatch,
  configuration: WitnessConfiguration,
  now: WallTime,
): readonly PlacedEvent[] {
  const previous = copiedNodes(before)
  const current = copiedNodes(after)
  const about = (kind: EventKind, node: NodeId, detail: string): PlacedEvent => {
    const name = nameOfNode(configuration, node)
    const site = siteOf(configuration, node) ?? ""
    return newEvent(kind, `${node}:${now}`, { subject: name, at: now, detail, site, node: name })
  }
  const found = current.filter((node) => !previous.includes(node))
  const gone = previous.filter((node) => !current.includes(node))
  const twice = "two agents are using its key: a clone, or a machine restored from a backup"
  return [
    ...found.map((node) => about("node-copied", node, twice)),
    ...gone.map((node) => about("node-copy-gone", node, "only one agent is using its key")),
  ]
}
