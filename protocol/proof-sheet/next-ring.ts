/**
 * How long a site takes to form its next ring after a node has died, and the lease that this needs (SPEC
 * T21). No right is renewed meanwhile, so a service restarts if its owner's lease is too short (SPEC S6, S7).
 *
 * The times follow from the measured time of a hop. `test/simulation/ring/bystanders.test.ts` compares them
 * with simulated rings in which a hop takes that long.
 */
import type { ClusterConfig, Timings } from "../configuration/cluster.ts"
import { type Millis, millis, stretched } from "../units.ts"

export interface RingSize {
  /** Including the node that dies. */
  readonly nodes: number
  /** What a report lists for the whole cluster, in units of a service without replicas. */
  readonly entries: number
  /** Pieces that the votes of sites take in each member's report. 0 if no ticket has several sites. */
  readonly votePieces: number
}

/** In ms. The median of 552 hops between real agents was 0.79 ms, without network delay. */
export const hopTime = 0.8

/** A service with replicas also has its in-sync set in a report, twice. */
const entriesWithReplicas = 3

/** One piece of a report holds about this many votes of sites, with their tickets. */
const votesPerPiece = 5

export function ringOf({ services, clones = [], tickets }: ClusterConfig, nodes: number): RingSize {
  const shared = tickets.filter(({ sites }) => sites.length > 1)
  const own = services.reduce((sum, { replicas }) => sum + (replicas === true ? entriesWithReplicas : 1), 0)
  return {
    nodes,
    entries: own + clones.length + Math.min(shared.length, 1),
    votePieces: Math.ceil(shared.flatMap(({ sites }) => sites).length / votesPerPiece),
  }
}

export function ringAt(config: ClusterConfig, site: string): RingSize {
  return ringOf(config, config.nodes.filter((node) => node.site === site).length)
}

/** The forecast asks once for each node and service. */
const largestRings = new WeakMap<ClusterConfig, RingSize>()

export function largestRing(config: ClusterConfig): RingSize {
  const ring =
    largestRings.get(config) ??
    ringOf(config, Math.max(...config.sites.map(({ name }) => ringAt(config, name).nodes)))
  largestRings.set(config, ring)
  return ring
}

/** How long a pass may take. T17 accepts a `pass_ms` that is shorter than the hops of a large ring. */
export function passTime({ pass }: Timings, { nodes }: RingSize): Millis {
  return millis(Math.max(pass, nodes * hopTime))
}

/** The largest site whose nodes answer each join at once (SPEC R6.7). */
const unpacedNodes = 4

/** In ms for each peer at a larger site: the pace of Gather, and a second round of joins. */
const gatherPerPeer = 1.35

/** In ms, for the rounding of timers and the steps that detect the death. */
const detectionSteps = 2

/** From the accusation of the dead node until the representative sends the commit token. */
function gatherTime({ nodes }: RingSize): number {
  return detectionSteps + (nodes <= unpacedNodes ? nodes * nodes * hopTime : (nodes - 1) * gatherPerPeer)
}

/** A pass carries one piece of a report. Two pieces hold two entries, and each further piece about six. */
function furtherPieces({ entries, votePieces }: RingSize): number {
  return Math.ceil(Math.max(0, entries - 2) / 6) + Math.max(0, votePieces - 1)
}

/** Commit token, two pieces of the first report, the other reports, and two until all members have them. */
export const formingPasses = 6

/** The short reports of about this many members fit on the token together. */
const reportsPerPass = 10

/** After this many passes in a row, the representative pauses for a share of the heartbeat (SPEC R2). */
const pacing = { after: 24, share: 1 / 28, pauseMin: 1 }

/** From the accusation of the dead node until all members have installed the next membership. */
export function formingTime({ heartbeat }: Timings, size: RingSize): number {
  const { nodes, votePieces } = size
  // Members report only what differs from the representative's report, but the times left on votes always do.
  const ofMembers = votePieces === 0 ? Math.floor(nodes / reportsPerPass) : (nodes - 2) * votePieces
  // The representative reports all services, and their owners report them again.
  const passes = formingPasses + Math.max(0, ofMembers) + 2 * furtherPieces(size)
  const pauses = Math.max(0, passes - pacing.after) * Math.max(pacing.share * heartbeat, pacing.pauseMin)
  return gatherTime(size) + passes * (nodes - 1) * hopTime + pauses
}

/** Times since the start of an owner's last lease, if no node is late. */
export interface RenewalGap {
  /** Until the owner writes its report. Its right must still be live then (SPEC S7). */
  readonly reported: number
  /** Until the right is renewed, if the next membership needs no witness. */
  readonly renewed: number
}

/**
 * The worst case is the death of the representative while it holds the token. The lease is then already one
 * pass old, and the successor probes only when the next token is overdue.
 */
export function renewalGap(t: Timings, size: RingSize): RenewalGap {
  const pass = size.nodes * hopTime
  const accused = pass + stretched(millis(t.heartbeat + 2 * t.pass + t.misses * t.retransmit), t.rho)
  // An owner reports after the commit token and the representative's report. A later place in the ring
  // delays that, but the lease there is younger by as much.
  const beforeReport = 2 * (size.nodes - 1) * hopTime + furtherPieces(size) * pass
  return { reported: accused + gatherTime(size) + beforeReport, renewed: accused + formingTime(t, size) }
}

/** In ms. A pause of the machine does not get shorter with the lease. */
const patienceMin = 180

/** How long an owner waits for a lapsed right to return before it stops the service (SPEC S6). */
export function lapsePatience(lease: Millis): Millis {
  return millis(Math.max(lease, patienceMin))
}

/** T21: the shortest lease with which the death of another node restarts no service. */
export function leaseNeeded(timings: Timings, size: RingSize): Millis {
  const { reported, renewed } = renewalGap(timings, size)
  return millis(Math.ceil(Math.max(reported, Math.min(renewed / 2, renewed - patienceMin))))
}

export function isLeaseTooShort(timings: Timings, size: RingSize): boolean {
  return size.nodes > 1 && timings.lease < leaseNeeded(timings, size)
}
