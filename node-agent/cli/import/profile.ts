/**
 * Chooses the profile and timings of a draft from the pauses that the old cluster tolerated. Its operator may
 * never have noticed that a snapshot or a backup stalls a machine, so the draft must not be stricter.
 */
import type { Timings } from "../../../protocol/configuration/cluster.ts"
import { profiles, timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { leastFor, roundedUp } from "../../../protocol/proof-sheet/lease-advice.ts"
import { millis } from "../../../protocol/units.ts"

export interface Tolerance {
  /** Undefined for the default. */
  readonly profile: "relaxed" | undefined
  /** The keys of `[timings]`. Undefined if the profile is enough. */
  readonly timings: Readonly<Record<string, number>> | undefined
  /** For the ledger entries of the old timings. */
  readonly reason: string
  /** For the questions of the draft: how to get a faster failover. */
  readonly questions: readonly string[]
}

/** The longest pause of a node or the network, in ms, that never ends a membership (SPEC R3). */
export function toleratedPause({ misses, retransmit }: Timings): number {
  return misses * retransmit
}

/** In ms. A longer pause would need more than the longest lease (SPEC T16). */
const pauseMax = 55_000
const missesMax = 10

/** `pause` is the silence in ms after which the old cluster took over. */
export function toleranceFor(pause: number): Tolerance {
  if (pause <= toleratedPause(profiles.industrial)) {
    const reason = `the default profile, which tolerates a pause of ${toleratedPause(profiles.industrial)} ms`
    return { profile: undefined, timings: undefined, reason, questions: [] }
  }
  const isProfileEnough = pause <= toleratedPause(profiles.relaxed)
  const timings = isProfileEnough ? profiles.relaxed : timingsFor(Math.min(pause, pauseMax))
  const settings = `profile = "relaxed"${isProfileEnough ? "" : " and [timings]"}`
  const tolerated = `a pause of ${seconds(toleratedPause(timings))}`
  const question =
    `the old cluster took over after ${seconds(pause)} of silence, and the draft tolerates ${tolerated}` +
    `${pause > pauseMax ? ", which is the maximum" : ""}. If the machines never pause, for example for ` +
    `snapshots, delete ${settings} from the draft. The default profile, industrial, notices a lost node within half a second.`
  return {
    profile: "relaxed",
    timings: isProfileEnough ? undefined : keysOf(timings),
    reason: `${settings}, to tolerate ${tolerated}`,
    questions: [question],
  }
}

/** More retransmissions come before slower ones, so that a lost datagram still costs little time. */
function timingsFor(pause: number): Timings {
  const { relaxed } = profiles
  const misses = Math.min(Math.ceil(pause / relaxed.retransmit), missesMax)
  const retransmit = roundedUp(Math.max(pause / misses, relaxed.retransmit), 10)
  const detection = { ...relaxed, misses, retransmit }
  const ring = {
    ...detection,
    lease: roundedUp(leastFor("T1", detection), 100),
    gatherWait: millis(Math.max(relaxed.gatherWait, leastFor("T4", detection))),
  }
  return {
    ...ring,
    voiceTtl: roundedUp(Math.max(timingsOfNewClusters.voice_ttl_ms, leastFor("T10", ring)), 1_000),
    // T11 counts a renewal, which is slowest with a long TTL.
    mandateTtl: roundedUp(leastFor("T11", { ...ring, mandateTtl: millis(8 * ring.renewal) }), 1_000),
  }
}

function keysOf(timings: Timings): Readonly<Record<string, number>> {
  return {
    retransmit_ms: timings.retransmit,
    misses: timings.misses,
    lease_ms: timings.lease,
    gather_wait_ms: timings.gatherWait,
    voice_ttl_ms: timings.voiceTtl,
    mandate_ttl_ms: timings.mandateTtl,
  }
}

function seconds(time: number): string {
  return `${Math.round(time / 10) / 100} s`
}
