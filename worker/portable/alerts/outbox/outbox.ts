/**
 * Decides which notification is sent next, and what to do with the response. Pure.
 *
 *   pending -- delivered --------------------------------------------------> delivered
 *   pending -- all attempts failed, or the address is gone ----------------> dead
 *   pending -- a newer one replaces it, or its receiver was removed -------> dropped
 *   dead, delivered -- an operator sends it again -------------------------> pending
 *
 * Each receiver gets one notification at a time, and notifications about one group in order. A hanging
 * receiver therefore does not delay the others (SPEC A8).
 */
import { assert } from "../../../../protocol/assert.ts"
import { earliest, type WallTime, wallTime } from "../../../../protocol/units.ts"
import { dispose } from "../delivery.ts"
import type { PlacedEvent } from "../incident.ts"
import { newEvent } from "../new-event.ts"
import type { Notification, Outcome } from "../notification.ts"
import { mayAttempt, noteAttempt } from "../rate-limit.ts"
import type { Traits } from "../receivers/kind.ts"
import { supersede } from "../supersession.ts"
import { copiesOf, isCopy, recipientsBehind } from "./copies.ts"
import { nextReport, reportDelivery, reportFailures } from "./failures.ts"
import {
  type Changed,
  conversationOf,
  limitOf,
  type Outbox,
  type QueuedNotification,
  type Reminder,
  withChanges,
  withLimit,
} from "./state.ts"

/** The other inputs that determine the next attempt. */
export interface SendContext {
  /** By name. Notifications for other receivers are dropped. */
  readonly receivers: ReadonlyMap<string, Traits>
  /** From `openConversations`. There are no reminders about other groups. */
  readonly open: ReadonlySet<string>
  /** Limits on concurrent attempts: in total, and to receivers whose latest attempt failed. */
  readonly connections: number
  readonly connectionsForFailing: number
  readonly now: WallTime
}

export interface Attempt {
  readonly queued: QueuedNotification
  /** The service has the notification already, but must get it again. */
  readonly isReminder: boolean
  /** For `RequestContext.behind`. */
  readonly behind: readonly string[]
}

/** The result of an attempt. */
export interface AttemptResult {
  readonly outcome: Outcome
  readonly status: number | undefined
  readonly startedAt: WallTime
  readonly now: WallTime
  /** In [0, 1). */
  readonly chance: number
}

/** Only the latest attempts are kept, because a pager may get about 300 a day. */
const attemptsLogged = 20

/** Adds a notification. It replaces queued ones that it makes redundant (`supersession.ts`). */
export function post(outbox: Outbox, notification: Notification, now: WallTime): Changed {
  const conversation = conversationOf(notification)
  const waiting = [...outbox.pending.values()]
    .filter((queued) => !isCopy(queued) && conversationOf(queued.notification) === conversation)
    .map((queued) => ({ ...queued, tried: queued.attempts > 0 || isUnderWay(outbox, queued) }))
  const { dropped, sent } = supersede(notification, waiting)
  const queued: QueuedNotification = {
    id: notification.id,
    notification,
    state: sent ? "pending" : "dropped",
    postedAt: now,
    nextAt: now,
    attempts: 0,
    rendering: "full",
    reason: sent ? "" : "it ended before the first notification was sent",
    log: [],
    reference: undefined,
  }
  const replaced = dropped.map((id) => dropping(outbox, id, `superseded by ${notification.action}`))
  return withChanges(outbox, [...replaced, queued])
}

/** Resends a notification that was delivered or abandoned. */
export function replay(outbox: Outbox, previous: QueuedNotification, now: WallTime): Changed {
  assert(previous.state !== "pending", "a notification that waits is not replayed")
  const again = { state: "pending", postedAt: now, nextAt: now, attempts: 0, rendering: "full" } as const
  const { receiver } = previous.notification
  const trying = withLimit(outbox, receiver, { ...limitOf(outbox, receiver), gone: false })
  return withChanges(trying, [{ ...previous, ...again, reason: "replayed" }])
}

/**
 * The attempts to make now, at most `most`. Receivers whose latest attempt succeeded come first. Also reports
 * receivers that have received nothing for too long.
 */
export function begin(
  before: Outbox,
  context: SendContext,
  most: number,
): Changed & { readonly attempts: readonly Attempt[] } {
  const { receivers, now } = context
  const { changed, events, ...known } = reportFailures(withoutUndeliverable(before, context), now)
  let { outbox } = known
  const attempts: Attempt[] = []
  for (const attempt of due(outbox, context)) {
    if (attempts.length >= most) break
    const { receiver } = attempt.queued.notification
    const traits = receivers.get(receiver)
    if (traits === undefined || !hasRoomFor(outbox, receiver, context)) continue
    const may = mayAttempt(limitOf(outbox, receiver), traits, now)
    if (may.kind === "later") continue
    const underWay = new Map(outbox.underWay).set(receiver, { id: attempt.queued.id, from: now })
    outbox = { ...withLimit(outbox, receiver, may.limit), underWay }
    if (attempt.isReminder) outbox = reminding(outbox, attempt.queued, traits, now)
    attempts.push({ ...attempt, behind: recipientsBehind(outbox, attempt.queued.notification) })
  }
  return { outbox, changed, events, attempts }
}

/** When `begin` next has work to do. */
export function nextBegin(outbox: Outbox, context: SendContext): WallTime | undefined {
  const waiting = [...heads(outbox), ...remindable(outbox, context)]
  const allowed = waiting.flatMap(({ queued, at }) => {
    const { receiver } = queued.notification
    const traits = context.receivers.get(receiver)
    if (traits === undefined) return [at]
    if (!hasRoomFor(outbox, receiver, context)) return []
    const may = mayAttempt(limitOf(outbox, receiver), traits, wallTime(Math.max(at, context.now)))
    return [may.kind === "later" ? may.at : at]
  })
  return earliest(...allowed, nextReport(outbox))
}

/** Applies the result of an attempt. */
export function settle(before: Outbox, attempt: Attempt, traits: Traits, made: AttemptResult): Changed {
  const { outcome, now } = made
  const { receiver } = attempt.queued.notification
  const known = limitOf(before, receiver)
  // One recipient's mailbox must not open the breaker for all.
  const limit =
    isCopy(attempt.queued) && outcome.kind !== "delivered" ? known : noteAttempt(known, outcome, made)
  const outbox = withLimit(released(before, receiver), receiver, limit)
  const settled = settledBy(outbox, attempt, traits, made)
  const missed = outcome.kind === "delivered" ? (outcome.missed ?? []) : []
  const kept = withChanges(outbox, settled === undefined ? [] : [settled, ...copiesOf(settled, missed, made)])
  const after = { ...kept, events: lossesAmong(kept.changed, now) }
  if (outcome.kind !== "delivered") return reportFailures(after, now)
  const reminded = settled === undefined ? kept.outbox : reminding(kept.outbox, settled, traits, now)
  return reportDelivery({ ...after, outbox: reminded }, receiver, now)
}

/** Ends an attempt in which nothing was sent, and drops its notification. */
export function drop(outbox: Outbox, { queued }: Attempt, reason: string): Changed {
  const next = released(outbox, queued.notification.receiver)
  return withChanges(next, next.pending.has(queued.id) ? [dropping(next, queued.id, reason)] : [])
}

/** Ends an attempt without a result. It will be retried. */
export function released(outbox: Outbox, receiver: string): Outbox {
  const underWay = new Map(outbox.underWay)
  underWay.delete(receiver)
  return { ...outbox, underWay }
}

/** The notification after an attempt; `undefined` if the attempt changes nothing about it. */
function settledBy(
  { pending }: Outbox,
  { queued, isReminder }: Attempt,
  traits: Traits,
  { outcome, status, startedAt, now, chance }: AttemptResult,
): QueuedNotification | undefined {
  if (isReminder ? outcome.kind === "delivered" : !pending.has(queued.id)) return undefined
  // From here on, a failed reminder is retried like any other notification.
  const {
    attempts: previous,
    postedAt,
    rendering,
  } = isReminder ? { ...queued, attempts: 0, postedAt: startedAt } : queued
  const attempts = previous + 1
  const lane = isCopy(queued) ? "copy" : traits.lane
  const next = dispose(outcome, { lane, attempts, firstAt: postedAt, rendering, now, chance })
  if (isReminder && next.kind === "dead") return undefined
  const logged = { at: startedAt, ms: now - startedAt, status, reason: outcome.reason }
  return {
    ...queued,
    ...(next.kind === "again"
      ? { state: "pending", nextAt: next.at, rendering: next.rendering }
      : { state: next.kind, nextAt: now }),
    postedAt,
    attempts,
    reason: next.reason,
    log: [...queued.log, logged].slice(-attemptsLogged),
    reference: "reference" in outcome ? outcome.reference : queued.reference,
  }
}

function dropping({ pending }: Outbox, id: string, reason: string): QueuedNotification {
  const queued = pending.get(id)
  assert(queued !== undefined, "only a waiting notification is dropped")
  return { ...queued, state: "dropped", reason }
}

/** Abandons undeliverable notifications: the receiver was removed, or the service reports it as gone. */
function withoutUndeliverable(outbox: Outbox, { receivers, now }: SendContext): Changed {
  const given = [...outbox.pending.values()].flatMap((queued): readonly QueuedNotification[] => {
    const { receiver } = queued.notification
    if (isUnderWay(outbox, queued)) return []
    if (!receivers.has(receiver)) return [{ ...queued, state: "dropped", reason: "the receiver was removed" }]
    const { gone, reason } = limitOf(outbox, receiver)
    return gone
      ? [{ ...queued, state: "dead", reason: `not sent, because the address is gone: ${reason}` }]
      : []
  })
  if (given.length === 0) return { outbox, changed: [], events: [] }
  return { ...withChanges(outbox, given), events: lossesAmong(given, now) }
}

function lossesAmong(changed: readonly QueuedNotification[], now: WallTime): readonly PlacedEvent[] {
  return changed
    .filter(({ state, notification }) => state === "dead" && !isAboutReceivers(notification))
    .map((queued) => deliveryFailed(queued, now))
}

function due(outbox: Outbox, context: SendContext): readonly Omit<Attempt, "behind">[] {
  const all = [
    ...heads(outbox).map((each) => ({ ...each, isReminder: false })),
    ...remindable(outbox, context).map((each) => ({ ...each, isReminder: true })),
  ]
  const rank = ({ queued }: Reminder): number =>
    isCopy(queued) ? 2 : Number(hasFailedLast(outbox, queued.notification.receiver))
  return all.filter(({ at }) => at <= context.now).toSorted((a, b) => rank(a) - rank(b))
}

/** The oldest notification of each conversation, and its oldest copy to each recipient. Later ones wait. */
function heads(outbox: Outbox): readonly Reminder[] {
  const seen = new Set<string>()
  return [...outbox.pending.values()].flatMap((queued) => {
    const queue = `${conversationOf(queued.notification)} ${queued.notification.copy?.to ?? ""}`
    if (seen.has(queue)) return []
    seen.add(queue)
    return isUnderWay(outbox, queued) ? [] : [{ queued, at: queued.nextAt }]
  })
}

/** Reminders about open groups for which nothing newer is waiting. */
function remindable({ pending, reminders }: Outbox, { open, receivers }: SendContext): readonly Reminder[] {
  if (reminders.size === 0) return []
  const waiting = new Set([...pending.values()].map(({ notification }) => conversationOf(notification)))
  return [...reminders].flatMap(([conversation, reminder]) => {
    const isKnown = receivers.has(reminder.queued.notification.receiver)
    return isKnown && open.has(conversation) && !waiting.has(conversation) ? [reminder] : []
  })
}

/** Schedules the next reminder after a delivery, or cancels it after a `resolve`. */
function reminding(outbox: Outbox, queued: QueuedNotification, traits: Traits, now: WallTime): Outbox {
  const { reminderEvery } = traits
  const reminders = new Map(outbox.reminders)
  const conversation = conversationOf(queued.notification)
  if (reminderEvery === undefined || queued.notification.action === "resolve") reminders.delete(conversation)
  else reminders.set(conversation, { queued, at: wallTime(now + reminderEvery) })
  return { ...outbox, reminders }
}

function hasRoomFor(outbox: Outbox, receiver: string, context: SendContext): boolean {
  const { connections, connectionsForFailing } = context
  if (outbox.underWay.has(receiver) || outbox.underWay.size >= connections) return false
  const failing = [...outbox.underWay.keys()].filter((each) => hasFailedLast(outbox, each))
  return !hasFailedLast(outbox, receiver) || failing.length < connectionsForFailing
}

function hasFailedLast(outbox: Outbox, receiver: string): boolean {
  return limitOf(outbox, receiver).failures > 0
}

function isUnderWay({ underWay }: Outbox, { id, notification }: QueuedNotification): boolean {
  return underWay.get(notification.receiver)?.id === id
}

/** A failed notification about a delivery failure raises no further event, which prevents a cascade. */
function isAboutReceivers({ incidents }: Notification): boolean {
  return incidents.every(({ kind }) => kind === "delivery-failed" || kind === "receiver-failing")
}

function deliveryFailed({ id, notification, reason }: QueuedNotification, now: WallTime): PlacedEvent {
  const { receiver, action, incidents, copy } = notification
  const failure = `could not be delivered${copy === undefined ? "" : ` to ${copy.to}`}`
  const detail = `notification "${incidents[0].title}" (${action}) ${failure}: ${reason}`.slice(0, 512)
  // Includes the time, because a notification that is replayed can fail again.
  const event = newEvent("delivery-failed", `${now.toString(36)}:${id}`, {
    subject: receiver,
    at: now,
    detail,
  })
  return { ...event, id: event.id.slice(0, 96) }
}
