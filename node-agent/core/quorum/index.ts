/** Scheduled work of the quorum layer. `core/witness.ts` decides what is posted to the witness. */

import { type Due, noWakeUp } from "../step/due.ts"
import { relayEvents } from "./event-relay.ts"
import { trackSealing } from "./sealing.ts"
import type { QuorumStep } from "./state.ts"
import { endAmnesia } from "./view.ts"

export const quorumDue = {
  /** Work that waits for the end of amnesia has its own timer (`recovery/`). */
  amnesia: { run: endAmnesia, next: noWakeUp },
  /** Events of this node reach the witness through the coordinator. */
  events: { run: relayEvents, next: noWakeUp },
  /** Depends only on sessions, keys and the membership, which events change. */
  sealing: { run: trackSealing, next: noWakeUp },
} satisfies Record<string, Due<QuorumStep>>
