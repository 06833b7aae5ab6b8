/** The colours of the states of nodes, sites, links, services and the witness, and of outcomes. */
import { paint, type Tone } from "../colour.ts"

const statesByTone: readonly (readonly [Tone, readonly string[]])[] = [
  ["good", ["healthy", "survived", "running", "ok"]],
  ["warning", ["degraded", "unknown", "suspect", "starting", "stopping"]],
  ["bad", ["service-down", "no-rights", "hangs", "not-survived"]],
  ["bad", ["failed", "blocked", "down", "silent", "unreachable", "quarantined"]],
]

/** The words for a state, in its colour. */
export function paintState(state: string, words = state): string {
  return paint(statesByTone.find(([, states]) => states.includes(state))?.[0], words)
}
