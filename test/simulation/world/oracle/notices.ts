/** Changes at a node that operators must be notified of. Only replaced parts of the state are compared. */

import type { NodeState } from "../../../../node-agent/core/state.ts"
import type { NodeId } from "../../../../protocol/units.ts"

export interface Notices {
  readonly events: number
  readonly quarantine: string | undefined
  readonly activations: NodeState["activations"]
  readonly failed: number
  /** Only set on the coordinator, which reports for all members. */
  readonly members: readonly NodeId[] | undefined
  readonly tickets: NodeState["tickets"]
  /** Which tickets are held. */
  readonly held: string
}

/** Returns `before` itself if nothing relevant changed. */
export function noticesOf(node: NodeState, before: Notices | undefined): Notices {
  const { view, activations, tickets, nextEvent: events } = node
  const { quarantine } = node.witness
  const coordinates = view?.coordinator === node.self.id && node.membership.kind === "operational"
  const members = coordinates ? view.members : undefined
  const isSame =
    before?.activations === activations &&
    before.tickets === tickets &&
    before.members === members &&
    before.events === events &&
    before.quarantine === quarantine
  if (isSame) return before
  const failed = before?.activations === activations ? before.failed : failuresIn(activations)
  const held = before?.tickets === tickets ? before.held : heldOf(tickets)
  return { events, quarantine, activations, failed, members, tickets, held }
}

/** True if something changed that operators must be notified of, and no event came with it. */
export function isSilent(before: Notices, audible: Notices): boolean {
  if (audible === before || audible.events > before.events) return false
  const quarantined = audible.quarantine !== undefined && before.quarantine === undefined
  return quarantined || audible.failed > before.failed || isChanged(before, audible)
}

function isChanged(before: Notices, { members, held }: Notices): boolean {
  if (members === undefined || before.members === undefined) return false
  return held !== before.held || (members !== before.members && `${members}` !== `${before.members}`)
}

function failuresIn(activations: NodeState["activations"]): number {
  let failed = 0
  for (const activation of activations.values()) if (activation.failure !== undefined) failed += 1
  return failed
}

function heldOf(tickets: NodeState["tickets"]): string {
  let held = ""
  for (const { ticket, gainedAt } of tickets.values()) held += `${ticket} ${gainedAt !== undefined} `
  return held
}

export const describe = ({ quarantine, failed, members, held }: Notices): string =>
  JSON.stringify({ quarantine, failed, members, held })
