/** The trace of a world, one line for each step. The same seed gives the same bytes. */
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { Cause } from "../../../node-agent/simulation/simulator.ts"

export function traceLine(now: number, node: number, event: Cause, effects: readonly NodeEffect[]): string {
  const reported = effects.map((effect) => `\n             ${textOf(effect)}`)
  return `${now.toFixed(3).padStart(12)} n${node} ${textOf(event)}${reported.join("")}`
}

/** The kind, then the fields as JSON. Byte strings appear as their length and a checksum. */
function textOf(record: NodeEffect | Cause): string {
  const { kind, ...fields } = record
  return `${kind} ${JSON.stringify(fields, (_, value: unknown) => (value instanceof Uint8Array ? bytesText(value) : value))}`
}

function bytesText(bytes: Uint8Array): string {
  let sum = 0x811c9dc5
  for (const byte of bytes) sum = Math.imul(sum ^ byte, 0x01000193)
  return `${bytes.length} bytes ${(sum >>> 0).toString(16).padStart(8, "0")}`
}
