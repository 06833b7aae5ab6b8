/**
 * The work that the quorum layer does after each event. None of it needs a timer of its own.
 *
 * This layer decides whether a membership may act for its site. Start with `rights.ts`, which says when it
 * has quorum, and `quorum-lease.ts`, which gets the witness's vote. `memo.ts` carries decisions between
 * memberships that share no node, and `pin.ts` detects a witness that has lost its state. `core/witness.ts`
 * builds the posts to the witness and dispatches its replies.
 *
 * The tasks below are housekeeping. If one runs late, this node withholds its vote for longer, an alert is
 * delayed, or a peer's upgrade is noticed later. None of them ends a lease, so none can let a service run for
 * too long.
 */

import { type Due, noWakeUp } from "../step/due.ts"
import { relayEvents } from "./event-relay.ts"
import { trackSealing } from "./sealing.ts"
import type { QuorumStep } from "./state.ts"
import { endAmnesia } from "./view.ts"

export const quorumDue = {
  /**
   * Ends *amnesia*: the time in which a node that lost its stored state may not vote for a ticket, because a
   * vote that it has forgotten may still be in use. Work that waits for this has its own timer (`recovery/`).
   */
  amnesia: { run: endAmnesia, next: noWakeUp },
  /** Events of this node reach the witness through the coordinator. */
  events: { run: relayEvents, next: noWakeUp },
  /** Notes upgraded peers and new ring keys, which decide how state at the witness is encrypted. */
  sealing: { run: trackSealing, next: noWakeUp },
} satisfies Record<string, Due<QuorumStep>>
