/** The events about nodes that run twice (SPEC CP4). Pure. */
import type { NodeId, WallTime } from "../../../protocol/units.ts"
import type { PlacedEvent } from "../../alerts/incidents.ts"
import { nameOfNode } from "../../alerts/places.ts"
import { siteOf, type WitnessConfiguration } from "../../arbiter/configuration.ts"
import { type CopyWatch, copiedNodes } from "../../arbiter/copies.ts"

export function copyEvents(
  before: CopyWatch,
  after: CopyWatch,
  configuration: WitnessConfiguration,
  now: WallTime,
): readonly PlacedEvent[] {
  const [former, present] = [copiedNodes(before), copiedNodes(after)]
  const about = (kind: string, node: NodeId) => {
    const name = nameOfNode(configuration, node)
    const site = siteOf(configuration, node) ?? ""
    return { id: `${kind}:${node}:${now}`, kind, subject: name, at: now, site, node: name }
  }
  const found = present.filter((node) => !former.includes(node))
  const gone = former.filter((node) => !present.includes(node))
  return [
    ...found.map((node): PlacedEvent => {
      const detail = "two agents post with its key: a clone, or a machine restored from a backup"
      return { ...about("node-copied", node), severity: "critical", detail }
    }),
    ...gone.map((node): PlacedEvent => {
      return { ...about("node-copy-gone", node), severity: "info", detail: "one agent posts with its key" }
    }),
  ]
}
