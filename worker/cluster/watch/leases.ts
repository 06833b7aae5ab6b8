/** The events about leases: granted, released, moved to another site, or rolled back. Pure. */
import type { Epoch, WallTime } from "../../../protocol/units.ts"
import type { LeaseHolder } from "../../../protocol/witness/lease.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"
import { isRolledBack } from "../../portable/arbiter/admission.ts"
import type { Restore } from "../../portable/arbiter/restore.ts"
import { type ArbiterState, entryOf } from "../../portable/arbiter/state.ts"

/** One event for each lease that was granted to a new holder or released. */
export function leaseEvents(
  before: ArbiterState,
  after: ArbiterState,
  now: WallTime,
): readonly PlacedEvent[] {
  return Object.values(after.leases).flatMap((entry) => {
    const { epoch, grant } = entryOf(before, entry.name)
    if (entry.epoch === epoch && (entry.grant === undefined) === (grant === undefined)) return []
    const right = entry.name.startsWith("voice:") ? "voice" : "mandate"
    const isGranted = entry.grant !== undefined
    const kind = `${right}-${isGranted ? "granted" : "released"}` as const
    return [
      newEvent(kind, `${entry.name}:${entry.epoch}`, {
        subject: entry.name,
        at: now,
        detail: isGranted
          ? `epoch ${entry.epoch}: ${holderText(entry.grant?.holder)}`
          : `epoch ${entry.epoch}`,
      }),
      ...ticketMoved(entry.name, grant?.holder, entry.grant?.holder, { epoch: entry.epoch, now }),
    ]
  })
}

/**
 * Events for tags that a node has seen and that exceed the stored ones, which means that the witness was
 * restored from a backup or recreated (W6). The nodes protect themselves; these events notify operators.
 */
export function rollbackEvents(state: ArbiterState, summary: Summary, now: WallTime): readonly PlacedEvent[] {
  return summary.highest.flatMap((seen) => {
    if (!isRolledBack(state, seen)) return []
    const { name } = seen
    const stored = entryOf(state, name)
    return [
      newEvent("witness-rolled-back", `${name}:${seen.epoch}-${seen.seq}`, {
        subject: name,
        at: now,
        detail: `node ${summary.node} saw (${seen.epoch}, ${seen.seq}), but (${stored.epoch}, ${stored.seq}) is stored`,
      }),
    ]
  })
}

/** Reports a ticket that moved to another site without being released by the previous holder. */
function ticketMoved(
  name: string,
  from: LeaseHolder | undefined,
  to: LeaseHolder | undefined,
  { epoch, now }: { readonly epoch: Epoch; readonly now: WallTime },
): readonly PlacedEvent[] {
  if (from?.kind !== "site" || to?.kind !== "site" || from.site === to.site) return []
  const ticket = name.slice(name.indexOf(":") + 1)
  return [
    newEvent("mandate-moved", `${ticket}:${epoch}`, {
      subject: ticket,
      at: now,
      detail: `from site ${from.site} to site ${to.site}, epoch ${epoch}`,
      cause: `e${epoch}`,
      // The previous site, because an incident there can explain the move.
      site: from.site,
      movedTo: to.site,
    }),
  ]
}

function holderText(holder: LeaseHolder | undefined): string {
  if (holder === undefined) return "no holder"
  if (holder.kind === "site") return `site ${holder.site}`
  return `view ${holder.ring.sequence} of nodes ${holder.members.join(", ")}`
}

/** The first and the last post of a hold (SPEC W23). */
export function restoreEvents(
  witness: string,
  before: Restore | undefined,
  after: Restore | undefined,
  now: WallTime,
): readonly PlacedEvent[] {
  if (before?.hold === undefined) return []
  const event = (kind: "witness-restored" | "witness-confirmed", detail: string): PlacedEvent =>
    newEvent(kind, before.id, { subject: witness.slice(0, 8), at: now, detail })
  if (after?.hold === undefined) return [event("witness-confirmed", "it votes again")]
  return before.hold.at === undefined ? [event("witness-restored", "its data was restored or copied")] : []
}
