/** The peers, the links to them and the other sites, as `quorumbeat status` shows them. Decides nothing. */

import { formatLink, linksOf } from "../../../protocol/configuration/spare-links.ts"
import type { LinkState } from "../../../protocol/frames/frame.ts"
import type { HealthEntry } from "../../../protocol/frames/health.ts"
import { elapsed, type Instant, millis, type SiteId } from "../../../protocol/units.ts"
import { type FailureForecast, type ServiceForecast, worstOf } from "../../../protocol/verdict.ts"
import { isUnawareOfForce } from "../../core/force/overlap.ts"
import { lossShare, stateOf } from "../../core/link/links.ts"
import { dropsLargeFrames } from "../../core/link/size-probes.ts"
import { isInStandby } from "../../core/replicated/apply.ts"
import { knownSteadiness } from "../../core/ring/flapping.ts"
import { probeInterval } from "../../core/ring/peers.ts"
import type { Peer } from "../../core/ring/state.ts"
import type { NodeState } from "../../core/state.ts"
import { unheardOf } from "./ring-trouble.ts"
import type { NodeHealth, NodeStatus } from "./status.ts"

export interface LinkStatus {
  /** Counted from 1. */
  readonly link: number
  readonly address: string
  readonly state: LinkState
  readonly reason: string | undefined
  readonly rtt_ms: number | undefined
  /** Frames that come from the peer. */
  readonly in: LinkDirection
  /** Frames that go to the peer, as it reports them; undefined: no report yet. */
  readonly out: Omit<LinkDirection, "heard_ms"> | undefined
}

interface LinkDirection {
  readonly state: LinkState
  readonly heard_ms: number | undefined
  readonly jitter_ms: number
  readonly loss_percent: number
}

export function peerStatus(node: NodeState, peer: Peer, now: Instant): NodeStatus["peers"][number] {
  const heardAt = node.links.peers.get(peer.node.id)?.heard
  const heard = heardAt === undefined ? undefined : Math.round(elapsed(heardAt, now))
  const window = peer.sameSite ? 3 * probeInterval(node) : node.config.timings.wanSilent
  const recent = heard !== undefined && heard < window
  const alive = isAlive(node, peer) && !isUnawareOfForce(node, peer.node.id)
  return {
    id: peer.node.id,
    name: peer.node.name,
    site: peer.node.site,
    state: alive ? "alive" : recent ? "init" : "down",
    standby: isInStandby(node.ordered, peer.node.id),
    heard_ms: heard,
    unheard: alive ? undefined : unheardOf(node, peer, now),
    ...healthOf(peer.health),
    configuration_agrees:
      peer.health === undefined ? undefined : peer.health.configChecksum === node.health.configChecksum,
    links: linksStatus(node, peer, alive, now),
    ...pathFaults(node, peer, alive || recent, now),
  }
}

export function healthOf(health: HealthEntry | undefined): NodeHealth {
  return {
    cpu_load_percent: health?.cpuLoadPercent,
    memory_pressure_percent: health?.memoryPressurePercent,
    clock_deviation_us: health?.clockDeviationMicros,
    clock_source: health?.clockSource,
    lateness_ms: health === undefined ? undefined : Math.round(health.lateness),
    uplink: health?.uplink,
  }
}

/** A peer is alive if it is in this node's ring, or if the heartbeats of its site name it. */
export function isAlive({ view, ring, sites }: NodeState, { node: peer, sameSite }: Peer): boolean {
  if (sameSite) return ring !== undefined && view?.members.includes(peer.id) === true
  const site = sites.get(peer.site)
  return site !== undefined && !site.silent && site.members.includes(peer.id)
}

/** Links to a node outside the view are not watched, so only frames that arrive over them count. */
export function linksStatus(
  node: NodeState,
  peer: Peer,
  isMember: boolean,
  now: Instant,
): readonly LinkStatus[] {
  if (!peer.sameSite) return []
  const links = node.links.peers.get(peer.node.id)?.links ?? []
  return links.flatMap((link, index) => {
    if (link.isMissing) return []
    const address = linksOf(peer.node)[index]
    const heard = link.heard === undefined ? undefined : elapsed(link.heard, now)
    const outside = heard !== undefined && heard < 3 * probeInterval(node) ? "up" : "down"
    const loss = Math.max(100 * lossShare(link.expected, link.lost), (link.peerReport?.loss ?? 0) / 10_000)
    // A new link starts as up, and is found down only after several checks.
    const isUntried = isMember && heard === undefined && link.level === "up"
    const state = isUntried ? "suspect" : isMember ? stateOf(link.level) : outside
    // Links are rated only in a ring that lasts, which a flapping peer prevents.
    const isLossy = state === "up" && loss >= 1 && knownSteadiness(node, peer.node.id)?.flapping !== undefined
    const judged = isMember && link.reason !== "" ? link.reason : undefined
    const reason = isUntried ? "no frame has arrived yet" : judged
    return {
      link: index + 1,
      address: address === undefined ? "" : formatLink(address),
      state: isLossy ? "suspect" : state,
      reason: isLossy ? `loss ${Math.round(loss)} %` : reason,
      rtt_ms: link.rtt === undefined ? undefined : hundredths(link.rtt),
      in: {
        state: isMember ? stateOf(link.incoming) : outside,
        heard_ms: heard === undefined ? undefined : Math.round(heard),
        jitter_ms: hundredths(link.jitter),
        loss_percent: hundredths(100 * lossShare(link.expected, link.lost)),
      },
      out:
        link.peerReport === undefined
          ? undefined
          : {
              state: link.peerReport.state,
              jitter_ms: hundredths(link.peerReport.jitter),
              loss_percent: hundredths(link.peerReport.loss / 10_000),
            },
    }
  })
}

/** Left out unless they apply. Older agents do not send them. */
export interface PathFaults {
  /** Links, counted from 1, that carry only small frames (SPEC LN14). The WAN is link 1 of its peer. */
  readonly drops_large_frames?: readonly number[]
  /** The peer is not heard, and datagrams in its name have another ring key (SPEC LN15). */
  readonly other_ring_key?: true
  /** The peer is not heard, and knows a later start of this node than this node's record does (SPEC K4). */
  readonly knows_later_start?: true
  /** The peer is not heard, and hellos in its name are from an earlier start than this node knows. */
  readonly sends_earlier_start?: true
}

/** A peer that does not hear this node sends it a hello every two seconds. */
const helloShownFor = millis(5_000)

function pathFaults(node: NodeState, peer: Peer, isHeard: boolean, now: Instant): PathFaults {
  const { links = [], otherKeyAt, rejectedAt, earlierStartAt } = node.links.peers.get(peer.node.id) ?? {}
  const isRecent = (at: Instant | undefined): boolean => at !== undefined && elapsed(at, now) < helloShownFor
  if (!isHeard && isRecent(rejectedAt)) return { knows_later_start: true }
  if (!isHeard && isRecent(earlierStartAt)) return { sends_earlier_start: true }
  if (!isHeard) return isRecent(otherKeyAt) ? { other_ring_key: true } : {}
  const dropping = links.flatMap((link, index) =>
    dropsLargeFrames(link) && link.level !== "down" ? index + 1 : [],
  )
  return dropping.length === 0 ? {} : { drops_large_frames: dropping }
}

/** What the heartbeats of another site say. Older agents do not send it. */
export interface SiteAgreement {
  readonly configuration_version?: number
  /** Its configuration has differed from this node's for longer than a change takes to spread (SPEC LN16). */
  readonly configuration_differs?: boolean
  /** Left out unless the site says that it does not. */
  readonly hears_this_site?: false
}

export function siteAgreement(node: NodeState, name: SiteId, isHeard: boolean): SiteAgreement {
  const { configuration, isDeaf } = node.sites.get(name) ?? {}
  if (configuration === undefined) return {}
  return {
    configuration_version: configuration.version,
    configuration_differs: isHeard && configuration.isLasting,
    ...(isHeard && isDeaf === true ? { hears_this_site: false } : {}),
  }
}

/** A fault that stops nothing now, but may make the next failover fail. */
export interface PathDoubt {
  readonly reason: string
  readonly between_sites: boolean
}

/** The forecast assumes that the paths work. While one does not, no failure is known to be survived. */
export function withPathDoubts(
  forecast: readonly FailureForecast[],
  doubts: readonly PathDoubt[] | undefined,
): readonly FailureForecast[] {
  const reason = doubts?.[0]?.reason
  if (reason === undefined) return forecast
  return forecast.map((failure): FailureForecast => {
    const services = failure.services.map(
      (each): ServiceForecast =>
        each.outcome === "survived" ? { service: each.service, outcome: "unknown", reason } : each,
    )
    return { ...failure, outcome: worstOf(services), within_ms: undefined, services }
  })
}

export function pathDoubts({ self, links }: NodeState, { peers, sites }: NodeStatus): readonly PathDoubt[] {
  const doubt = (reason: string, between_sites: boolean): PathDoubt => ({ reason, between_sites })
  return [
    ...peers
      .filter((peer) => peer.drops_large_frames !== undefined)
      .map(({ site }) =>
        doubt("a failover may need large frames, which are being dropped", site !== self.site),
      ),
    ...sites
      .filter((site) => site.configuration_differs === true)
      .map(() => doubt("sites with different configurations may not vote for each other", true)),
    ...sites
      .filter((site) => site.hears_this_site === false)
      .map(({ name }) => doubt(`site ${name} does not hear this site`, true)),
    ...(links.unfit ?? []).map(({ link }) =>
      doubt(`link ${link + 1} would not carry the ring if the network failed`, false),
    ),
  ]
}

function hundredths(value: number): number {
  return Math.round(value * 100) / 100
}
