import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { type Floods, Intake, shutTime } from "../../../../node-agent/host/datagrams/intake.ts"
import { passNone } from "../../../../node-agent/host/datagrams/socket-filter.ts"
import { adjustedInstant, after, millis } from "../../../../protocol/units.ts"
import { sealedDatagram } from "../../control/fixtures.ts"

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

/** Cost in ms of a datagram that is refused after `spent` ms. */
const [spent, cost] = [0.025, 0.03]
const affordable = Math.ceil(10 / cost)

function intakeOf(floods: Floods = { shut: 0 }) {
  let now = adjustedInstant(1_000)
  let changes = 0
  const reported: string[] = []
  const intake = new Intake({
    floods,
    now: () => now,
    changed: () => {
      changes += 1
    },
    flooded: () => reported.push("flooded"),
  })
  return {
    intake,
    told: reported,
    /** The last filter that the kernel got. */
    filter: () => {
      if (intake.passes === undefined) return "none"
      expect(changes).toBeGreaterThan(0)
      return intake.passes === passNone ? "nothing" : "narrow"
    },
    pass: (wait: number) => {
      now = after(now, millis(wait))
      vi.advanceTimersByTime(wait)
    },
    /** Offers `count` datagrams that will be refused, and returns how many are opened. */
    refuse: (count: number, counter = 1_000_000) =>
      Array.from({ length: count }).filter(() => {
        const isAdmitted = intake.admits(sealedDatagram({ counter }))
        if (isAdmitted) intake.refused(spent)
        return isAdmitted
      }).length,
  }
}

describe("[LN11] of the datagrams from one source", () => {
  it("all are opened as long as they are accepted", () => {
    const { intake, filter } = intakeOf()
    for (let counter = 1; counter <= 10_000; counter++) {
      const datagram = sealedDatagram({ counter })
      expect(intake.admits(datagram)).toBe(true)
      intake.taken(datagram)
    }
    expect(filter()).toBe("none")
  })

  it("refused ones get ten milliseconds, then the socket is shut and later opened again", () => {
    const { refuse, filter, pass } = intakeOf()
    expect(refuse(1_000)).toBe(affordable)
    expect(filter()).toBe("narrow")
    pass(shutTime - 1)
    expect(refuse(1_000)).toBe(0)
    pass(1)
    expect(filter()).toBe("none")
    expect(refuse(1_000)).toBe(affordable)
  })

  it("refused ones get at most a quarter of the time in the long run", () => {
    const { refuse, told, pass } = intakeOf()
    for (let n = 0; n < 1_000; n++) {
      expect(refuse(8)).toBe(8)
      pass(1)
    }
    expect(told).toEqual([])
    for (let n = 0; n < 1_000; n++) {
      refuse(10)
      pass(1)
    }
    expect(told).toEqual(["flooded"])
  })

  it("those that continue the last accepted frame are opened while the socket is shut", () => {
    const { intake, refuse, filter } = intakeOf()
    intake.taken(sealedDatagram({ counter: 70 }))
    refuse(1_000)
    expect(intake.admits(sealedDatagram({ counter: 70 }))).toBe(false)
    expect(intake.admits(sealedDatagram({ counter: 71 }))).toBe(true)
    intake.taken(sealedDatagram({ counter: 71 }))
    expect(intake.admits(sealedDatagram({ counter: 71 }))).toBe(false)
    expect(intake.admits(sealedDatagram({ counter: 72 }))).toBe(true)
    expect(filter()).toBe("narrow")
  })

  it("forged continuations shut the socket completely after the same time again", () => {
    const { intake, refuse, filter, pass } = intakeOf()
    intake.taken(sealedDatagram({ counter: 70 }))
    refuse(1_000)
    expect(refuse(1_000, 80)).toBeGreaterThanOrEqual(affordable - 1)
    expect(filter()).toBe("nothing")
    expect(intake.admits(sealedDatagram({ counter: 71 }))).toBe(false)
    pass(shutTime)
    expect(filter()).toBe("none")
    expect(intake.admits(sealedDatagram({ counter: 71 }))).toBe(true)
  })

  it("a pause of the machine does not count for the datagram that is being opened", () => {
    const { intake, refuse } = intakeOf()
    intake.refused(5_000)
    expect(refuse(1_000)).toBeGreaterThan(affordable / 2)
  })

  it("sockets stay shut longer if more of them are shut, so many floods cost as little as a few", () => {
    const floods = { shut: 0 }
    const sources = Array.from({ length: 5 }, () => intakeOf(floods))
    for (const { refuse } of sources) refuse(1_000)
    expect(floods.shut).toBe(5)
    const [first, , , , last] = sources
    first?.pass(5 * shutTime - 1)
    expect([first?.filter(), last?.filter()]).toEqual(["none", "narrow"])
    first?.pass(1)
    expect(last?.filter()).toBe("none")
    expect(floods.shut).toBe(0)
  })

  it("a flood is logged once, and again after ten seconds without one", () => {
    const { refuse, told, pass } = intakeOf()
    for (let n = 0; n < 50; n++) {
      refuse(1_000)
      pass(shutTime)
    }
    expect(told).toEqual(["flooded"])
    pass(10_001)
    refuse(1_000)
    expect(told).toEqual(["flooded", "flooded"])
  })

  it("a closed socket is no longer treated as shut", () => {
    const floods = { shut: 0 }
    const { intake, refuse, filter, pass } = intakeOf(floods)
    refuse(1_000)
    intake.end()
    intake.end()
    expect(floods.shut).toBe(0)
    expect(refuse(10)).toBe(10)
    pass(10 * shutTime)
    expect(filter()).toBe("none")
    expect(floods.shut).toBe(0)
  })
})
