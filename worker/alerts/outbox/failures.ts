/**
 * Notices receivers that do not get their notifications, whatever the reason, and reports them (SPEC A8). The
 * incident about it goes to the other receivers, and so does everything else that only the failing one would
 * get (`routes.ts`). Pure.
 *
 * A receiver fails if it refused several attempts in a row (`rate-limit.ts`), or if a notification that was
 * tried has not arrived for `undeliveredMs`. The second follows from the stored notifications alone, because
 * a witness that sleeps between two attempts forgets the first. Only a delivery shows that a receiver works
 * again.
 */
import type { WallTime } from "../../../protocol/units.ts"
import { wallTime } from "../../../protocol/units.ts"
import type { PlacedEvent } from "../incidents.ts"
import { newEvent } from "../new-event.ts"
import { conditionOf, freshLimit } from "../rate-limit.ts"
import type { Receiver } from "../receivers/receiver.ts"
import { type Changed, keeping, limitOf, type Outbox, withLimit } from "./state.ts"

/** Longer than a restart of the service, or the pause that a busy one asks for. */
export const undeliveredMs = 180_000

/** Why a receiver is failing; `undefined` if it works. */
export function failureOf(outbox: Outbox, receiver: string, now: WallTime): string | undefined {
  const limit = limitOf(outbox, receiver)
  const condition = conditionOf(limit, now)
  if (condition.kind !== "well") return condition.reason
  const waiting = undelivered(outbox).get(receiver)
  if (waiting !== undefined && now - waiting.since >= undeliveredMs)
    return `nothing was delivered for ${Math.floor((now - waiting.since) / 60_000)} min: ${waiting.reason}`
  return limit.isReported ? "nothing has been delivered since it failed" : undefined
}

/** When `reportFailures` has something to report. */
export function nextReport(outbox: Outbox): WallTime | undefined {
  const due = [...undelivered(outbox)].flatMap(([receiver, { since }]) =>
    limitOf(outbox, receiver).isReported ? [] : [since + undeliveredMs],
  )
  return due.length === 0 ? undefined : wallTime(Math.min(...due))
}

/** Reports the receivers that have begun to fail. */
export function reportFailures(before: Changed, now: WallTime): Changed {
  let { outbox } = before
  const events = [...before.events]
  for (const receiver of new Set([...outbox.limits.keys(), ...undelivered(outbox).keys()])) {
    const limit = limitOf(outbox, receiver)
    const failure = limit.isReported ? undefined : failureOf(outbox, receiver, now)
    if (failure === undefined) continue
    events.push(receiverEvent("receiver-failing", receiver, failure, now))
    outbox = withLimit(outbox, receiver, { ...limit, isReported: true })
  }
  return { ...before, outbox, events }
}

/** Reports that a receiver works again. Everything that waits for it is then due. */
export function reportDelivery(before: Changed, receiver: string, now: WallTime): Changed {
  const limit = limitOf(before.outbox, receiver)
  if (!limit.isReported) return before
  const pending = [...before.outbox.pending].map(([id, queued]) => {
    const isLate = queued.notification.receiver === receiver && queued.nextAt > now
    return [id, isLate ? { ...queued, nextAt: now } : queued] as const
  })
  const outbox = withLimit(before.outbox, receiver, { ...limit, isReported: false })
  const event = receiverEvent("receiver-works", receiver, "", now)
  return { ...before, outbox: { ...outbox, pending: new Map(pending) }, events: [...before.events, event] }
}

/** After a successful test the receiver counts as working, whatever failed before. */
export function tested(outbox: Outbox, receiver: string, now: WallTime): Changed {
  const { isReported } = limitOf(outbox, receiver)
  const limit = { ...freshLimit, deliveredAt: now, isReported }
  return reportDelivery(keeping(withLimit(outbox, receiver, limit), []), receiver, now)
}

/**
 * Forgets what is known of receivers that were removed or got new settings. This ends the incidents about
 * them. A receiver that still fails is reported again.
 */
export function replaceReceivers(
  outbox: Outbox,
  former: readonly Receiver[],
  receivers: readonly Receiver[],
  now: WallTime,
): Changed {
  const known = new Set(former.map((receiver) => JSON.stringify(receiver)))
  const same = receivers.filter((receiver) => known.has(JSON.stringify(receiver)))
  const unchanged = new Set(same.map(({ name }) => name))
  const limits = new Map([...outbox.limits].filter(([name]) => unchanged.has(name)))
  const events = [...outbox.limits].flatMap(([name, { isReported }]) =>
    isReported && !unchanged.has(name) ? [receiverEvent("receiver-replaced", name, "", now)] : [],
  )
  return { outbox: { ...outbox, limits }, changed: [], events }
}

interface Undelivered {
  readonly since: number
  /** Result of the latest attempt. */
  readonly reason: string
}

/** By receiver: since when nothing was delivered, although it was tried. */
function undelivered(outbox: Outbox): ReadonlyMap<string, Undelivered> {
  const found = new Map<string, Undelivered>()
  for (const { attempts, postedAt, reason, notification } of outbox.pending.values()) {
    const { receiver } = notification
    if (attempts === 0 || found.has(receiver)) continue
    found.set(receiver, { since: Math.max(postedAt, limitOf(outbox, receiver).deliveredAt), reason })
  }
  return found
}

function receiverEvent(
  kind: "receiver-failing" | "receiver-works" | "receiver-replaced",
  receiver: string,
  detail: string,
  now: WallTime,
): PlacedEvent {
  return newEvent(kind, `${receiver}:${now}`, {
    subject: receiver,
    at: now,
    detail: detail.slice(0, 512),
  })
}
