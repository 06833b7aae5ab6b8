/**
 * Computes the statistics of one link, for each direction, from a series of pings. Pure.
 *
 * Each answer names the earlier pings that arrived, so it is known whether a ping or its answer was lost. The
 * two nodes have no common clock, but variation in one-way delay can still be measured once the steady drift
 * between the two clocks is removed.
 */
import type { LinkThresholds } from "../../../protocol/configuration/cluster.ts"
import { lossMax } from "../../../protocol/frames/frame.ts"
import { pingClockPeriod } from "../../core/link/pings.ts"
import type { Echo } from "../../core/step/effects.ts"

/** One ping over one link. */
export interface Sample {
  readonly id: number
  readonly echo: Echo | undefined
}

export interface DirectionFigures {
  /** Share of the frames that were lost, from 0 to 1. */
  readonly loss: number
  /** Standard deviation of the one-way delay, in ms. Undefined with fewer than three answers. */
  readonly jitter: number | undefined
  /** `good`, or the thresholds that are exceeded. */
  readonly verdict: string
}

export interface LinkFigures {
  readonly there: DirectionFigures
  readonly back: DirectionFigures
  /** In ms. Undefined without an answer. */
  readonly roundTrip: { readonly median: number; readonly worst: number } | undefined
}

export function figuresOf(samples: readonly Sample[], thresholds: LinkThresholds): LinkFigures {
  const answered = samples.flatMap(({ id, echo }) => (echo === undefined ? [] : [{ id, echo }]))
  if (answered.length === 0) {
    const silent = { loss: 1, jitter: undefined, verdict: "no answer" }
    return { there: silent, back: silent, roundTrip: undefined }
  }
  const arrived = samples.filter(({ id }) => hasArrived(id, answered))
  const trips = answered.map(({ echo }) => echo.received - echo.sent).toSorted((a, b) => a - b)
  const roundTrip = { median: trips[trips.length >> 1] ?? 0, worst: trips.at(-1) ?? 0 }
  const echoes = unwrapped(answered.map(({ echo }) => echo))
  const there = echoes.map((echo) => ({ at: echo.sent, value: echo.answered - echo.sent }))
  const back = echoes.map((echo) => ({ at: echo.sent, value: echo.received - echo.answered }))
  const judged = (lost: number, of: number, jitter: number | undefined): DirectionFigures => {
    const loss = lost / of
    return { loss, jitter, verdict: linkRating(loss, jitter, roundTrip.median, thresholds) }
  }
  return {
    there: judged(samples.length - arrived.length, samples.length, deviation(there)),
    back: judged(arrived.length - answered.length, arrived.length, deviation(back)),
    roundTrip,
  }
}

/** The other node's time may wrap during the series. It is continued from the first answer. */
function unwrapped(echoes: readonly Echo[]): readonly Echo[] {
  const first = echoes[0]?.answered ?? 0
  return echoes.map((echo) => {
    const wraps = Math.round((first - echo.answered) / pingClockPeriod)
    return { ...echo, answered: echo.answered + wraps * pingClockPeriod }
  })
}

/** A ping without any later answer is treated as lost in the outbound direction. */
function hasArrived(id: number, answered: readonly { readonly id: number; readonly echo: Echo }[]): boolean {
  return answered.some(({ id: later, echo }) => {
    const back = later - 1 - id
    return later === id || (back >= 0 && back < 32 && Math.floor(echo.before / 2 ** back) % 2 === 1)
  })
}

function linkRating(
  loss: number,
  jitter: number | undefined,
  roundTrip: number,
  { jitter: jitterMax, lossPpm, rtt }: LinkThresholds,
): string {
  const faults = [
    ...(loss * lossMax > lossPpm ? [`loses more than ${(100 * lossPpm) / lossMax} %`] : []),
    ...(jitter !== undefined && jitter >= jitterMax ? [`jitter of ${jitterMax} ms or more`] : []),
    ...(roundTrip >= rtt ? [`round trip of ${rtt} ms or more`] : []),
  ]
  return faults.length === 0 ? "good" : faults.join(", ")
}

/** Standard deviation from the straight line through the values, because two clocks drift steadily apart. */
function deviation(points: readonly { readonly at: number; readonly value: number }[]): number | undefined {
  const { length } = points
  if (length < 3) return undefined
  const mean = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0) / length
  const middle = mean(points.map(({ at }) => at))
  const level = mean(points.map(({ value }) => value))
  const width = mean(points.map(({ at }) => (at - middle) ** 2))
  const slope = width === 0 ? 0 : mean(points.map(({ at, value }) => (at - middle) * (value - level))) / width
  const rest = points.map(({ at, value }) => (value - level - slope * (at - middle)) ** 2)
  return Math.sqrt((mean(rest) * length) / (length - 2))
}
