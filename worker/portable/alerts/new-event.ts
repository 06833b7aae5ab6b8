/** Creates an event that the witness or a node's pager has detected. Pure. */
import { catalogue, type EventKind } from "../../../protocol/events/catalogue.ts"
import type { PlacedEvent } from "./incident.ts"

/** `key` distinguishes events of the same kind. An event with the same kind and key is recorded only once. */
export function newEvent(
  kind: EventKind,
  key: string | number,
  event: Omit<PlacedEvent, "id" | "kind" | "severity">,
): PlacedEvent {
  return { id: `${kind}:${key}`, kind, severity: catalogue[kind].severity, ...event }
}
