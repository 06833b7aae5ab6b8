/**
 * When a mail reaches only some of its recipients, each of the others gets a *copy*: a notification with its
 * own attempts, for which only later copies to that recipient wait (SPEC A3). Pure.
 */
import type { WallTime } from "../../../../protocol/units.ts"
import { dispose } from "../delivery.ts"
import type { MissedRecipient, Notification } from "../notification.ts"
import { conversationOf, type Outbox, type QueuedNotification } from "./state.ts"

export function isCopy({ notification }: QueuedNotification): boolean {
  return notification.copy !== undefined
}

/** The attempt that delivered `original` counts as the first one of each copy. */
export function copiesOf(
  original: QueuedNotification,
  missed: readonly MissedRecipient[],
  { now, chance }: { readonly now: WallTime; readonly chance: number },
): readonly QueuedNotification[] {
  const { rendering } = original
  const made = { lane: "copy", attempts: 1, firstAt: now, rendering, now, chance } as const
  return missed.map(({ id, copy, reason, isFinal }) => {
    const next = isFinal ? undefined : dispose({ kind: "transient", reason }, made)
    return {
      id,
      notification: { ...original.notification, id, copy },
      ...(next?.kind === "again" ? { state: "pending", nextAt: next.at } : { state: "dead", nextAt: now }),
      postedAt: now,
      attempts: 1,
      rendering,
      reason,
      log: original.log.slice(-1).map((logged) => ({ ...logged, reason })),
      reference: undefined,
    }
  })
}

/** The recipients who still wait for a copy of a mail about the same group. */
export function recipientsBehind({ pending }: Outbox, next: Notification): readonly string[] {
  return [...pending.values()].flatMap(({ notification }) => {
    const { copy } = notification
    return copy !== undefined && conversationOf(notification) === conversationOf(next) ? [copy.to] : []
  })
}
