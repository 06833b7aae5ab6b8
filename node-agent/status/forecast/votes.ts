/** Whether this site would keep its quorum and its tickets after a failure, by the votes as they are now. */

import { voteRenewal } from "../../../protocol/configuration/checks/timings.ts"
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { winsTicket } from "../../../protocol/configuration/votes.ts"
import { leaseWait } from "../../../protocol/proof-sheet/waits.ts"
import { elapsed, type NodeId, type SiteId } from "../../../protocol/units.ts"
import { quorumLease, restTtl, ticketLease } from "../../../protocol/witness/lease.ts"
import {
  dependencyOf,
  dependencyText,
  isAssignedHere,
  type Outage,
  outageOfSites,
} from "../../core/quorum/path-dependencies.ts"
import { layoutsOf, siteStanding, votersAmong } from "../../core/quorum/rights.ts"
import { coordinatorUplink } from "../../core/quorum/witness-state.ts"
import { witnessDoubt, witnessTrouble } from "../../core/quorum/witness-trouble.ts"
import { nameOf } from "../../core/step/step.ts"
import { isHeard } from "../../core/ticket/in-sync-sites.ts"
import type { Failovers } from "./failovers.ts"
import type { SiteSnapshot, Trouble } from "./impact.ts"
import { otherSites } from "./other-sites.ts"
import { type FailoverReason, reported } from "./reasons.ts"

/** The right is kept if there is neither trouble nor doubt. */
export interface Retention {
  readonly trouble?: Trouble | undefined
  readonly doubt?: FailoverReason | undefined
}

export interface QuorumRetention extends Retention {
  readonly needsWitness: boolean
}

/** Whether `rest` would have quorum without the other members. */
export function quorumOf({ node, view }: SiteSnapshot, rest: readonly NodeId[]): QuorumRetention {
  const layouts = layoutsOf(node, view)
  const configured = node.config.nodes
    .filter(({ id, site }) => site === node.self.site && (rest.includes(id) || !view.members.includes(id)))
    .map(({ id }) => id)
  const none = (reason: FailoverReason, by_design: boolean) => ({
    needsWitness: false,
    trouble: { reason, by_design },
  })
  if (configured.length === 0) return none({ code: "no-other-node" }, true)
  if (rest.length === 0) return none({ code: "no-node-up" }, false)
  const voters = votersAmong(layouts, rest, view.recordLost)
  const kind = voters.length === 0 ? "minority" : siteStanding(layouts, voters).kind
  if (kind === "majority-alone") return { needsWitness: false }
  // No lease is extended until the vote arrives, so even a service whose owner is left may stop first.
  const outage: Outage = (provider) =>
    provider.kind === "service"
      ? isAssignedHere(node, provider.service)
      : provider.node.site === node.self.site && !rest.includes(provider.node.id)
  if (kind === "needs-witness") return { needsWitness: true, ...witnessFor({ node }, rest, outage) }
  if (siteStanding(layouts, rest).kind === "minority")
    return none({ code: "no-quorum" }, siteStanding(layouts, configured).kind === "minority")
  const forgetful = rest.filter((id) => !voters.includes(id)).map((id) => nameOf(node, id))
  return none({ code: "state-lost", names: forgetful }, false)
}

function witnessFor(
  { node }: Pick<SiteSnapshot, "node">,
  members: readonly NodeId[],
  outage: Outage,
): Retention {
  const reason = reported(witnessTrouble(node, members, outage))
  return reason === undefined
    ? { doubt: reported(witnessDoubt(node, members, outage)) }
    : { trouble: { reason, by_design: false } }
}

/** Time in ms within which a new membership has released the quorum lease of an earlier one (SPEC VL7). */
const releasedWithin = 3_000

/** How long `rest` may have to wait until the witness gives it the quorum lease (SPEC W6, W11). */
export function quorumWait(snapshot: SiteSnapshot, rest: readonly NodeId[]): number {
  const { node, now } = snapshot
  const accepted = Math.max(0, (node.witness.believeFrom ?? now) - now)
  if (!mayBeHeldAgainst(snapshot, rest)) return accepted
  const { timings } = node.config
  const { watches, lastReply = 0 } = node.witness
  // Only an earlier membership renews the lease, so a reply within this one shows its last TTL.
  const seen =
    lastReply > snapshot.view.installedAt ? watches.get(quorumLease(node.self.site))?.lease : undefined
  return accepted + leaseWait({ ...timings, voiceTtl: seen?.ttl ?? timings.voiceTtl })
}

function mayBeHeldAgainst({ node, view, now }: SiteSnapshot, rest: readonly NodeId[]): boolean {
  if (view.standing.kind === "needs-witness") return false
  const watch = node.witness.watches.get(quorumLease(node.self.site))
  if (watch?.lease !== undefined) {
    const { holder } = watch.lease
    if (holder?.kind !== "view") return false
    return (
      witnessTrouble(
        node,
        holder.members.filter((id) => rest.includes(id)),
      ) !== undefined
    )
  }
  // The token carries only the tag of a lease, not its holder.
  if ((watch?.epoch ?? node.ordered.voiceEpoch) === 0) return false
  const isUnreleased = (id: NodeId) => !rest.includes(id) && witnessTrouble(node, [id]) !== undefined
  if (coordinatorUplink(node) !== "ok" || view.members.some(isUnreleased)) return true
  return elapsed(view.installedAt, now) < releasedWithin
}

/** The voters that a failure leaves. */
export interface Voters {
  readonly members: readonly NodeId[]
  readonly lostSites: readonly SiteId[]
  readonly hasWitness: boolean
  /** The outage that may cut the path to the witness, if it is not the loss of `lostSites`. */
  readonly outage?: Outage
}

/** `isCutOff`: the other sites are up but out of reach, so they may take the ticket. */
type TicketRetention =
  | (Retention & { readonly isCutOff?: false })
  | (Retention & { readonly isCutOff: true; readonly trouble: Trouble })

/** Whether `rest` would keep the ticket, if its paths to the voters need a lost member or its services. */
export function ticketAmong(
  snapshot: SiteSnapshot,
  service: ServiceConfig,
  rest: readonly NodeId[],
  failovers: Failovers,
): TicketRetention {
  const { node, view } = snapshot
  const retentionIf = (cut: "certain" | "possible"): TicketRetention => {
    const outage: Outage = (provider) => {
      if (provider.kind === "node")
        return view.members.includes(provider.node.id) && !rest.includes(provider.node.id)
      const { trouble, within = 0 } = failovers.get(provider.service.name) ?? {}
      return trouble !== undefined || (cut === "possible" && within > voteRenewal(node.config.timings))
    }
    const lost = otherSites(node, service).flatMap((site) => {
      const found = rest.flatMap((id) => dependencyOf(node, id, `site ${site}`, outage) ?? [])
      const isCut = cut === "possible" || found.filter((each) => !each.hasAlternative).length === rest.length
      return isCut && found[0] !== undefined ? [{ site, why: dependencyText(node, found[0]) }] : []
    })
    const lostSites = lost.map(({ site }) => site)
    const retention = ticketOf(snapshot, service, { members: rest, lostSites, hasWitness: true, outage })
    if (retention.trouble === undefined || lost[0] === undefined) return retention
    return {
      isCutOff: true,
      trouble: {
        reason: { code: "path-cut", text: lost[0].why, effect: retention.trouble.reason },
        by_design: false,
      },
    }
  }
  const certain = retentionIf("certain")
  if (certain.trouble !== undefined) return certain
  const { trouble, doubt } = retentionIf("possible")
  return { doubt: trouble?.reason ?? doubt }
}

/** Whether the site would keep the ticket of the service without interruption (SPEC M1, M12). */
export function ticketOf(snapshot: SiteSnapshot, service: ServiceConfig, left: Voters): Retention {
  const { node, now } = snapshot
  const { config } = node
  const { ticket } = service
  const state = node.tickets.get(ticket)
  const others = otherSites(node, service)
  if (others.length === 0 || state === undefined) return {}
  const configured = [node.self.site, ...others.filter((site) => !left.lostSites.includes(site))]
  const heard = configured.filter((site) => site === node.self.site || isHeard(node, site))
  const voting = heard.filter((site) => {
    const vote = state.votes.get(site)
    return vote?.epoch === state.epoch && elapsed(now, vote.until) > voteRenewal(config.timings)
  })
  const wins = (sites: readonly SiteId[], hasWitness = left.hasWitness) =>
    winsTicket(config, ticket, sites, hasWitness)
  if (wins(voting, false)) return {}
  if (!wins(heard)) {
    const reason = { code: "too-few-votes", ticket } as const
    return { trouble: { reason, by_design: !wins(configured) } }
  }
  const late = heard.filter((site) => !voting.includes(site))
  const unvoted = { doubt: { code: "vote-not-renewed", ticket, names: late } as const }
  if (!wins(voting)) return unvoted
  const path = witnessFor(snapshot, left.members, left.outage ?? outageOfSites(node, left.lostSites))
  if (path.trouble !== undefined) return wins(heard, false) ? unvoted : path
  return { doubt: path.doubt ?? boundElsewhere(snapshot, service) }
}

/** The witness's vote may be delayed, because it has not yet voted at this epoch (SPEC W6, W11). */
function boundElsewhere({ node, now }: SiteSnapshot, { ticket }: ServiceConfig): FailoverReason | undefined {
  const epoch = node.tickets.get(ticket)?.epoch ?? 0
  const watch = node.witness.watches.get(ticketLease(ticket))
  const { lease } = watch ?? {}
  const isOfOther = lease?.holder?.kind === "site" && lease.holder.site !== node.self.site
  if (watch !== undefined && (watch.epoch > epoch || (watch.epoch === epoch && isOfOther)))
    return { code: "witness-ahead", ticket }
  const isFree = lease !== undefined && lease.epoch < epoch && (!lease.holder || lease.ttl <= restTtl)
  return (watch?.epoch === epoch || isFree) && (node.witness.believeFrom ?? now) <= now
    ? undefined
    : { code: "earlier-holder", ticket }
}
