import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { NodeEvent } from "../../../node-agent/core/step/events.ts"
import { monotonicNow } from "../../../node-agent/host/kernel/clock.ts"
import { RunLoop, type RunLoopOptions } from "../../../node-agent/realtime/run-loop.ts"
import { BrokenInvariant } from "../../../protocol/assert.ts"
import { after, type Instant, instant, millis, shown } from "../../../protocol/units.ts"
import { eventually } from "../control/fixtures.ts"

/** The clock of the loops in these tests. */
const loopTime = (): Instant => instant(shown(monotonicNow()))
const inMilliseconds = (wait: number): Instant => after(loopTime(), millis(wait))
const persisted = (write: number): NodeEvent => ({ kind: "persisted", write })
const log = (event: string): NodeEffect => ({ kind: "log", level: "info", event, fields: {} })

describe("the run loop", () => {
  it("carries out all effects of an event before the next event", () => {
    const reported: string[] = []
    const loop = loopOf({
      step: (event) => {
        reported.push(`step ${numberOf(event)}`)
        return numberOf(event) === 1 ? [log("first"), log("second")] : []
      },
      perform: (effect) => {
        reported.push(effect.kind === "log" ? effect.event : effect.kind)
        if (effect.kind === "log" && effect.event === "first") loop.deliver(persisted(2))
      },
    })
    loop.deliver(persisted(1))
    expect(reported).toEqual(["step 1", "first", "second", "step 2"])
    loop.stop()
  })

  it("[H13] delivers the event from `before` first", () => {
    const reported: string[] = []
    const first: NodeEvent[] = [{ kind: "suspended", slept: millis(5) }]
    const loop = loopOf({
      before: () => first.pop(),
      step: (event) => {
        reported.push(event.kind)
        return []
      },
    })
    loop.deliver(persisted(1))
    loop.deliver(persisted(2))
    expect(reported).toEqual(["suspended", "persisted", "persisted"])
    loop.stop()
  })

  it("reports a deadline when it is reached and not before", async () => {
    const deadline = inMilliseconds(30)
    let next: Instant | undefined = deadline
    const at: Instant[] = []
    const loop = loopOf({
      step: (event, now) => {
        if (event.kind === "deadline-reached") {
          at.push(now)
          next = undefined
        }
        return []
      },
      next: () => next,
    })
    loop.start([])
    await eventually(() => at.length > 0)
    loop.stop()
    expect(at).toHaveLength(1)
    expect(at[0]).toBeGreaterThanOrEqual(deadline)
  })

  it("moves its timer when an event brings an earlier deadline", async () => {
    let next = inMilliseconds(60_000)
    let reached = false
    const loop = loopOf({
      step: (event) => {
        if (event.kind === "persisted") next = inMilliseconds(5)
        if (event.kind === "deadline-reached") {
          reached = true
          next = inMilliseconds(60_000)
        }
        return []
      },
      next: () => next,
    })
    loop.start([])
    loop.deliver(persisted(1))
    await eventually(() => reached)
    loop.stop()
  })

  it("keeps its timer while the deadline moves to later times, and reports only the last one", () => {
    vi.useFakeTimers({ now: 0 })
    onTestFinished(() => void vi.useRealTimers())
    const timerFor = vi.fn((wait: number) => wait)
    let next: Instant | undefined
    const reached: number[] = []
    const loop = loopOf({
      timerFor,
      now: () => instant(Date.now()),
      next: () => next,
      step: (event, now) => {
        if (event.kind === "deadline-reached") reached.push(now)
        next = event.kind === "persisted" ? instant(event.write) : undefined
        return []
      },
    })
    for (const deadline of [50, 200, 60, 190]) loop.deliver(persisted(deadline))
    expect(timerFor).toHaveBeenCalledTimes(1)
    vi.advanceTimersByTime(1_000)
    expect([reached, loop.wakeUps, loop.takeWorstLateness()]).toEqual([[190], 1, 0])
    loop.stop()
  })

  it("[H8] reads waiting datagrams before it reports a late deadline", async () => {
    const order: string[] = []
    let next: Instant | undefined
    const loop = loopOf({
      step: (event) => {
        order.push(event.kind)
        if (event.kind === "deadline-reached") next = undefined
        return []
      },
      next: () => next,
    })
    const { createSocket } = await import("node:dgram")
    const socket = createSocket("udp4")
    await new Promise<void>((resolve) => socket.bind(0, "127.0.0.1", resolve))
    socket.on("message", (bytes) => loop.deliver({ kind: "datagram-received", link: 0, bytes }))
    await sleep(0)
    // Nothing waits from here on, so the deadline cannot come before the datagram is sent.
    next = inMilliseconds(10)
    loop.start([])
    socket.send("token", socket.address().port, "127.0.0.1")
    // The loop is blocked, so neither the timer nor the socket is handled.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 80)
    await eventually(() => order.includes("deadline-reached"))
    loop.stop()
    socket.close()
    expect(order).toEqual(["datagram-received", "deadline-reached"])
    expect(loop.takeWorstLateness()).toBeGreaterThan(30)
    expect(loop.takeWorstLateness()).toBe(0)
  })

  it("does its housekeeping on time without an event", async () => {
    let due = inMilliseconds(5)
    let runs = 0
    const events: NodeEvent[] = []
    const loop = loopOf({
      step: (event) => {
        events.push(event)
        return []
      },
      housekeeping: {
        next: () => due,
        from: () => due,
        run: () => {
          runs += 1
          due = inMilliseconds(5)
        },
      },
    })
    loop.start([])
    await eventually(() => runs >= 3)
    loop.stop()
    expect(events).toEqual([])
  })

  it("does its housekeeping early if it is awake anyway, after the event that woke it", () => {
    const reported: string[] = []
    const late = inMilliseconds(1e6)
    let from = late
    const loop = loopOf({
      step: (event) => {
        reported.push(`step ${numberOf(event)}`)
        return []
      },
      housekeeping: {
        next: () => late,
        from: () => from,
        run: () => {
          reported.push("housekeeping")
          from = late
          loop.deliver(persisted(3))
        },
      },
    })
    loop.deliver(persisted(1))
    from = inMilliseconds(-1)
    loop.deliver(persisted(2))
    loop.deliver(persisted(4))
    loop.stop()
    expect(reported).toEqual(["step 1", "step 2", "housekeeping", "step 3", "step 4"])
  })

  it("[H4] stops permanently when the core finds a broken invariant", () => {
    const causes: unknown[] = []
    const loop = loopOf({
      step: () => {
        throw new BrokenInvariant("two tokens")
      },
      failed: (cause) => causes.push(cause),
    })
    loop.deliver(persisted(1))
    loop.deliver(persisted(2))
    expect(causes).toEqual([new BrokenInvariant("two tokens")])
  })
})

interface Parts
  extends Partial<
    Pick<RunLoopOptions, "now" | "timerFor" | "perform" | "failed" | "housekeeping" | "before">
  > {
  readonly step: (event: NodeEvent, now: Instant) => readonly NodeEffect[]
  readonly next?: () => Instant | undefined
}

function loopOf({ step, next, perform, failed, ...rest }: Parts): RunLoop {
  return new RunLoop({
    machine: { step, nextDeadline: next ?? (() => undefined) },
    now: loopTime,
    perform: perform ?? (() => undefined),
    failed:
      failed ??
      ((cause) => {
        throw cause
      }),
    ...rest,
  })
}

function numberOf(event: NodeEvent): number {
  return event.kind === "persisted" ? event.write : 0
}
