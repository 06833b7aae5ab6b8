/**
 * Sites that an operator has confirmed as destroyed (SPEC LC21). Their nodes will never answer again, so no
 * change waits for them, and tickets continue without them.
 */
import { after, elapsed, type Instant, type SiteId, type Ticket } from "../../../protocol/units.ts"
import { ticketLease } from "../../../protocol/witness/lease.ts"
import type { CommandResult } from "../step/effects.ts"
import { refused } from "../step/effects.ts"
import { holdsTicket, voteDuration } from "../ticket/votes.ts"
import type { ChangeState } from "./state.ts"

/** By then no site holds a ticket by the vote of a destroyed one. */
export function votesEnded(node: ChangeState, destroyed: readonly SiteId[], confirmed: Instant): Instant {
  return destroyed.length === 0 ? confirmed : after(confirmed, voteDuration(node))
}

export function refusalOfDestroyed(
  { config, self, sites }: ChangeState,
  destroyed: readonly SiteId[],
): CommandResult | undefined {
  const unknown = destroyed.find((site) => !config.sites.some(({ name }) => name === site))
  if (unknown !== undefined) return refused("unknown-site", `there is no site ${unknown}`)
  if (destroyed.includes(self.site))
    return refused("site-answers", `site ${self.site} is not destroyed: this node belongs to it`)
  const heard = destroyed.find((site) => {
    const known = sites.get(site)
    return known?.heard !== undefined && !known.silent
  })
  if (heard === undefined) return undefined
  return refused(
    "site-answers",
    `site ${heard} was reachable a moment ago: power off all its machines before removing it as destroyed`,
  )
}

/**
 * Checked once the votes have expired. If a voter still votes for a destroyed site, that site has renewed the
 * ticket since the operator's confirmation, so it is only unreachable.
 */
export function refusalOfRenewed(
  node: ChangeState,
  destroyed: readonly SiteId[],
  now: Instant,
): CommandResult | undefined {
  const renewed = node.config.tickets.find(
    ({ name, sites }) =>
      sites.length > 1 &&
      sites.some((site) => destroyed.includes(site)) &&
      (isSiteBound(node, name, destroyed, now) || isRenewedAtWitness(node, name, destroyed, now)),
  )
  if (renewed === undefined) return undefined
  return refused(
    "site-answers",
    `a site that is to be removed as destroyed still renews ticket ${renewed.name}: power off all its machines`,
  )
}

function isSiteBound(
  { tickets, sites }: ChangeState,
  ticket: Ticket,
  destroyed: readonly SiteId[],
  now: Instant,
): boolean {
  const others = [...sites.values()].filter(({ site }) => !destroyed.includes(site))
  const votes = [tickets.get(ticket)?.pledge, ...others.map(({ bound }) => bound.get(ticket))]
  return votes.some((vote) => vote !== undefined && vote.until > now && destroyed.includes(vote.site))
}

/**
 * Only the coordinator knows for whom the witness has renewed the ticket. If all other sites are destroyed, a
 * site that lacks the ticket did not do it itself.
 */
function isRenewedAtWitness(
  node: ChangeState,
  ticket: Ticket,
  destroyed: readonly SiteId[],
  now: Instant,
): boolean {
  const seen = node.witness.watches.get(ticketLease(ticket))
  const state = node.tickets.get(ticket)
  if (seen === undefined || elapsed(seen.since, now) >= voteDuration(node)) return false
  if (state === undefined || holdsTicket(node, state, now)) return false
  const { holder } = seen.lease ?? {}
  if (holder?.kind === "site") return destroyed.includes(holder.site)
  return [...node.sites.keys()].every((site) => destroyed.includes(site))
}
