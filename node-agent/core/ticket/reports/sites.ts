/** The other sites (SPEC M8): heartbeats, requests for votes and their answers, released tickets. */
import {
  after,
  earlier,
  elapsed,
  epoch,
  type Instant,
  type Millis,
  millis,
  type NodeId,
  type SiteId,
  type Ticket,
} from "../../../../protocol/units.ts"
import type { SiteMessage } from "../../link/site-messages.ts"
import { isForced } from "../../quorum/force-rules.ts"
import { hasQuorum } from "../../quorum/rights.ts"
import { beginAct } from "../../quorum/view.ts"
import { order } from "../../ring/token.ts"
import { report } from "../../step/notices.ts"
import { log, withEntry } from "../../step/step.ts"
import { boundTo, updateTicket } from "../site-vote.ts"
import type { RemoteSite, TicketsState, TicketsStep } from "../state.ts"
import { countVote, holdsTicket } from "../votes.ts"

export function noteSite(step: TicketsStep, from: NodeId): void {
  const { node, now } = step
  const peer = node.peers.get(from)
  const site = peer === undefined ? undefined : node.sites.get(peer.node.site)
  if (site === undefined) return
  if (site.isUnreachable === true) report(step, "site-reachable", site.site, "its nodes are reachable again")
  const isBack = site.silent || site.heardSince === undefined
  const since = isBack ? { heardSince: now, reported: false, isUnreachable: false } : {}
  node.sites = withEntry(node.sites, site.site, { ...site, ...since, heard: now, silent: false })
}

export function boundElsewhere(
  { node, now }: TicketsStep,
  { bound = [], tickets: reported }: SiteMessage & { readonly kind: "heartbeat" },
): RemoteSite["bound"] {
  const { sites, tickets } = node.config
  return new Map(
    bound.flatMap(([ticket, to, remaining]) => {
      const name = tickets[ticket]?.name
      const site = sites[to]?.name
      if (name === undefined || site === undefined) return []
      const held = reported.some((each) => each.ticket === name && each.held)
      return [[name, { site, until: after(now, remaining), held }]]
    }),
  )
}

/** Where this site's votes are bound, as positions in the configuration. */
export function boundHere({ node, now }: TicketsStep): readonly (readonly [number, number, Millis])[] {
  const { sites, tickets } = node.config
  return tickets.flatMap(({ name }, ticket) => {
    const state = node.tickets.get(name)
    const pledge = state === undefined ? undefined : boundTo(state, now)
    if (pledge === undefined) return []
    const to = sites.findIndex((site) => site.name === pledge.site)
    return [[ticket, to, millis(Math.ceil(elapsed(now, pledge.until)))] as const]
  })
}

/**
 * A vote is timed from when its request was first sent. A refusal names an epoch that the next claim has to
 * exceed.
 */
export function onAnswer(step: TicketsStep, message: SiteMessage & { readonly kind: "pledge-answer" }): void {
  const { node, now } = step
  if (message.followsRelease === true)
    updateTicket(node, message.ticket, ({ releasedEpoch }) => ({
      releasedEpoch: epoch(Math.max(releasedEpoch, message.epoch - 1)),
    }))
  if (message.granted) return countVote(step, message.ticket, message.id, message.epoch)
  log(step, "debug", "pledge-refused", { ticket: message.ticket, reason: message.reason })
  const state = node.tickets.get(message.ticket)
  if (state === undefined || (holdsTicket(node, state, now) && !isForced(node))) return
  updateTicket(node, message.ticket, () => ({
    heardEpoch: epoch(Math.max(state.heardEpoch, message.known)),
    // The refusal belongs to this claim, not to an earlier one that was answered late.
    ...(message.reason === "epoch-too-low" && message.epoch === state.epoch
      ? { epoch: epoch(0), nextClaim: now }
      : {}),
  }))
}

/**
 * The holder gave the ticket up, so this site's vote is free again. If the holder named this site, it
 * may claim at once.
 */
export function onReleased(
  step: TicketsStep,
  message: SiteMessage & { readonly kind: "mandate-released" },
): void {
  const { node, now } = step
  const { ticket, site, epoch: at, stopped, next } = message
  forgetBound(node, ticket, site)
  if (next === node.self.site)
    updateTicket(node, ticket, () => ({ otherSeen: undefined, holdOff: undefined, nextClaim: now }))
  if (node.view?.coordinator !== node.self.id || !hasQuorum(node, now)) return
  if (beginAct(node, `unpledge:${ticket}:${at}`))
    order(step, { kind: "unpledge", ticket, site, epoch: at, stopped, next: undefined })
}

/** Votes that were bound to a site that gave up are free, whatever the last heartbeats said. */
function forgetBound(node: TicketsState, ticket: Ticket, to: SiteId): void {
  for (const each of node.sites.values()) {
    if (each.bound.get(ticket)?.site !== to) continue
    const bound = new Map([...each.bound].filter(([name]) => name !== ticket))
    node.sites = withEntry(node.sites, each.site, { ...each, bound })
  }
}

export function isCoordinator(node: TicketsState): boolean {
  return node.membership.kind === "operational" && node.view?.coordinator === node.self.id
}

export function nextSiteWork(node: TicketsState): Instant | undefined {
  if (node.sites.size === 0) return undefined
  let next = isCoordinator(node) ? node.nextWanHeartbeat : undefined
  for (const { heard, silent, isUnreachable } of node.sites.values())
    if (isUnreachable !== true && heard !== undefined)
      next = earlier(next, after(heard, silent ? reportedSilenceMin : node.config.timings.wanSilent))
  return next
}

/** A shorter silence raises no event, because events from both sites page as a cut WAN at once. */
const reportedSilenceMin = millis(1_500)

export function noteSilentSites(step: TicketsStep): void {
  const { node, now } = step
  for (const { site, heard, silent, isUnreachable } of node.sites.values()) {
    if (heard === undefined || isUnreachable === true) continue
    if (!silent && elapsed(heard, now) <= node.config.timings.wanSilent) continue
    const isLasting = elapsed(heard, now) > reportedSilenceMin
    if (!silent || isLasting) updateSite(node, site, { silent: true, isUnreachable: isLasting })
    if (isLasting && isCoordinator(node))
      report(step, "site-unreachable", site, "none of its nodes is reachable")
  }
}

export function updateSite(node: TicketsState, site: SiteId, change: Partial<RemoteSite>): void {
  const known = node.sites.get(site)
  if (known !== undefined) node.sites = withEntry(node.sites, site, { ...known, ...change })
}

export function noteWanHeartbeat(node: TicketsState, now: Instant): void {
  node.nextWanHeartbeat = after(now, node.config.timings.wanHeartbeat)
}
