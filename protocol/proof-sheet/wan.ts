/**
 * What the timings between sites require of the WAN and the witness, and what they cost (SPEC M12, W16).
 * Tests compare each figure with simulated clusters.
 */

import {
  firstTicketTtl,
  leaseRenewal,
  postTimeout,
  voteRenewal,
  wakingShare,
} from "../configuration/checks/timings.ts"
import type { ClusterConfig } from "../configuration/cluster.ts"
import { metroTimings } from "../configuration/profiles.ts"
import { isWitnessVoter } from "../configuration/votes.ts"
import { restMax } from "../handover.ts"
import { assumed, orderTime } from "./durations.ts"
import { degradedUse, type WitnessUse } from "./workers-plan.ts"

/** In ms. On a longer path, a silent site is noticed too late to wake the witness's vote early. */
const metroRoundTrip = 50
/** In ms. Agents discard a reply that takes much longer. */
const answerMax = 10_000

/** The longest WAN round trip in ms with which each vote of a site arrives before the next is requested. */
export function slowestWan(config: ClusterConfig): number {
  const { timings: t, wanProfile } = config
  const longest = Math.max(0, Math.floor(voteRenewal(t) - orderTime(config) - t.lateness))
  return wanProfile === "metro" ? Math.min(longest, metroRoundTrip) : longest
}

function assumedRoundTrip(config: ClusterConfig): number {
  return Math.min(slowestWan(config), 2 * assumed.wanDelay)
}

/**
 * The longest time in ms that the witness may take for each answer, without a pause in a healthy cluster
 * whose WAN is cut in both directions. Undefined if the witness votes for no ticket.
 */
export function slowestWitness(
  config: ClusterConfig,
  roundTrip = assumedRoundTrip(config),
): number | undefined {
  const { timings: t, tickets, nodes } = config
  const sites = tickets.flatMap(({ name, sites }) => (isWitnessVoter(config, name) ? sites : []))
  if (sites.length === 0) return undefined
  const renewal = voteRenewal(t)
  // Times count from the last request that the other site answered.
  const atRenewal = Math.ceil(((1 - wakingShare.heard) * t.mandateTtl) / renewal) * renewal
  const atSilence = Math.max((1 - wakingShare.silent) * t.mandateTtl, renewal + roundTrip + t.wanSilent)
  const waking = t.mandateTtl - Math.min(atRenewal, atSilence)
  // Votes stay brief until two slow answers have arrived (SPEC W31).
  const ttl = firstTicketTtl(config)
  // A renewal needs the tag of the previous answer (SPEC W4), and may wait for a post that lacks it.
  const renewing = Math.min((ttl - postTimeout - renewal) / 2, ttl / 2 - renewal)
  const sustained = Math.max(renewing, ttl / 3 - renewal)
  const hasRing = sites.some((site) => nodes.filter((node) => node.site === site).length > 1)
  const toOwner = (hasRing ? orderTime(config) : 0) + t.lateness + restMax
  const limit = Math.min(waking, sustained, answerMax) * (1 - t.rho)
  return Math.max(0, Math.floor(limit - toOwner))
}

/** The longest WAN outage in ms that never wakes the witness's vote: it costs one vote at most. */
export function harmlessOutage(config: ClusterConfig): number {
  const { timings } = config
  return Math.max(0, Math.floor(voteRenewal(timings) - assumedRoundTrip(config) - orderTime(config)))
}

/** Datagrams per second between all sites together: heartbeats, requests for votes, and their answers. */
export function wanDatagrams({ timings, sites, nodes, tickets, services }: ClusterConfig): number {
  const reports = 1 + services.filter(({ replicas }) => replicas === true).length
  const heartbeats = (reports * (sites.length - 1) * nodes.length) / timings.wanHeartbeat
  const votes = tickets.flatMap(({ sites: [, ...others] }) =>
    others.map((name) => (nodes.filter(({ site }) => site === name).length + 1) / voteRenewal(timings)),
  )
  return 1_000 * votes.reduce((sum, each) => sum + each, heartbeats)
}

/** Daily use of the witness while the WAN is cut, and while it flaps so that each site always has news. */
export function witnessUseWithoutWan(
  config: ClusterConfig,
): Readonly<Record<"cut" | "flapping", WitnessUse>> {
  const { timings } = config
  return {
    cut: degradedUse(config, Math.max(timings.summaryInterval, leaseRenewal(timings))),
    flapping: degradedUse(config, timings.summaryInterval),
  }
}

/** The same cluster with `wan_profile = "metro"`, and no key that overrides it. */
export function asMetro(config: ClusterConfig): ClusterConfig {
  return { ...config, wanProfile: "metro", timings: { ...config.timings, ...metroTimings } }
}
