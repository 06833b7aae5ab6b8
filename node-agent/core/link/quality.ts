/**
 * The level of a link (SPEC LN4, LN5), from its silence, loss, jitter and round trip, each with a threshold.
 * Pure.
 *
 * Silence is measured in checks, not time, because a node that was paused has checked only once since.
 */
import type { LinkThresholds } from "../../../protocol/configuration/cluster.ts"
import { lossMax } from "../../../protocol/frames/frame.ts"
import { type Millis, millis } from "../../../protocol/units.ts"
import type { Link, LinkLevel } from "./state.ts"

/** Checks without a frame, where one is due at each check. A single check may fall between two frames. */
const silentQuiet = 2

const silentDown = 4

export interface LinkQuality {
  readonly level: LinkLevel
  /** Text for operators; empty for `up`. */
  readonly reason: string
}

const good: LinkQuality = { level: "up", reason: "" }

/** Judges a link by incoming frames alone. A frame is due every `stride` checks. */
export function judgeIncoming(
  link: Pick<Link, "silent" | "expected" | "lost" | "samples" | "jitter" | "rtt" | "incoming">,
  thresholds: LinkThresholds,
  stride: number,
): LinkQuality {
  if (link.silent >= silentDown * stride) return { level: "down", reason: "no frames arrive" }
  const jitter = link.samples.length < samplesMin ? 0 : link.jitter
  const rtt = link.samples.length < samplesMin ? 0 : (link.rtt ?? 0)
  const wasGood = link.incoming === "up" || link.incoming === "quiet"
  const share = wasGood ? 1 : betterShare
  const jitterReason = (): string => `jitter ${figure(jitter)} ms`
  if (jitter >= thresholds.jitterCritical * share) return { level: "alarming", reason: jitterReason() }
  if (isLossBeyond(link, thresholds.lossPpm, wasGood))
    return { level: "suspect", reason: `loss ${figure((100 * link.lost) / link.expected)} %` }
  if (rtt >= thresholds.rtt * share) return { level: "suspect", reason: `round trip ${figure(rtt)} ms` }
  if (jitter >= thresholds.jitter * share) return { level: "suspect", reason: jitterReason() }
  return link.silent >= silentQuiet * stride ? { level: "quiet", reason: "frames are missing" } : good
}

/** Hysteresis: a suspect link recovers only below this fraction of a threshold, so that it does not flap. */
const betterShare = 0.8

/** Rates both directions (SPEC LN4.2): the worse of this node's and the peer's measurements wins. */
export function judgeLink(
  incoming: LinkQuality,
  peerReport: Link["peerReport"],
  thresholds: LinkThresholds,
): LinkQuality {
  if (incoming.level === "down" || peerReport === undefined || peerReport.state === "up") return incoming
  if (peerReport.state === "down") return { level: "down", reason: "no frames arrive at the peer" }
  if (incoming.level !== "up") return incoming
  if (peerReport.jitter >= thresholds.jitterCritical)
    return { level: "alarming", reason: `the peer measures jitter ${figure(peerReport.jitter)} ms` }
  const seen =
    peerReport.loss >= thresholds.lossPpm ? ` (loss ${figure((100 * peerReport.loss) / lossMax)} %)` : ""
  return { level: "suspect", reason: `the peer finds the link suspect${seen}` }
}

/**
 * Whether more frames are lost than the threshold allows.
 *
 * While the link is good, the loss must also exceed two standard deviations plus the frames that a probe may
 * have overtaken.
 */
function isLossBeyond(
  { expected, lost }: Pick<Link, "expected" | "lost">,
  ppm: number,
  wasGood: boolean,
): boolean {
  const usual = (expected * ppm) / lossMax
  return lost > (wasGood ? usual + 2 * Math.sqrt(usual) + inFlightMax : usual)
}

const inFlightMax = 3

/** The loss that is kept across a change of ring. A few frames may only have changed places with a probe. */
export function withoutReordering(lost: number): number {
  return lost <= inFlightMax ? 0 : lost
}

/** Number of round trips that are kept. With fewer than `samplesMin`, the values are shown but not rated. */
const samplesMax = 16

const samplesMin = 8

/**
 * Adds a round trip. Returns the medians of the latest round trips and of their successive differences.
 *
 * A node that pauses makes some round trips long, which says nothing about its links. Mean deviations (RFC
 * 3550, RFC 6298) would show such a pause for a minute.
 */
export function withSample(
  samples: readonly Millis[],
  sample: Millis,
): Pick<Link, "samples" | "rtt" | "jitter"> {
  const latest = [...samples, sample].slice(-samplesMax)
  const differences = latest.slice(1).map((each, index) => Math.abs(each - (latest[index] ?? each)))
  return { samples: latest, rtt: millis(median(latest)), jitter: millis(median(differences)) }
}

function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  const middle = Math.floor(sorted.length / 2)
  const upper = sorted[middle] ?? 0
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? 0) + upper) / 2
}

/** The counts are halved after this many frames. Old losses fade, and 0.1 % still differs from 0.2 %. */
const lossWindow = 10_000

/** Spare links carry few frames, and would show a fault for an hour after it has cleared. */
export const spareLossWindow = 32

/** Updates the loss. The peer had sent `sent` frames in total when it sent this count. */
export function compareCounts(
  link: Pick<Link, "compared" | "expected" | "lost" | "received">,
  sent: number,
  window: number = lossWindow,
): Pick<Link, "compared" | "expected" | "lost"> {
  const { compared, received } = link
  const now = { sent, received }
  if (compared === undefined) return { compared: now, expected: link.expected, lost: link.lost }
  const due = sent - compared.sent
  // Losses around a change of ring are not counted. But frames that the last probe overtook were not lost.
  if (compared.isFromFormerRing) {
    const late = due > 0 ? Math.max(received - compared.received - due, 0) : 0
    return { compared: now, expected: link.expected, lost: withoutReordering(link.lost - late) }
  }
  // A later count overtook this one and already contained all that it says.
  if (due <= 0) return { compared, expected: link.expected, lost: link.lost }
  const expected = link.expected + due
  // Briefly negative if a frame arrives that was already counted as lost.
  const lost = link.lost + due - (received - compared.received)
  const share = expected > window ? 0.5 : 1
  return { compared: now, expected: expected * share, lost: lost * share }
}

function figure(value: number): string {
  return String(Math.round(value * 100) / 100)
}
