import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import { TraceBatch, traceDelay } from "../../../node-agent/realtime/trace-batch.ts"
import { instant, serviceName } from "../../../protocol/units.ts"

const right = (deadline: number | undefined): NodeEffect => ({
  ...{ kind: "write-lease", service: serviceName("web"), epoch: "1" },
  deadline: deadline === undefined ? undefined : instant(deadline),
})

describe("the lines of a trace on their way to the control process", () => {
  beforeEach(() => void vi.useFakeTimers())
  afterEach(() => void vi.useRealTimers())

  function batch() {
    const sent: string[] = []
    return { sent, lines: new TraceBatch((text) => sent.push(text)) }
  }

  it("go together while steps only keep what there is, and wait for a moment at most", () => {
    const { sent, lines } = batch()
    lines.add(["one", "two"], [])
    vi.advanceTimersByTime(traceDelay - 1)
    lines.add(["three"], [right(500)])
    expect(sent).toEqual([])
    vi.advanceTimersByTime(1)
    expect(sent).toEqual(["one\ntwo\nthree"])
    vi.advanceTimersByTime(10 * traceDelay)
    expect(sent).toHaveLength(1)
  })

  it("go immediately, in order, when a step ends a right or does anything else", () => {
    const { sent, lines } = batch()
    lines.add(["one"], [])
    lines.add(["the right ends"], [right(undefined)])
    lines.add(["a watchdog"], [{ kind: "arm-watchdog" }])
    expect(sent).toEqual(["one\nthe right ends", "a watchdog"])
  })

  it("go immediately when there are many, so that no message is too long", () => {
    const { sent, lines } = batch()
    for (let count = 0; count < 300; count += 1) lines.add(["x".repeat(1_000)], [])
    lines.flush()
    expect(sent.join("\n")).toHaveLength(300 * 1_001 - 1)
    expect(Math.max(...sent.map(({ length }) => length))).toBeLessThan(110_000)
  })
})
