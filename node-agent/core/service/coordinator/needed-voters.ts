/** Nodes of other sites that are not powered off, because a ticket needs their site's vote (SPEC S15.11). */

import { viewStanding, winsTicket } from "../../../../protocol/configuration/votes.ts"
import type { Instant, NodeId, SiteId } from "../../../../protocol/units.ts"
import { isForced } from "../../quorum/force-rules.ts"
import { isHeard, siteOf } from "../../ticket/in-sync-sites.ts"
import { witnessPathAt } from "../../ticket/reports/standby-reports.ts"
import type { RemoteSite, TicketState } from "../../ticket/state.ts"
import { holdsTicket, needsTicket, votesStatus } from "../../ticket/votes.ts"
import type { ServiceState } from "../state.ts"
import { hasDevice, vouchedNow } from "./fencing.ts"

/** The targets that have to stay on. They are judged together, because a start needs all of them fenced. */
export function neededVoters(
  node: ServiceState,
  targets: readonly NodeId[],
  now: Instant,
): readonly NodeId[] {
  // A forced site needs no other vote.
  if (isForced(node)) return []
  const off = [...targets.filter((id) => hasDevice(node, id)), ...beingFenced(node)]
  const lost = [...node.sites.values()]
    .filter((remote) => isVoting(node, remote.site, now) && losesQuorum(node, remote, off, now))
    .map(({ site }) => site)
  if (keepsTicketsWithout(node, lost, now)) return []
  return targets.filter((id) => hasDevice(node, id) && lost.some((site) => site === siteOf(node, id)))
}

/** A site's vote and its last heartbeat outlast its nodes, which may have been fenced for another service. */
function beingFenced(node: ServiceState): readonly NodeId[] {
  return node.fencing.flatMap(({ node: id, outcome, vouched }) =>
    outcome !== "failed" && vouched.incarnation >= vouchedNow(node, id).incarnation ? id : [],
  )
}

function losesQuorum(node: ServiceState, remote: RemoteSite, off: readonly NodeId[], now: Instant): boolean {
  const { site, members } = remote
  if (isSplitOff(node, remote, now))
    return off.some((id) => siteOf(node, id) === site && !members.includes(id))
  const rest = members.filter((id) => !off.includes(id))
  if (rest.length === members.length) return false
  const { kind } = viewStanding(node.config, site, rest)
  return kind === "minority" || (kind === "needs-witness" && witnessPathAt(node, site).state !== "ok")
}

/**
 * Whether the site votes, although its last heartbeat came from nodes without quorum. Each part of a split
 * site sends heartbeats, so the nodes that vote are then among those that seem absent.
 */
export function isSplitOff(
  node: ServiceState,
  { site, members, standby }: RemoteSite,
  now: Instant,
): boolean {
  const { kind } = viewStanding(node.config, site, members)
  if (kind === "majority-alone" || !isVoting(node, site, now)) return false
  const takeovers = [...(standby?.services.values() ?? [])]
  return kind === "minority" || takeovers.some((each) => "cause" in each && each.cause === "no-quorum")
}

export function keepsTicketsWithout(node: ServiceState, lost: readonly SiteId[], now: Instant): boolean {
  const hasWitness = node.health.uplink === "ok" && node.witness.quarantine === undefined
  return heldTickets(node, now).every((state) => {
    const others = otherVoters(node, state, now).filter((site) => !lost.includes(site))
    return winsTicket(node.config, state.ticket, [node.self.site, ...others], hasWitness)
  })
}

function isVoting(node: ServiceState, site: SiteId, now: Instant): boolean {
  return heldTickets(node, now).some((state) => otherVoters(node, state, now).includes(site))
}

function heldTickets(node: ServiceState, now: Instant): readonly TicketState[] {
  return [...node.tickets.values()].filter(
    (state) => needsTicket(node, state.ticket) && holdsTicket(node, state, now),
  )
}

/** Being heard is not enough, because a site without quorum gives no vote. */
function otherVoters(node: ServiceState, state: TicketState, now: Instant): readonly SiteId[] {
  const { voters } = votesStatus(node, state, now)
  return [...node.sites.keys()].filter((site) => voters.includes(site) && isHeard(node, site))
}
