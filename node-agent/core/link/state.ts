/**
 * The state of a node's links (SPEC LN). A link is one path to one peer, in both directions.
 *
 * Mutable, and assigned by `links.ts` and `quality.ts` only: its counters change with every datagram, so
 * copies would soon be outdated.
 */

import { linksBetween } from "../../../protocol/configuration/change/paths.ts"
import type { NodeConfig, Timings } from "../../../protocol/configuration/cluster.ts"
import type { DropReason, LinkReport } from "../../../protocol/frames/frame.ts"
import type { PathReport } from "../../../protocol/frames/paths.ts"
import { type Incarnation, type Instant, type Millis, millis, type NodeId } from "../../../protocol/units.ts"
import type { Echo } from "../step/effects.ts"
import type { UnfitLink } from "../step/events.ts"
import type { RingKeyName, RingKeys } from "../step/ring-keys.ts"
import type { StepState } from "../step/state.ts"
import type { Step } from "../step/step.ts"
import type { ConfigurationInUse } from "./hello.ts"
import type { Sessions } from "./session-state.ts"

export interface LinksState extends Readonly<StepState> {
  readonly sessions: Sessions
  readonly links: Links
  dropped: Readonly<Partial<Record<DropReason, number>>>
  /**
   * How late this node has been recently. It needs that many extra missed replies before it accuses a peer
   * (SPEC LN8).
   */
  localHealth: number
  rotation: Rotation
  /** Missing until the host has read the routes. `to` names the peers and their incarnations. */
  ownPaths?:
    | { readonly report: PathReport; readonly sent?: { readonly to: string; readonly at: Instant } }
    | undefined
  peerPaths?:
    | ReadonlyMap<NodeId, { readonly report: PathReport; readonly incarnation: Incarnation | undefined }>
    | undefined
  /** The configuration of each peer. */
  readonly peers: ReadonlyMap<NodeId, { readonly node: NodeConfig; readonly sameSite: boolean }>
}

export type LinksStep = Step<LinksState>

/** The ring key rotation (SPEC KR), as far as this node knows. Assigned by `rotation.ts` only. */
export interface Rotation {
  /** Undefined if the agent was started with several keys, because they are then changed by restarts. */
  readonly keys: RingKeys | undefined
  /** Nodes that have the newest key of this node, and those that seal with it. */
  readonly has: readonly NodeId[]
  readonly sends: readonly NodeId[]
  /** Absent nodes for which an operator does not want to wait. */
  readonly leftOut: readonly NodeId[]
  /** The key that this node has requested a copy of. */
  readonly wanted: RingKeyName | undefined
  /** The host is changing the key files. */
  readonly isChanging: boolean
  /** No key change or copy is requested before this instant. */
  readonly pausedUntil: Instant
  readonly nextTelling: Instant
  /** Why the last change of the key files failed. */
  readonly problem: string | undefined
  /** An operator waits for the new key. */
  readonly request: number | undefined
}

/**
 * From good to bad. `quiet`: frames are missing, but for too few checks to report. `alarming`: suspect beyond
 * a critical threshold.
 */
export type LinkLevel = "up" | "quiet" | "suspect" | "alarming" | "down"

export const linkLevels: readonly LinkLevel[] = ["up", "quiet", "suspect", "alarming", "down"]

export interface Link {
  /** Sealed frames sent to this peer over this link since this node started. */
  sent: number
  /** Authentic frames received over this link since the peer started, copies included. */
  received: number
  heard: Instant | undefined
  /** Number of consecutive checks without a new frame. */
  silent: number
  receivedAtLook: number
  /** The probe that waits for its answer. */
  probe: { readonly id: number; readonly at: Instant } | undefined
  /**
   * The latest round trips. `rtt` and `jitter` are computed from them, and `rtt` is
   * undefined before the first one.
   */
  samples: readonly Millis[]
  rtt: Millis | undefined
  jitter: Millis
  /**
   * Counts at the last comparison: frames that the peer had sent, and frames that had arrived.
   * Undefined before the first.
   */
  compared: { readonly sent: number; readonly received: number; readonly isFromFormerRing?: true } | undefined
  /** Frames that the peer sent, and how many of them were lost. Both decay over a few thousand frames. */
  expected: number
  lost: number
  /** The peer's report on the frames that this node sends over this link. */
  peerReport: LinkReport | undefined
  /** The latest pings of the peer that arrived. */
  pinged: readonly number[]
  /** Level of the incoming direction alone, which is reported to the peer. */
  incoming: LinkLevel
  /** Level of both directions. It improves only after several better checks. */
  level: LinkLevel
  reason: string
  /** The level in the last report to operators. */
  reported: LinkLevel
  /** Number of consecutive checks that found the link better than `level`. */
  better: number
  /** How often the link failed again soon after a change. Each relapse makes recovery take more checks. */
  relapses: number
  /** When `level` last changed. */
  since: Instant
  /** When the last probe that was answered had been sent. */
  answered?: Instant
  /** The link was found down, and has answered no probe since. Unlike `level`, this has no hysteresis. */
  isCut?: boolean
  /** Set if one of the two nodes has no spare link with this number. */
  readonly isMissing?: true
  /** Size probes: which answers are outstanding, and in how many rounds only the large one was lost. */
  size?: { readonly awaits: "nothing" | "large" | "both"; readonly misses: number }
}

export interface PeerLinks {
  /** The incarnation of the peer to which the counters belong. */
  incarnation: Incarnation | undefined
  /**
   * When this incarnation was first heard. Undefined once it has been in a membership with this node, or
   * before it is heard.
   */
  newSince: Instant | undefined
  heard: Instant | undefined
  /** The id of the latest ping to this peer. */
  pings: number
  /** Until this instant, frames to the peer also use the spare links. Unset before their first use. */
  sparesUntil?: Instant
  /** When a datagram in this peer's name last had another ring key. */
  otherKeyAt?: Instant
  /** When a hello in this peer's name last came from an earlier start than this node knows (SPEC K4). */
  earlierStartAt?: Instant
  /** When a hello last showed that this peer rejects this node's run as an old one (SPEC K4). */
  rejectedAt?: Instant
  readonly links: readonly Link[]
}

/** A ping that waits for its answers. */
export interface Ping {
  /** The operator's request. */
  readonly request: number
  readonly to: NodeId
  readonly id: number
  readonly sentAt: Instant
  readonly deadline: Instant
  /** One for each link to the node. */
  readonly echoes: readonly (Echo | undefined)[]
}

/** A question to another node that waits for the rest of its answer. */
export interface OutgoingQuestion {
  /** The operator's request. */
  readonly request: number
  readonly to: NodeId
  readonly id: number
  readonly text: string
  /** The parts of the answer that have arrived. */
  readonly parts: readonly string[]
  readonly sendAgainAt: Instant
  readonly deadline: Instant
}

/** A question from another node. */
export interface IncomingQuestion {
  readonly from: NodeId
  /** The run of the node that asked. Missing in flight records of older versions. */
  readonly incarnation?: Incarnation | undefined
  readonly id: number
  /** The parts of the answer; undefined until the host has it. */
  readonly parts: readonly string[] | undefined
  /** Forgotten at this instant, unless the other node still asks for parts. */
  readonly until: Instant
}

export interface SpareState {
  /** The ring's timings while it depends on spare links. */
  readonly timings: Timings
  /** Time for each byte of a frame over the slowest spare link, in ms. */
  readonly perByte: number
  inUse: boolean
  /** This node keeps the ring off its spare links until a network answers again (SPEC CO8.1). */
  isWithdrawn?: boolean
  /** Position of the next peer to probe over spare links. */
  turn: number
}

export interface Links {
  readonly peers: Map<NodeId, PeerLinks>
  /** Undefined if the site has no spare links. */
  spares?: SpareState | undefined
  /** The first step after this instant checks the links. If no step comes, a timer fires a little later. */
  nextLook: Instant
  looks: number
  /** Highest token number that was handled at the last check. Silence counts only while the token moves. */
  handled: number
  /** Position of the next peer to probe, for peers off the token's path and on it. */
  turnOff: number
  turnOn: number
  nextId: number
  /** Rounds of size probes so far. */
  sizeRounds?: number
  /** This node's spare links that cannot carry the ring, as the host last reported. */
  unfit?: readonly UnfitLink[]
  /** The latest authentic hello of a node that this configuration lacks (SPEC FQ17, LC32). */
  stranger?: {
    readonly id: NodeId
    readonly at: Instant
    readonly inUse?: ConfigurationInUse | undefined
    /** Missing if it came from the address of a peer. */
    readonly address?: string | undefined
  }
  /** Pings that wait for their answers. */
  waiting: readonly Ping[]
  /** Questions of this node, at most one for each other node. */
  asked: readonly OutgoingQuestion[]
  /** The time of the latest question in whole ms, or one more than the question before it. */
  lastQuestion: number
  /** Questions of other nodes, the latest of each. */
  answered: readonly IncomingQuestion[]
}

export function createLinks(self: NodeConfig, others: readonly NodeConfig[], now: Instant): Links {
  const links = {
    peers: new Map(),
    nextLook: now,
    looks: 0,
    handled: 0,
    turnOff: 0,
    turnOn: 0,
    nextId: 1,
    waiting: [],
    asked: [],
    lastQuestion: 0,
    answered: [],
  }
  configureLinks(links, self, others, [], now)
  return links
}

/**
 * Replaces the peers after a configuration change. Remaining paths keep their measurements, even if their
 * link numbers change. `before` lists the nodes of the previous configuration.
 */
export function configureLinks(
  { peers }: Links,
  self: NodeConfig,
  others: readonly NodeConfig[],
  before: readonly NodeConfig[],
  now: Instant,
): void {
  for (const id of peers.keys()) if (!others.some((peer) => peer.id === id)) peers.delete(id)
  for (const peer of others) {
    const known = peers.get(peer.id) ?? neverHeard
    const [oldSelf, oldPeer] = [self, peer].map(({ id }) => before.find((node) => node.id === id))
    const oldPaths = pathsTo(oldSelf, oldPeer)
    const links = pathsTo(self, peer).map((path) =>
      path === undefined ? missingLink(now) : (known.links[oldPaths.indexOf(path)] ?? createLink(now)),
    )
    peers.set(peer.id, { ...known, links })
  }
}

const neverHeard: PeerLinks = {
  incarnation: undefined,
  newSince: undefined,
  heard: undefined,
  pings: 0,
  links: [],
}

/** There is one path between sites, whatever its addresses are. */
function pathsTo(
  self: NodeConfig | undefined,
  peer: NodeConfig | undefined,
): readonly (string | undefined)[] {
  if (self === undefined || peer === undefined) return []
  return peer.site === self.site ? linksBetween(self, peer) : ["wan"]
}

/** Treated as down, so that it is never used to reach the peer. */
function missingLink(now: Instant): Link {
  return { ...createLink(now), incoming: "down", level: "down", reported: "down", isMissing: true }
}

/** A new link starts as up, so that only faults are reported. */
function createLink(now: Instant): Link {
  return {
    sent: 0,
    received: 0,
    heard: undefined,
    silent: 0,
    receivedAtLook: 0,
    probe: undefined,
    samples: [],
    rtt: undefined,
    jitter: millis(0),
    compared: undefined,
    expected: 0,
    lost: 0,
    peerReport: undefined,
    pinged: [],
    incoming: "up",
    level: "up",
    reason: "",
    reported: "up",
    better: 0,
    relapses: 0,
    since: now,
  }
}
