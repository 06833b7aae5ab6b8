import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { type WallTime, wallTime } from "../../../../protocol/units.ts"
import type { Outcome } from "../../../../worker/portable/alerts/notification.ts"
import {
  brokenAfterMs,
  failuresToOpen,
  freshLimit,
  mayAttempt,
  noteAttempt,
  type RateLimit,
  receiverHealthOf,
  restoredLimit,
} from "../../../../worker/portable/alerts/rate-limit.ts"
import { traitsOf } from "../../../../worker/portable/alerts/receivers/receiver.ts"
import { allReceivers, now, receivers } from "./notification-builder.ts"

const traits = traitsOf(receivers.telegram)
const { perMinute, burst } = traits
const delivered: Outcome = { kind: "delivered", reason: "status 200", reference: undefined }
const transient: Outcome = { kind: "transient", reason: "status 500" }
const rejected: Outcome = { kind: "message-rejected", reason: "status 400" }
const refused: Outcome = { kind: "endpoint-rejected", reason: "status 404", gone: false }
const at = (milliseconds: number): WallTime => wallTime(now + milliseconds)

function following(outcomes: readonly Outcome[], limit: RateLimit = freshLimit, time = now): RateLimit {
  return outcomes.reduce((each, outcome) => noteAttempt(each, outcome, { now: time, chance: 0.5 }), limit)
}

describe("rate", () => {
  it("allows a burst, then one attempt at a time", () => {
    let limit = freshLimit
    for (let attempt = 0; attempt < burst; attempt += 1) {
      const permission = mayAttempt(limit, traits, now)
      if (permission.kind !== "now") throw new Error("within the burst")
      limit = permission.limit
    }
    const next = Math.ceil(60_000 / perMinute)
    expect(mayAttempt(limit, traits, now)).toEqual({
      kind: "later",
      at: at(next),
      reason: `at most ${perMinute} per minute`,
    })
    expect(mayAttempt(limit, traits, at(next - 1))).toMatchObject({ kind: "later" })
    expect(mayAttempt(limit, traits, at(next))).toMatchObject({ kind: "now" })
  })

  it.each(allReceivers)("$kind: never exceeds its burst and rate in any period", async (each) => {
    const of = traitsOf(each)
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: 20_000 }), { maxLength: 200 }), (steps) => {
        let limit = freshLimit
        let time: WallTime = now
        let sent = 0
        for (const step of steps) {
          time = wallTime(time + step)
          const permission = mayAttempt(limit, of, time)
          if (permission.kind === "later") {
            expect(permission.at).toBeGreaterThan(time)
            continue
          }
          limit = permission.limit
          sent += 1
        }
        expect(sent).toBeLessThanOrEqual(of.burst + ((time - now) * of.perMinute) / 60_000 + 1e-6)
      }),
    )
  })

  it("allows the attempt at the time that a refusal names", () => {
    const limit = { ...freshLimit, filledAt: now, tokens: 0.3 }
    const permission = mayAttempt(limit, traits, now)
    expect(mayAttempt(limit, traits, permission.kind === "later" ? permission.at : now).kind).toBe("now")
  })

  it.each([0, 1])("a clock that was set back neither refills a bucket with %i nor blocks it", (tokens) => {
    const limit = { ...freshLimit, filledAt: at(3_600_000), tokens }
    expect(mayAttempt(limit, traits, now)).toMatchObject({ kind: "now", limit: { tokens: 0, filledAt: now } })
  })
})

describe("pause", () => {
  it("allows no attempt until it ends, and does not count as a failure", () => {
    const limit = following([{ kind: "throttled", reason: "status 429", retryAfterMs: 90_000 }])
    expect(mayAttempt(limit, traits, at(89_999))).toEqual({
      kind: "later",
      at: at(90_000),
      reason: "the service asked for a pause: status 429",
    })
    expect(mayAttempt(limit, traits, at(90_000)).kind).toBe("now")
    expect(receiverHealthOf(limit, at(brokenAfterMs))).toEqual({ kind: "well" })
  })

  it("lasts half a minute if the service names no time", () => {
    const limit = following([{ kind: "throttled", reason: "status 429", retryAfterMs: undefined }])
    expect(mayAttempt(limit, traits, now)).toMatchObject({ kind: "later", at: at(30_000) })
  })
})

describe("circuit breaker", () => {
  const failures = (count: number): readonly Outcome[] => Array.from({ length: count }, () => transient)

  it("opens after failures in a row, and then allows one attempt at a time", () => {
    expect(mayAttempt(following(failures(failuresToOpen - 1)), traits, now).kind).toBe("now")
    const open = following(failures(failuresToOpen))
    expect(mayAttempt(open, traits, now)).toEqual({
      kind: "later",
      at: at(15_000),
      reason: "5 failures in a row: status 500",
    })
    const trial = mayAttempt(open, traits, at(15_000))
    if (trial.kind !== "now") throw new Error("the trial")
    expect(
      mayAttempt(trial.limit, traits, at(15_000)),
      "a second attempt waits for the result of the first",
    ).toMatchObject({
      kind: "later",
    })
    expect(mayAttempt(trial.limit, traits, at(75_000)).kind, "unless that result is lost").toBe("now")
  })

  it("waits longer after each failure, up to five minutes, with random spread", () => {
    const waits = [1, 2, 3, 4, 5, 6, 50, 5_000].map((more) => {
      const permission = mayAttempt(following(failures(failuresToOpen - 1 + more)), traits, now)
      return permission.kind === "later" ? permission.at - now : 0
    })
    expect(waits).toEqual([15_000, 30_000, 60_000, 120_000, 240_000, 300_000, 300_000, 300_000])
    const limit = following(failures(failuresToOpen - 1))
    const spread = [0, 0.999_999_9].map(
      (chance) => noteAttempt(limit, transient, { now, chance }).trialAt - now,
    )
    expect(spread).toEqual([12_000, 18_000])
  })

  it("closes after one success", () => {
    const limit = following([...failures(20), delivered])
    expect(mayAttempt(limit, traits, now).kind).toBe("now")
    expect(receiverHealthOf(limit, now)).toEqual({ kind: "well" })
  })

  it("a rejected message does not count as a failure of the receiver", () => {
    expect(receiverHealthOf(following([...failures(20), rejected]), at(brokenAfterMs))).toEqual({
      kind: "well",
    })
  })
})

describe("condition", () => {
  const many = Array.from({ length: failuresToOpen }, () => refused)

  it("is failing at first, and broken after an hour", () => {
    const limit = following(many)
    expect(receiverHealthOf(limit, at(brokenAfterMs - 1))).toEqual({
      kind: "failing",
      since: now,
      reason: "status 404",
    })
    expect(receiverHealthOf(limit, at(brokenAfterMs))).toMatchObject({ kind: "broken", since: now })
  })

  it("one 404 changes nothing; 410 means broken immediately; a success ends both", () => {
    expect(receiverHealthOf(following([refused]), at(brokenAfterMs))).toEqual({ kind: "well" })
    const gone = following([{ ...refused, reason: "status 410", gone: true }])
    expect(receiverHealthOf(gone, now)).toEqual({ kind: "broken", since: now, reason: "status 410" })
    expect(receiverHealthOf(following([transient], gone), now)).toMatchObject({ kind: "broken" })
    expect(receiverHealthOf(following([delivered], gone), now)).toEqual({ kind: "well" })
  })

  it("a stored limit of version 0.1.0 is treated as reported if its receiver was failing", () => {
    const stored = {
      tokens: 3,
      filledAt: now,
      pausedUntil: wallTime(0),
      trialAt: now,
      gone: false,
      reason: "x",
    }
    const failing = restoredLimit({ ...stored, failures: failuresToOpen, failingSince: now }, now)
    expect(failing).toMatchObject({ isReported: true, deliveredAt: 0, tokens: 3 })
    expect(restoredLimit({ ...stored, failures: 1 }, now).isReported).toBe(false)
  })

  it("is plain data", () => {
    const limit = following([...many, { kind: "throttled", reason: "x", retryAfterMs: 5 }])
    expect(JSON.parse(JSON.stringify(limit))).toEqual(limit)
  })
})
