import { describe, expect, it } from "vitest"
import { RateWatch } from "../../../node-agent/realtime/rate-watch.ts"
import { instant, wallTime } from "../../../protocol/units.ts"

const minute = 60_000

/** A machine whose hardware clock is fast by `ppm`. A time daemon says how far the wall clock is off. */
class Machine {
  readonly watch = new RateWatch()
  readonly #ppm: number
  /** True time and the reading of the hardware clock. */
  #time = 1_800_000_000_000
  #hardware = 70_000

  constructor(ppm: number) {
    this.#ppm = ppm
  }

  /** The wall clock is off by `deviation` ms, and the daemon reports the given offset. */
  pass(minutes: number, deviation = 0, reported = deviation): number | undefined {
    this.#time += minutes * minute
    this.#hardware += minutes * minute * (1 + this.#ppm / 1e6)
    const wall = wallTime(this.#time + deviation)
    this.watch.note({ at: instant(this.#hardware), wall, deviation: reported })
    return this.watch.errorPpm
  }

  suspend(minutes: number): void {
    this.#time += minutes * minute
    this.watch.restart()
  }
}

describe("[A15] the rate of the hardware clock", () => {
  it.each([
    [-2500, -2506],
    [0, 0],
    [60, 60],
    [2500, 2494],
  ])("is measured over an hour: %i ppm", (ppm, found) => {
    const machine = new Machine(ppm)
    expect(machine.pass(0)).toBeUndefined()
    expect(machine.pass(59)).toBeUndefined()
    expect(machine.pass(2)).toBe(found)
  })

  it("is not that of a wall clock which is corrected for an hour, or longer", () => {
    const machine = new Machine(20)
    machine.pass(0)
    for (let left = 300_000; left > 0; left -= 5_000) expect(machine.pass(1, left)).toBeUndefined()
    expect(machine.pass(1)).toBe(20)
  })

  it("is certain only beyond what the wall clock was off", () => {
    const machine = new Machine(0)
    machine.pass(0, 300)
    expect(machine.pass(61, -300)).toBe(0)
    expect(machine.pass(61, 0, 200), "corrected since the daemon asked").toBe(0)
  })

  it("is measured again after a suspend", () => {
    const machine = new Machine(0)
    machine.pass(0)
    machine.suspend(30)
    expect(machine.pass(61)).toBeUndefined()
    expect(machine.pass(61)).toBe(0)
  })
})
