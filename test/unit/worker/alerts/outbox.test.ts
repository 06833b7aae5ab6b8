import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { type WallTime, wallTime } from "../../../../protocol/units.ts"
import type { Notification, Outcome } from "../../../../worker/portable/alerts/notification.ts"
import {
  failureOf,
  replaceReceivers,
  tested,
  undeliveredMs,
} from "../../../../worker/portable/alerts/outbox/failures.ts"
import {
  type Attempt,
  begin,
  nextBegin,
  post,
  replay,
  type SendContext,
  settle,
} from "../../../../worker/portable/alerts/outbox/outbox.ts"
import {
  type Changed,
  emptyOutbox,
  type Outbox,
  type QueuedNotification,
} from "../../../../worker/portable/alerts/outbox/state.ts"
import { type Receiver, traitsOf } from "../../../../worker/portable/alerts/receivers/receiver.ts"
import { notification, now, receivers } from "./notification-builder.ts"

const ops: Receiver = { ...receivers.pagerduty, name: "ops" }
const traits = traitsOf(ops)
const delivered: Outcome = { kind: "delivered", reason: "status 202", reference: undefined }
const throttled: Outcome = { kind: "throttled", reason: "status 429", retryAfterMs: 3_600_000 }

/** An outbox with its own clock, and storage for what changed. */
class Desk {
  outbox: Outbox = emptyOutbox
  now: WallTime = now
  readonly stored = new Map<string, QueuedNotification>()
  #storedLimits: Outbox["limits"] = new Map()
  readonly events: string[] = []
  readonly eventIds = new Set<string>()
  readonly tried: string[] = []
  surroundings: Omit<SendContext, "now"> = {
    receivers: new Map([["ops", traits]]),
    open: new Set(),
    connections: 5,
    connectionsForFailing: 4,
  }

  take({ outbox, changed, events }: Changed): void {
    this.outbox = outbox
    for (const queued of changed) this.stored.set(queued.id, queued)
    if (events.length > 0) this.#storedLimits = outbox.limits
    for (const { id } of events) this.eventIds.add(id)
    this.events.push(...events.map(({ kind, subject, detail }) => `${kind} ${subject} ${detail}`.trim()))
  }

  post(changes: Partial<Notification> = {}): this {
    this.take(post(this.outbox, notification(changes), this.now))
    return this
  }

  begin(): readonly Attempt[] {
    const begun = begin(this.outbox, { ...this.surroundings, now: this.now }, 40)
    this.take(begun)
    return begun.attempts
  }

  settle(attempt: Attempt, outcome: Outcome): void {
    this.tried.push(attempt.queued.id)
    const made = { outcome, status: undefined, startedAt: this.now, now: this.now, chance: 0.5 }
    this.take(settle(this.outbox, attempt, this.surroundings.receivers.get("ops") ?? traits, made))
  }

  /** Gives all attempts of this time the same answer. */
  run(milliseconds: number, outcome: Outcome): this {
    const end = wallTime(this.now + milliseconds)
    for (;;) {
      for (const attempt of this.begin()) this.settle(attempt, outcome)
      const next = nextBegin(this.outbox, { ...this.surroundings, now: this.now }) ?? end
      if (this.now >= end) return this
      this.now = wallTime(Math.min(Math.max(next, this.now + 1), end))
    }
  }

  /** The object was stopped and starts again. It knows only what was stored. */
  restart(): void {
    const pending = [...this.stored].filter(([, { state }]) => state === "pending")
    this.outbox = { ...emptyOutbox, pending: new Map(pending), limits: this.#storedLimits }
  }
}

describe("[A8] a receiver that gets nothing for minutes is reported", () => {
  it.each<Outcome>([
    throttled,
    { kind: "throttled", reason: "status 429", retryAfterMs: undefined },
    { kind: "transient", reason: "no answer within 10000 ms" },
    { kind: "endpoint-rejected", reason: "status 403", gone: false },
  ])("whatever the reason: $kind, $reason", (outcome) => {
    const desk = new Desk().post().run(undeliveredMs, outcome)
    expect(desk.events).toEqual([expect.stringContaining(`receiver-failing ops`)])
    expect(desk.events[0]).toContain(outcome.reason)
    expect(failureOf(desk.outbox, "ops", desk.now)).toContain(outcome.reason)
  })

  it("also if the object forgets everything between two attempts", () => {
    const desk = new Desk().post()
    for (let minute = 0; minute < 3; minute += 1) {
      desk.run(60_000, throttled)
      desk.restart()
    }
    desk.run(1, throttled)
    expect(desk.events).toEqual(["receiver-failing ops nothing was delivered for 3 min: status 429"])
  })

  it("not if it only asks for a pause of two minutes", () => {
    const desk = new Desk().post().run(1, { ...throttled, retryAfterMs: 120_000 })
    desk.run(150_000, delivered)
    expect([desk.events, desk.outbox.pending.size]).toEqual([[], 0])
  })

  it("and works again after a delivery, which also sends what would have waited longer", () => {
    const desk = new Desk().post().post({ id: "n-2", dedupKey: "plant-7:b" })
    desk.run(undeliveredMs, throttled)
    desk.take(tested(desk.outbox, "ops", desk.now))
    expect(desk.events.at(-1)).toBe("receiver-works ops")
    desk.run(1_000, delivered)
    expect(desk.outbox.pending.size).toBe(0)
    expect(failureOf(desk.outbox, "ops", desk.now)).toBeUndefined()
  })

  it("until it is removed or gets new settings", () => {
    const desk = new Desk().post().run(undeliveredMs, throttled)
    expect(replaceReceivers(desk.outbox, [ops], [ops], desk.now).events).toEqual([])
    const changed: Receiver = { ...receivers.pagerduty, name: "ops", url: "https://events.eu.pagerduty.com" }
    for (const others of [[changed], []]) {
      const { events, outbox } = replaceReceivers(desk.outbox, [ops], others, desk.now)
      expect(events.map(({ kind }) => kind)).toEqual(["receiver-replaced"])
      expect(outbox.limits.size).toBe(0)
    }
  })
})

it.each([8, 28, 60, 100, 300])(
  "[A3] a webhook's outage of %i s delays a page by at most twice that",
  (seconds) => {
    const desk = new Desk()
    desk.surroundings = { ...desk.surroundings, receivers: new Map([["ops", traitsOf(receivers.webhook)]]) }
    desk.post().run(seconds * 1_000, { kind: "transient", reason: "status 503" })
    expect(desk.run(seconds * 1_000, delivered).stored.get("n-1")?.state).toBe("delivered")
  },
)

describe("an address that is gone", () => {
  const gone: Outcome = { kind: "endpoint-rejected", reason: "status 404", gone: true }

  it("is a new event when a replayed notification fails again", () => {
    const desk = new Desk().post().run(1_000, gone)
    desk.take(replay(desk.outbox, desk.stored.get("n-1") as QueuedNotification, desk.now))
    desk.run(3_600_000, gone)
    expect([...desk.eventIds].filter((id) => id.startsWith("delivery-failed"))).toHaveLength(2)
  })

  it("is not called again, except for an operator who sends a notification again", () => {
    const desk = new Desk().post().run(1, gone)
    desk.post({ id: "n-2", dedupKey: "plant-7:b" }).run(3_600_000, delivered)
    expect(desk.tried).toEqual(["n-1"])
    expect(desk.stored.get("n-2")).toMatchObject({ state: "dead", attempts: 0 })
    expect(desk.events.map((event) => event.split(" ")[0])).toEqual([
      "delivery-failed",
      "receiver-failing",
      "delivery-failed",
    ])
    const dead = desk.stored.get("n-2")
    if (dead === undefined) throw new Error("it was stored")
    desk.take(replay(desk.outbox, dead, desk.now))
    desk.run(1, delivered)
    expect(desk.tried).toEqual(["n-1", "n-2"])
    expect(desk.events.at(-1)).toBe("receiver-works ops")
  })
})

describe("reminders", () => {
  const am: Receiver = { ...receivers.alertmanager, name: "ops" }
  const reminding = (): Desk => {
    const desk = new Desk()
    const open = new Set(["ops plant-7:0123456789abcdef0123456789abcdef"])
    desk.surroundings = { ...desk.surroundings, receivers: new Map([["ops", traitsOf(am)]]), open }
    return desk
  }

  it("a reminder that fails waits like any other notification, and is reported like one", () => {
    const desk = reminding()
    const settleAs = (outcome: Outcome): void => {
      for (const attempt of desk.begin()) {
        const made = { outcome, status: undefined, startedAt: desk.now, now: desk.now, chance: 0.5 }
        desk.take(settle(desk.outbox, attempt, traitsOf(am), made))
      }
    }
    desk.post()
    settleAs(delivered)
    desk.now = wallTime(desk.now + 60_000)
    settleAs(throttled)
    expect(desk.outbox.pending.size).toBe(1)
    desk.now = wallTime(desk.now + undeliveredMs)
    desk.begin()
    expect(desk.events).toEqual(["receiver-failing ops nothing was delivered for 3 min: status 429"])
  })

  it("ends with its group, even if no end was sent", () => {
    const desk = reminding().post()
    desk.run(1, delivered)
    desk.surroundings = { ...desk.surroundings, open: new Set() }
    desk.run(600_000, delivered)
    expect(desk.tried).toEqual(["n-1"])
  })
})

it("[A3] [A8] each receiver has one attempt at a time, and each conversation keeps its order", async () => {
  const outcome = fc.constantFrom<Outcome>(delivered, throttled, { kind: "transient", reason: "status 500" })
  const action = fc.record({
    conversation: fc.constantFrom("a", "b"),
    receiver: fc.constantFrom("ops", "chat"),
    wait: fc.integer({ min: 0, max: 30_000 }),
    outcome,
  })
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 60 }), (actions) => {
      const desk = new Desk()
      desk.surroundings = {
        ...desk.surroundings,
        receivers: new Map([
          ["ops", traits],
          ["chat", traits],
        ]),
      }
      const last = new Map<string, number>()
      actions.forEach(({ conversation, receiver, wait, outcome: answer }, index) => {
        const id = String(index).padStart(3, "0")
        desk.post({ id, receiver, dedupKey: `plant-7:${conversation}`, repeat: index })
        desk.now = wallTime(desk.now + wait)
        const attempts = desk.begin()
        const busy = attempts.map(({ queued }) => queued.notification.receiver)
        expect(new Set(busy).size).toBe(busy.length)
        expect(desk.begin(), "no second attempt before the answer").toEqual([])
        for (const attempt of attempts) {
          const { dedupKey, receiver: to } = attempt.queued.notification
          expect(Number(attempt.queued.id)).toBeGreaterThanOrEqual(last.get(`${to} ${dedupKey}`) ?? 0)
          last.set(`${to} ${dedupKey}`, Number(attempt.queued.id))
          desk.settle(attempt, answer)
        }
      })
    }),
  )
})
