/**
 * Decides which waiting notifications a new one for the same receiver and group replaces. Pure.
 *
 * - A waiting update, repeat or acknowledgement is replaced, because the new notification contains its
 *   information.
 * - A waiting resolution is never replaced. A pager would add the next trigger to an acknowledged alert.
 * - If all incidents end before the first notification was tried, neither it nor the end is sent, so that
 *   nobody is woken for nothing. If it was tried, the receiver may have received it, so the end is sent.
 */
import type { Notification } from "./notification.ts"

export interface Waiting {
  readonly id: string
  readonly notification: Notification
  /** Whether there was an attempt to send it, or there is one now. */
  readonly tried: boolean
}

export interface Supersession {
  /** Ids of the waiting notifications that are not sent. */
  readonly dropped: readonly string[]
  /** Whether the new notification is sent. */
  readonly sent: boolean
}

export function supersede(next: Notification, waiting: readonly Waiting[]): Supersession {
  const untried = waiting.filter(({ tried, notification }) => !tried && notification.action !== "resolve")
  const opening = untried.find(({ notification }) => isFirst(notification))
  if (next.action === "resolve") {
    return { dropped: untried.map(({ id }) => id), sent: opening === undefined }
  }
  const replaceable = untried.filter(({ notification }) => !isFirst(notification))
  return { dropped: replaceable.map(({ id }) => id), sent: true }
}

export function isFirst({ action, repeat }: Notification): boolean {
  return action === "trigger" && repeat === 0
}
