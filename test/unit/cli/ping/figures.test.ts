import { describe, expect, it } from "vitest"
import { figuresOf, type Sample } from "../../../../node-agent/cli/ping/figures.ts"
import { pingClockPeriod } from "../../../../node-agent/core/link/pings.ts"
import { linkThresholds } from "../../../../protocol/configuration/profiles.ts"

/** Pings 100 ms apart over a link that takes 1 ms each way. The other clock is 1 hour ahead and runs 0.1 % fast. */
function samples(
  count: number,
  { lostThere = [], lostBack = [], delay = () => 0 }: Partial<Faults> = {},
): readonly Sample[] {
  const arrived = new Set<number>()
  return Array.from({ length: count }, (_, index): Sample => {
    const id = 40 + index
    const sent = 100 * index
    const at = sent + 1 + delay(index)
    const before = [...arrived].reduce(
      (bits, each) => bits + (id - 1 - each < 32 ? 2 ** (id - 1 - each) : 0),
      0,
    )
    if (lostThere.includes(index)) return { id, echo: undefined }
    arrived.add(id)
    if (lostBack.includes(index)) return { id, echo: undefined }
    return { id, echo: { sent, answered: 3_600_000 + 1.001 * at, received: at + 1, before } }
  })
}

interface Faults {
  readonly lostThere: readonly number[]
  readonly lostBack: readonly number[]
  readonly delay: (index: number) => number
}

describe("figures of a link", () => {
  it("are the same if the other node's time wraps during the series", () => {
    const wrapping = samples(50).map(({ id, echo }) => ({
      id,
      echo: echo && { ...echo, answered: (echo.answered - 3_602_000 + pingClockPeriod) % pingClockPeriod },
    }))
    const { there, back } = figuresOf(wrapping, linkThresholds)
    expect(there.jitter).toBeCloseTo(0, 3)
    expect(back.jitter).toBeCloseTo(0, 3)
  })

  it("are zero jitter and no loss on a steady link, whatever the other clock shows and however it drifts", () => {
    const { there, back, roundTrip } = figuresOf(samples(50), linkThresholds)
    expect(there).toMatchObject({ loss: 0, verdict: "good" })
    expect(back).toMatchObject({ loss: 0, verdict: "good" })
    expect(there.jitter).toBeCloseTo(0, 6)
    expect(back.jitter).toBeCloseTo(0, 6)
    expect(roundTrip).toEqual({ median: 2, worst: 2 })
  })

  it("tell where frames were lost", () => {
    const lost = figuresOf(samples(40, { lostThere: [3, 9], lostBack: [5] }), linkThresholds)
    expect(lost.there).toMatchObject({ loss: 2 / 40, verdict: "loses more than 0.1 %" })
    expect(lost.back).toMatchObject({ loss: 1 / 38, verdict: "loses more than 0.1 %" })
  })

  it("tell which way has jitter: its standard deviation", () => {
    const { there, back } = figuresOf(
      samples(400, { delay: (index) => (index % 2 === 0 ? 0 : 16) }),
      linkThresholds,
    )
    expect(there.jitter).toBeCloseTo(8, 1)
    expect(there.verdict).toBe("jitter of 5 ms or more")
    expect(back).toMatchObject({ verdict: "good" })
  })

  it("are missing where nothing came back", () => {
    const all = Array.from({ length: 5 }, (_, index) => index)
    const { there, back, roundTrip } = figuresOf(samples(5, { lostBack: all }), linkThresholds)
    expect([there, back]).toEqual([
      { loss: 1, jitter: undefined, verdict: "no answer" },
      { loss: 1, jitter: undefined, verdict: "no answer" },
    ])
    expect(roundTrip).toBeUndefined()
  })
})
