/**
 * The queued notifications and the state of their receivers. Pure data. The witness stores what changes, and
 * a node that pages directly stores only its open pages.
 */
import type { WallTime } from "../../../../protocol/units.ts"
import type { Group } from "../groups.ts"
import type { PlacedEvent } from "../incident.ts"
import type { Notification, RequestContext } from "../notification.ts"
import { freshLimit, type RateLimit } from "../rate-limit.ts"

/**
 * `dead`: all attempts failed. `dropped`: not sent, because a newer notification replaced it, its receiver
 * was removed, or the service does not support the action.
 */
export type DeliveryState = "pending" | "delivered" | "dead" | "dropped"

/** One attempt, as operators see it. */
export interface LoggedAttempt {
  readonly at: WallTime
  readonly ms: number
  /** HTTP status; `undefined` if the service did not answer. */
  readonly status: number | undefined
  readonly reason: string
}

/** One notification for one receiver, with its delivery so far. */
export interface QueuedNotification {
  readonly id: string
  readonly notification: Notification
  readonly state: DeliveryState
  readonly postedAt: WallTime
  readonly nextAt: WallTime
  readonly attempts: number
  readonly rendering: RequestContext["rendering"]
  /** Result of the latest attempt, or why the notification was not sent. */
  readonly reason: string
  /** The latest attempts. */
  readonly log: readonly LoggedAttempt[]
  /** The service's own id for the message, needed to update or close it. `null`: no longer valid. */
  readonly reference: string | null | undefined
}

export interface Outbox {
  /** By id, oldest first. */
  readonly pending: ReadonlyMap<string, QueuedNotification>
  /** By receiver: the attempt in flight. */
  readonly underWay: ReadonlyMap<string, { readonly id: string; readonly from: WallTime }>
  /** By receiver. */
  readonly limits: ReadonlyMap<string, RateLimit>
  /** By conversation. Repeated to services that would otherwise treat an open group as resolved. */
  readonly reminders: ReadonlyMap<string, Reminder>
}

export interface Reminder {
  readonly queued: QueuedNotification
  readonly at: WallTime
}

/** An outbox after a change. */
export interface Changed {
  readonly outbox: Outbox
  /** Notifications to be stored. */
  readonly changed: readonly QueuedNotification[]
  /** Events about receivers. The limits must be stored with them. */
  readonly events: readonly PlacedEvent[]
}

export const emptyOutbox: Outbox = {
  pending: new Map(),
  underWay: new Map(),
  limits: new Map(),
  reminders: new Map(),
}

/** All notifications of a conversation go to one receiver and are about one group. */
export function conversationOf({ receiver, dedupKey }: Notification): string {
  return `${receiver} ${dedupKey}`
}

/** The conversations about groups of which the receiver was notified. */
export function openConversations(groups: Iterable<Group>, cluster: string): ReadonlySet<string> {
  const open = new Set<string>()
  for (const { receiver, lead, toldAt } of groups) {
    if (toldAt !== undefined) open.add(`${receiver} ${cluster}:${lead}`)
  }
  return open
}

/** Applies changed notifications, and removes those that are finished. */
export function withChanges(outbox: Outbox, changed: readonly QueuedNotification[]): Changed {
  const pending = new Map(outbox.pending)
  for (const queued of changed) {
    if (queued.state === "pending") pending.set(queued.id, queued)
    else pending.delete(queued.id)
  }
  return { outbox: { ...outbox, pending }, changed, events: [] }
}

export function limitOf({ limits }: Outbox, receiver: string): RateLimit {
  return limits.get(receiver) ?? freshLimit
}

export function withLimit(outbox: Outbox, receiver: string, limit: RateLimit): Outbox {
  return { ...outbox, limits: new Map(outbox.limits).set(receiver, limit) }
}

/** Operators cannot use an underscore in a name. */
const formerMark = "_old_"

/** The name for a receiver's old settings (`former.ts`). */
export function formerName(name: string, now: WallTime): string {
  return `${name}${formerMark}${now.toString(36)}`
}

export function isFormer(name: string): boolean {
  return name.includes(formerMark)
}
