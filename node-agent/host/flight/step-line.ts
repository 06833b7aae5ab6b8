/** One step of the core as a line of JSON. Traces and flight records have the same lines. */
import type { Instant, NodeId } from "../../../protocol/units.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import type { NodeEvent } from "../../core/step/events.ts"
import { nanosecondsOf } from "../kernel/clock.ts"

/**
 * `{"t_ns","node","event","effects"}`. `bytes` is reduced to its length. `more` holds the extra fields that a
 * flight record needs to replay the step.
 */
export function stepLine(
  node: NodeId,
  event: NodeEvent,
  effects: readonly NodeEffect[],
  at: Instant,
  more: object = {},
): string {
  return line(node, at, { event: shortened(event), effects: effects.map(shortened), ...more })
}

export function line(node: NodeId, at: Instant, content: object): string {
  return JSON.stringify({ t_ns: String(nanosecondsOf(at)), node, ...content })
}

function shortened(each: NodeEvent | NodeEffect): object {
  return "bytes" in each ? { ...each, bytes: each.bytes.length } : each
}
