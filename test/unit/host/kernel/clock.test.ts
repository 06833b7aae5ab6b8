import { describe, expect, it } from "vitest"
import { forOthers, monotonicNow, RightsClock, rawClock } from "../../../../node-agent/host/kernel/clock.ts"
import { loadNative } from "../../../../node-agent/host/kernel/native.ts"
import { slowdownMax } from "../../../../protocol/handover.ts"
import { adjustedInstant, elapsed, instant, nodeId, serviceName } from "../../../../protocol/units.ts"

/** Two clocks. Time daemons adjust the second one. */
class Machine {
  raw = 50_000
  adjusted = 70_000
  /** Time on the raw clock between two readings. */
  pause = 0

  readonly clock = new RightsClock(
    () => instant(this.#read("raw")),
    () => adjustedInstant(this.#read("adjusted")),
  )

  #read(which: "raw" | "adjusted"): number {
    const shown = this[which]
    this.pass(this.pause, 1)
    return shown
  }

  pass(duration: number, rate: number): void {
    this.raw += duration
    this.adjusted += duration * rate
  }
}

describe("[Q2] the clock of rights", () => {
  it("is the raw one, which runs about as fast as the adjusted one", async () => {
    const native = await loadNative()
    if (native.kind === "error") throw new Error(native.error)
    const raw = rawClock(native.value)
    if (raw === undefined) throw new Error("no raw clock")
    const [adjustedFrom, rawFrom] = [monotonicNow(), raw()]
    while (elapsed(adjustedFrom, monotonicNow()) < 50);
    const [adjusted, passed] = [elapsed(adjustedFrom, monotonicNow()), elapsed(rawFrom, raw())]
    expect(passed / adjusted).toBeGreaterThan(0.8)
    expect(passed / adjusted).toBeLessThan(1.2)
  })

  it("is the adjusted one where the C library cannot be called, and deadlines stay as they are", () => {
    const clock = new RightsClock(rawClock(undefined))
    expect(clock.source).toBe("monotonic")
    expect(clock.handedOver(instant(400))).toBe(400)
    expect(clock.compare()).toBeLessThanOrEqual(0)
    expect(clock.adjustment).toBe(0)
  })
})

describe("[Q6] services, the gate and the control process", () => {
  it("get deadlines on the adjusted clock", () => {
    const { clock, raw, adjusted } = new Machine()
    const service = serviceName("ledger")
    const deadline = instant(raw + 400)
    const theirs = adjusted + 400 * (1 - slowdownMax)
    const lease = { kind: "write-lease", service, epoch: "0.0.1.3", deadline } as const
    expect(forOthers(lease, clock)).toEqual({ ...lease, deadline: theirs })
    const start = { ...lease, kind: "start-service", operation: 1 } as const
    expect(forOthers(start, clock)).toEqual({ ...start, deadline: theirs })
    const closed = { ...lease, deadline: undefined }
    expect(forOthers(closed, clock)).toEqual(closed)
    const fence = { kind: "fence-node", operation: 2, node: nodeId(2) } as const
    expect(forOthers(fence, clock)).toBe(fence)
  })

  it("get equal deadlines for equal rights in one step, and never later ones than a new reading gives", () => {
    const machine = new Machine()
    const deadline = instant(machine.raw + 400)
    const step = machine.clock.forOneStep()
    const first = step.handedOver(deadline)
    machine.pass(5, 1)
    expect(step.handedOver(deadline)).toBe(first)
    expect(elapsed(first, machine.clock.forOneStep().handedOver(deadline))).toBeGreaterThan(0)
  })

  it("get an earlier deadline, never a later one, if the process is paused between the two readings", () => {
    const machine = new Machine()
    machine.pause = 150
    const end = machine.clock.handedOver(instant(machine.raw + 400))
    expect(elapsed(adjustedInstant(70_000), end)).toBeCloseTo(250 * (1 - slowdownMax))
  })
})

describe("the pace of the adjusted clock", () => {
  it("is measured between two calls of `compare`, and timers are set by it", () => {
    const machine = new Machine()
    machine.pass(1_000, 0.9)
    expect(machine.clock.compare()).toBeCloseTo(100_000, -1)
    expect(machine.clock.adjustment).toBe(-100_000)
    expect(machine.clock.timerFor(200)).toBeCloseTo(180)
    machine.pass(1_000, 1)
    machine.clock.compare()
    expect(machine.clock.timerFor(200)).toBeCloseTo(200)
  })

  it("is not known after a pause between the readings, and the last one stays", () => {
    const machine = new Machine()
    machine.pass(1_000, 0.9)
    machine.clock.compare()
    machine.pause = 300
    machine.pass(1_000, 1)
    expect(machine.clock.compare(), "it was not certainly slower").toBeLessThanOrEqual(0)
    expect(machine.clock.adjustment).toBe(-100_000)
  })
})

it("a reading of the adjusted clock from a moment ago is found on the raw one", () => {
  const machine = new Machine()
  const [adjusted, raw] = [adjustedInstant(machine.adjusted), machine.raw]
  machine.pass(20, 1)
  expect(machine.clock.rawAt(adjusted)).toBe(raw)
})
