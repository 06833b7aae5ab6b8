/**
 * When a whole site loses the witness, each member has an incident about that, and one page is enough
 * (SPEC A25). Pure. The other members only wait longer, because the first may have no working receiver.
 * They then find its page, and send theirs only to receivers that lack it (SPEC A31).
 */
import { millis } from "../../protocol/units.ts"
import type { AlertRules } from "../../worker/portable/alerts/rules/rules.ts"
import type { NodeStatus } from "../status/report/status.ts"

const secondPageAfterMs = millis(40_000)

/** The ring's representative pages first. The coordinator would not do: a failed uplink changes it. */
export function leavesWitnessToPeer({ node, ring, witness }: NodeStatus): boolean {
  const isLost = witness.state === "unreachable" || witness.state === "unknown"
  return isLost && (ring?.representative ?? node.name) !== node.name
}

/** A `for` in the operator's rules prevails. */
export function withLaterWitnessPage(rules: AlertRules): AlertRules {
  const given = rules.kind["witness-unreachable"]
  const later = { ...given, for: given?.for ?? secondPageAfterMs }
  return { ...rules, kind: { ...rules.kind, "witness-unreachable": later } }
}
