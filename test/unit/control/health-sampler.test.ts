import { describe, expect, it } from "vitest"
import {
  healthSampler,
  loadBetween,
  parseMemoryPressure,
  parseProcessorTimes,
} from "../../../node-agent/control/health-sampler.ts"
import { adjustedInstant, after, millis } from "../../../protocol/units.ts"
import { eventually } from "./fixtures.ts"

describe("samples", () => {
  it("have what the clocks showed once for each answer of the time daemon", async () => {
    let now = adjustedInstant(1_000)
    const sampler = healthSampler(() => now)
    const next = () => {
      now = after(now, millis(2_000))
      return sampler()?.clockAsked?.monotonic
    }
    await eventually(next)
    expect(Array.from({ length: 10 }, next).filter((each) => each !== undefined)).toEqual([])
  })
})

describe("CPU load", () => {
  it("is the time that was neither idle nor spent waiting for a disk", () => {
    const before = parseProcessorTimes("cpu  100 0 100 800 0 0 0 0 0 0\ncpu0 1 2 3\n")
    const now = parseProcessorTimes("cpu  130 0 110 840 20 0 0 0 0 0\n")
    expect(loadBetween(before, now)).toBe(40)
    expect(loadBetween(now, now)).toBe(0)
  })
})

describe("memory pressure", () => {
  it("is the share of time in which a task waited for memory", () => {
    expect(
      parseMemoryPressure("some avg10=12.60 avg60=1.00 avg300=0.10 total=5\nfull avg10=0.00", undefined),
    ).toBe(13)
  })

  it("is the share of used memory on kernels without PSI", () => {
    expect(parseMemoryPressure(undefined, "MemTotal:  1000 kB\nMemFree: 1 kB\nMemAvailable:  250 kB\n")).toBe(
      75,
    )
    expect(parseMemoryPressure(undefined, undefined)).toBe(0)
  })
})
