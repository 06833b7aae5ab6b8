/**
 * Detects and reports receivers that cannot be notified for any reason (SPEC A8). That incident goes to the
 * other receivers, as does everything that only the failing receiver would get (`routes.ts`). Pure.
 *
 * A receiver is failing if it refused several attempts in a row (`rate-limit.ts`), or if an attempted
 * notification is still undelivered after `undeliveredMs`. The second check finds a service that only
 * throttles. Only a successful delivery shows that a receiver works again.
 */
import type { WallTime } from "../../../../protocol/units.ts"
import { wallTime } from "../../../../protocol/units.ts"
import type { PlacedEvent } from "../incident.ts"
import { newEvent } from "../new-event.ts"
import { freshLimit, receiverHealthOf } from "../rate-limit.ts"
import type { Receiver } from "../receivers/receiver.ts"
import { type Changed, isFormer, limitOf, type Outbox, withChanges, withLimit } from "./state.ts"

/** Longer than a restart of the service, or the pause that a busy service requests. */
export const undeliveredMs = 180_000

/** Why a receiver is failing; `undefined` if it works. */
export function failureOf(outbox: Outbox, receiver: string, now: WallTime): string | undefined {
  const limit = limitOf(outbox, receiver)
  const condition = receiverHealthOf(limit, now)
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

/** Reports the receivers that have started failing. */
export function reportFailures(before: Changed, now: WallTime): Changed {
  let { outbox } = before
  const events = [...before.events]
  for (const receiver of new Set([...outbox.limits.keys(), ...undelivered(outbox).keys()])) {
    const limit = limitOf(outbox, receiver)
    const failure = limit.isReported || isFormer(receiver) ? undefined : failureOf(outbox, receiver, now)
    if (failure === undefined) continue
    events.push(receiverEvent("receiver-failing", receiver, failure, now))
    outbox = withLimit(outbox, receiver, { ...limit, isReported: true })
  }
  return { ...before, outbox, events }
}

/** Reports that a receiver works again. All its queued notifications become due. */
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

/** After a successful test the receiver is treated as working, regardless of earlier failures. */
export function tested(outbox: Outbox, receiver: string, now: WallTime): Changed {
  const { isReported } = limitOf(outbox, receiver)
  const limit = { ...freshLimit, deliveredAt: now, isReported }
  return reportDelivery(withChanges(withLimit(outbox, receiver, limit), []), receiver, now)
}

/**
 * Resets the state of receivers that were removed or reconfigured, which resolves the incidents about them. A
 * receiver that still fails is reported again.
 */
export function replaceReceivers(
  outbox: Outbox,
  previous: readonly Receiver[],
  receivers: readonly Receiver[],
  now: WallTime,
): Changed {
  const known = new Set(previous.map((receiver) => JSON.stringify(receiver)))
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

/** By receiver: since when all delivery attempts have failed. */
function undelivered(outbox: Outbox): ReadonlyMap<string, Undelivered> {
  const found = new Map<string, Undelivered>()
  for (const { attempts, postedAt, reason, notification } of outbox.pending.values()) {
    const { receiver } = notification
    if (attempts === 0 || notification.copy !== undefined || found.has(receiver) || isFormer(receiver))
      continue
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
