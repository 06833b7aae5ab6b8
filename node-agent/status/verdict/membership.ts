/** Tells one loss of a node from a later one. */
import type { NodeStatus } from "../report/status.ts"

/**
 * The ring and the grants of tickets for which a confirmation that a node is off would count (SPEC S5).
 * A node of another site comes and goes without a new ring here. Undefined while a ring is being formed.
 */
export function membershipOf({ ring, rights }: NodeStatus): string | undefined {
  const grants = rights.mandates.filter(({ held }) => held).map(({ ticket, epoch }) => `${ticket}@${epoch}`)
  return ring && [ring.id, ...grants].join(" ")
}
