import { describe, expect, it } from "vitest"
import { loadNative } from "../../../node-agent/host/kernel/native.ts"
import { machineClocks, SuspendWatch } from "../../../node-agent/realtime/suspend-watch.ts"

/** The clocks of a machine in ms. Each reading takes a moment. */
class Machine {
  monotonicNow = 5_000
  sleptBefore = 700
  /** Time that passes between two readings while the process is paused. */
  pause = 0.001
  readonly resolution: number

  constructor(resolution = 0) {
    this.resolution = resolution
  }

  readonly monotonic = () => {
    this.monotonicNow += this.pause
    return this.monotonicNow
  }

  readonly boottime = () => {
    this.monotonicNow += this.pause
    const now = this.monotonicNow + this.sleptBefore
    return this.resolution === 0 ? now : Math.floor(now / this.resolution) * this.resolution
  }
}

describe("[H13] suspend", () => {
  it("is reported once, with its duration", () => {
    const machine = new Machine()
    const watch = new SuspendWatch(machine)
    expect(watch.check()).toBeUndefined()
    machine.monotonicNow += 60_000
    expect(watch.check()).toBeUndefined()
    machine.sleptBefore += 1_234
    expect(watch.check()).toBeCloseTo(1_234, 1)
    expect(watch.check()).toBeUndefined()
    machine.sleptBefore += 2
    expect(watch.check()).toBeCloseTo(2, 1)
  })

  it("is not reported if the process is paused between its readings", () => {
    const machine = new Machine()
    machine.pause = 40
    const watch = new SuspendWatch(machine)
    for (const pause of [0.001, 900, 3, 0, 70_000, 0.001]) {
      machine.pause = pause
      expect(watch.check()).toBeUndefined()
    }
    machine.sleptBefore += 500
    expect(watch.check()).toBeCloseTo(500, 1)
  })

  it("is also seen with a coarse clock, if it is longer than the resolution", () => {
    const machine = new Machine(10)
    const watch = new SuspendWatch(machine)
    for (let count = 0; count < 1_000; count += 1) {
      machine.monotonicNow += 3.7
      expect(watch.check()).toBeUndefined()
    }
    machine.sleptBefore += 100
    expect(watch.check()).toBeGreaterThan(75)
  })

  it("is not reported on this machine, which was not suspended", async () => {
    const native = await loadNative()
    for (const clocks of [
      machineClocks(native.kind === "ok" ? native.value : undefined),
      machineClocks(undefined),
    ]) {
      const watch = new SuspendWatch(clocks)
      for (let count = 0; count < 2_000; count += 1) expect(watch.check()).toBeUndefined()
    }
  })
})
