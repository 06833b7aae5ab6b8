/** The links to a peer, as `quorumbeat status` shows them. Decides nothing. */
import { formatLink, linksOf } from "../../protocol/configuration/spare-links.ts"
import type { LinkState } from "../../protocol/frames/frame.ts"
import { elapsed, type Instant } from "../../protocol/units.ts"
import { lossShare, stateOf } from "./link/links.ts"
import { probeInterval } from "./ring/peers.ts"
import type { Peer } from "./ring/state.ts"
import type { NodeState } from "./state.ts"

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
    return {
      link: index + 1,
      address: address === undefined ? "" : formatLink(address),
      state: isMember ? stateOf(link.level) : outside,
      reason: isMember && link.reason !== "" ? link.reason : undefined,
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

function hundredths(value: number): number {
  return Math.round(value * 100) / 100
}
