/**
 * The defaults of the configuration with their reasons: the timings of the profiles, the ports, and
 * the defaults of services. `timings.ts` has the inequalities between the
 * timings (SPEC T). The figures on lateness were measured on a loaded guest with two CPUs.
 */

import { type Millis, millis } from "../units.ts"
import type { ClusterConfig, LinkThresholds, ProfileName, Timings } from "./cluster.ts"

/** Leases between sites and at the witness depend on the speed of the Internet, not on the ring. */
const betweenSites = {
  /**
   * 1000 ppm: a crystal is within 100 ppm, and the kernel measures its rate at boot within 500 ppm. Time
   * daemons add no error, because they do not adjust the clock that measures leases (SPEC Q2).
   */
  rho: 0.001,
  /**
   * 10 s. This vote matters while half a site depends on it, often for hours until a node is repaired. So it
   * should outlast the seconds in which the witness moves or is deployed; a renewal every 2 s leaves it 8 s.
   * The price is paid only if that half then fails too, because the other half has to wait for TTL'. 10 s
   * also lets `summaryInterval` grow to a third of the TTL near the quota of the free plan.
   */
  voiceTtl: millis(10_000),
  /**
   * 10 s: twice the time after which a silent site is reported. New clusters get other values in their
   * files (`timingsOfNewClusters`). These defaults stay, because they are part of the checksum of each
   * configuration that leaves them out (SPEC C10).
   */
  mandateTtl: millis(10_000),
  /**
   * 2 s: after a lost renewal there is time for four more. Renewals travel with the summaries, so they need
   * not be more frequent.
   */
  renewal: millis(2_000),
  /** 1 s: heartbeats of a hundred bytes use 9 MB a day of a metered WAN. */
  wanHeartbeat: millis(1_000),
  /** 5 s: four heartbeats may be lost before the site is reported. */
  wanSilent: millis(5_000),
  /**
   * 2 s per rank: within one summary interval, a preferred site learns that the ticket is free and claims it.
   */
  claimStagger: millis(2_000),
  /** 2 s: 86,400 posts a day from two sites, which is within the 100,000 of the free plan. */
  summaryInterval: millis(2_000),
}

/**
 * The timings of each profile. Each profile but `fast` satisfies T1 with equality, so no figure could be
 * larger without a longer lease.
 * The function around them keeps them out of the bundles of commands that do not use them.
 */
export const profiles: Readonly<Record<ProfileName, Timings>> = /* @__PURE__ */ (() => ({
  /**
   * A gated service runs elsewhere in under 500 ms, on an ordinary kernel. 200 + 2 * 10 + 3 * 50 + 30 = 400.
   */
  industrial: {
    heartbeat: millis(200),
    /**
     * Three attempts 50 ms apart give a late node 100 ms to answer. Without SCHED_FIFO, under full load, one
     * answer in a thousand was 50 ms late, and the worst 116 ms, which would be too late.
     */
    retransmit: millis(50),
    misses: 3,
    lease: millis(400),
    /** Accepted for thirty nodes (SPEC T17). More than eight need a longer lease (T21). */
    pass: millis(10),
    /**
     * The worst lateness measured with SCHED_FIFO under full load was 29 ms. Without SCHED_FIFO, unused
     * `misses` make up for more.
     */
    lateness: millis(30),
    /**
     * A join, its retransmission, and 50 ms. The failover bound allows no more: 200 + 150 + 100 = 450 ms.
     */
    gatherWait: millis(100),
    ...betweenSites,
  },
  /** Under 250 ms, with SCHED_FIFO. 50 + 2 * 5 + 3 * 30 + 30 = 180. */
  energy: {
    heartbeat: millis(50),
    retransmit: millis(30),
    misses: 3,
    lease: millis(180),
    /** Accepted for fifteen nodes (SPEC T17). */
    pass: millis(5),
    /**
     * Measured with SCHED_FIFO. Without it one step in a thousand took 50 ms, so the agent does not start
     * (SPEC H10).
     */
    lateness: millis(30),
    /** Enough for one lost join from a late sender (T4): 50 + 90 + 60 = 200 ms until the new membership. */
    gatherWait: millis(60),
    ...betweenSites,
  },
  /**
   * For a dedicated network and SCHED_FIFO (`fastProfile`). 10 + 2 * 2 + 3 * 5 + 8 = 37. The rest of the
   * lease lets a site of three form a new membership in time after the loss of a node (SPEC T21).
   */
  fast: {
    heartbeat: millis(10),
    /** Short enough that the gate stays open if a datagram is lost. */
    retransmit: millis(5),
    misses: 3,
    lease: millis(45),
    /** Accepted for five nodes (SPEC T17). */
    pass: millis(2),
    /** All that the gate allows (SPEC T19). */
    lateness: millis(8),
    /** No failover waits for it, because the lost node is accused. So a late node gets nearly a lease. */
    gatherWait: millis(40),
    ...betweenSites,
  },
  /** Under 2.5 s: for shared, oversubscribed or wireless machines. 1000 + 2 * 50 + 3 * 250 + 150 = 2000. */
  relaxed: {
    heartbeat: millis(1_000),
    retransmit: millis(250),
    misses: 3,
    lease: millis(2_000),
    pass: millis(50),
    /** More than the 116 ms seen without SCHED_FIFO under full load. */
    lateness: millis(150),
    /** 1000 + 750 + 500 = 2250 ms until the new membership. */
    gatherWait: millis(500),
    ...betweenSites,
  },
}))()

/** What the profile `fast` requires. */
export const fastProfile = {
  /** The most nodes at a site. Each one adds to a pass, and is one more that may be late (SPEC T20). */
  nodes: 5,
  /** The longest kernel tick: 250 Hz. With a longer one the gate closes between two renewals (SPEC T19). */
  tick: millis(4),
} as const

/** Why a kernel with this tick in ms cannot run the profile `fast`. Undefined if it can. */
export function tickObstacle(tick: number | undefined): string | undefined {
  if (tick !== undefined && tick <= fastProfile.tick) return undefined
  const found = tick === undefined ? "is unknown" : `is ${Math.round(1000 / tick)} Hz`
  return `the kernel's tick rate ${found}, expected CONFIG_HZ of ${1000 / fastProfile.tick} or more`
}

/** Without SCHED_FIFO, a busy machine exceeds the `lateness_ms` of these profiles (SPEC H10). */
export function needsRealTime(profile: string): boolean {
  return profile === "energy" || profile === "fast"
}

/**
 * Timings that `quorumbeat init` writes into the file of a new cluster, as keys of the file. Defaults cannot
 * change, and these are better for several sites.
 */
export const timingsOfNewClusters = {
  /**
   * 4 s, and 6 s with the profile `relaxed`: a lost site is replaced in half the time. After two missing
   * answers enough is left to wake the witness's vote (SPEC M12).
   */
  mandate_ttl_ms: 4_000,
  /** 3 s, because a site takes a ticket over only from one that is silent. */
  wan_silent_ms: 3_000,
  /**
   * 40 s: while a site depends on the witness's vote, the witness may be down for half a minute. The price is
   * paid only if that site is lost too, because the other one then waits this long.
   */
  voice_ttl_ms: 40_000,
} as const

/** `mandate_ttl_ms` for the profile `relaxed`, whose ring is too slow for that of new clusters. */
export const relaxedMandateTtl = 6_000

/** What `wan_profile = "metro"` changes in a profile. */
export const metroTimings = {
  /**
   * 1.9 s: a lost site is replaced within 2.2 s. The holder has eleven sixteenths of it to wake the
   * witness's vote (SPEC M12), which is just enough for an answer that takes 1.2 s.
   */
  mandateTtl: millis(1_900),
  /**
   * 300 ms: both sites post to the witness as soon as they miss each other, so an idle witness has started
   * by the time its vote is needed.
   */
  wanSilent: millis(300),
  /** 100 ms, the longest that T12 allows. */
  wanHeartbeat: millis(100),
} as const satisfies Partial<Timings>

/** The timings of a file that sets none of its own. */
export function predefinedTimings(profile: ProfileName, wanProfile: string | undefined): Timings {
  return { ...profiles[profile], ...(wanProfile === "metro" && metroTimings) }
}

/** Thresholds for alerts. No timing depends on them. */
export const linkThresholds = {
  /** 5 ms: a switched network has tenths of a millisecond, and more means that frames queue somewhere. */
  jitter: millis(5),
  /** 10 ms: as long as the default profile allows for a whole pass (`pass_ms`). */
  jitterCritical: millis(10),
  /** 0.1 %: a healthy cable loses no frames. */
  lossPpm: 1_000,
  /**
   * 50 ms: the default `retransmit_ms`. On a slower link, the answer arrives after the retransmission.
   */
  rtt: millis(50),
}

/**
 * Two passes take as long as one round trip per node. With `fast`, a link is too slow if they would leave
 * nothing for lateness (SPEC T20).
 */
export function linkThresholdsOf(config: ClusterConfig): LinkThresholds {
  const { links = linkThresholds, profile, timings, nodes } = config
  if (profile !== "fast") return links
  const largest = Math.max(...nodes.map((node) => nodes.filter(({ site }) => site === node.site).length))
  const limit = Math.floor((10 * (2 * timings.pass + timings.lateness)) / largest) / 10
  return { ...links, rtt: millis(Math.min(links.rtt, limit)) }
}

/**
 * 50 ms, the limit of Ceph and of the alerts of Prometheus' node exporter. No right depends on a wall clock,
 * but logs and alerts do.
 */
export const clockLimit = millis(50)

/**
 * Time that writes wait for a silent replica at another site (SPEC RS10). TCP doubles its retransmission
 * timeout, so an outage of 2 s can stall a connection for more than 4 s.
 */
export function wanPatience({ wanSilent }: Timings, patience: Millis | undefined): Millis {
  return patience ?? millis(Math.min(Math.max(wanSilent, 5_000), 60_000))
}

export const defaults = {
  /** Time that writes wait for a replica that does not confirm them (SPEC RS10). */
  patience: millis(1_000),
  /** Time that writes wait for a replica that is behind and makes progress. */
  maxLag: millis(60_000),
  profile: "industrial",
  /** Half a site does nothing without the witness's vote, which is what operators expect. */
  policy: "split",
  votes: 1,
  /**
   * Port of the first ring link. The second link has the next port, and so on, so that two links differ even
   * if they share a network by mistake.
   */
  firstLinkPort: 5405,
  wanPort: 5407,
  ticket: "main",
  mode: "automatic",
  /** Nothing proves that an absent owner has stopped, so an operator has to confirm it. */
  proof: "operator",
  /** The kernel's own name for the first watchdog. */
  watchdogDevice: "/dev/watchdog",
  /** 20 s, which is also the assumption of the resource agents of other cluster managers. */
  startTimeout: millis(20_000),
  stopTimeout: millis(20_000),
  /** 5 s, because a check should not have to wait for anything. */
  monitorTimeout: millis(5_000),
  monitorInterval: millis(10_000),
  /** One failure may be chance, but a third failure on the same node is unlikely to be. */
  migrationThreshold: 3,
  /**
   * 1 h: a service that fails every few minutes leaves the node, and a failure an hour ago means little. A
   * node that fails each time interrupts a service with `failback_after_s` once an hour at most.
   */
  failureTimeout: millis(3_600_000),
  /** A busy machine or a restart of systemd makes one check fail, but rarely two in a row. */
  monitorFailures: 2,
  /** 60 s: power switches take seconds, and fence-agents wait up to 20 s until the power is off. */
  fenceTimeout: millis(60_000),
  /**
   * 5 min: an agent is a Python program that takes about 100 ms of CPU time, which is 0.03 % of a core.
   */
  fenceMonitorInterval: millis(300_000),
} as const
