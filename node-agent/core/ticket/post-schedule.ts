/**
 * When a site sends its next request to the witness (a "post") if nothing is urgent (SPEC W16).
 *
 * The witness lends its votes as leases: one for each site's quorum, and one for each ticket. It has a daily
 * quota of requests, so a site posts no more often than it has to:
 * - With something to report, such as an event or a change of its status: at the regular `interval`. If the
 *   witness is saving its quota, only urgent events count.
 * - With a lease to renew or to watch: several times in each TTL. A site watches another's lease because it
 *   can take that over only when it has "waited it out", that is, seen no renewal for a whole TTL.
 * - Otherwise only a keepalive, at the interval `quiet` that the witness asks for. This is the usual case:
 *   the membership (`view`) has quorum without the witness, and the sites' own votes decide the tickets. The
 *   witness's votes are then "idle" or "at rest", with a TTL of `restTtl`.
 * - If another site tells the witness that this one is alive, most keepalives are skipped too.
 *
 * This is only policy. A holder counts its lease from before it sent the renewal, and a watcher from after it
 * saw that renewal. So a late post can let a lease lapse or delay a takeover, but never extends a right or
 * shortens a wait.
 *
 * Names that are stored or sent: `voice` is a site's quorum, `voiceTtl` the TTL of the witness's votes, and
 * `shedding` means that the witness is saving its quota. A membership's `standing` says whether it has quorum
 * by itself (`majority-alone`), only with the witness's vote (`needs-witness`), or not at all. `nextPost` is
 * one `interval` after the last post, and `watches` has each lease as the witness last showed it.
 */

import { leaseRenewal, slowestRenewal } from "../../../protocol/configuration/checks/timings.ts"
import {
  after,
  earliest,
  elapsed,
  epoch,
  type Instant,
  instant,
  millis,
  type SiteId,
  sameRing,
  stretched,
} from "../../../protocol/units.ts"
import { quorumLease, restTtl, ticketLease } from "../../../protocol/witness/lease.ts"
import { keepalivesSkippedMax, type SiteState } from "../../../protocol/witness/summaries.ts"
import { coldClaimsFrom, isColdHalf } from "../quorum/force-rules.ts"
import { urgentPause } from "../quorum/posts.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { hasUrgentEvent } from "../quorum/shedding.ts"
import type { View } from "../quorum/state.ts"
import { waitedOut, waitedOutAt } from "../quorum/watch.ts"
import { ticketEpochIn } from "../replicated/activation-epoch.ts"
import { type Derivation, memoized } from "../step/derived.ts"
import { backoffUntil } from "./backoff.ts"
import type { TicketState, TicketsState } from "./state.ts"
import { holdsTicket, needsTicket, ticketUntil } from "./votes.ts"
import { needsWitness, witnessNeededFrom, witnessVotes } from "./waking.ts"

/** When the next post is due if nothing is urgent. */
export function nextSummary(node: TicketsState, now: Instant): Instant {
  const { nextPost, interval, quiet } = node.witness
  const backoff = backoffUntil(node, now)
  // Posts keep failing, so the site pauses for longer.
  if (backoff !== undefined && backoff > nextPost) return backoff
  // The membership is waiting for the witness's vote to get quorum.
  if (node.view?.standing.kind === "needs-witness" && !hasQuorum(node, now)) return nextQuorumClaim(node)
  // The witness has named no longer interval for keepalives.
  if (quiet === undefined || quiet <= interval) return nextPost
  // `nextPost` is one interval after the last post, so this is one `pace` after it, and never earlier.
  return after(nextPost, millis(Math.max(0, paceOf(node, now) - interval)))
}

/**
 * When a membership that lacks the witness's vote posts next: at `nextPost`, or earlier if its claim of the
 * quorum lease can succeed earlier (SPEC W16.5).
 */
function nextQuorumClaim(node: TicketsState): Instant {
  const { nextPost, sent, counter } = node.witness
  const lastPost = sent.get(counter)?.at
  const cold = isColdHalf(node) ? coldClaimsFrom(node) : undefined
  // A membership is a "cold half" if it lacks a majority and no member has had quorum since its agent
  // started. An operator may have forced quorum on the absent nodes. So it may claim only from `cold` on,
  // when the witness has been answering for long enough to have heard from them (SPEC FQ6).
  if (cold !== undefined && lastPost !== undefined && lastPost < cold)
    return instant(Math.min(nextPost, cold))
  const end = waitedOutAt(node, quorumLease(node.self.site))
  // There is no lease to wait for, or a post has gone out since it expired.
  if (end === undefined || lastPost === undefined || lastPost > end) return nextPost
  // Post just after the lease expires, but leave `urgentPause` between posts, so that a faulty witness that
  // keeps showing renewals with a tiny TTL cannot set the pace.
  return instant(Math.min(nextPost, Math.max(end + 1, lastPost + urgentPause)))
}

/**
 * Time between two posts of a view that has quorum. 0, which means the regular interval, if there is
 * something to report. The result is cached until one of `parts` changes or `until` is reached.
 */
const pace: Derivation<TicketsState, number> = {
  parts: (node) => [
    node.forced,
    node.durable.state.openForce,
    node.config,
    node.self,
    node.witness,
    node.view,
    node.leaving,
    node.unsent,
    node.tickets,
    node.ordered,
    node.sites,
  ],
  derive: (node, now) => {
    const { believeFrom, quiet = 0 } = node.witness
    const ends = [...node.tickets.values()].flatMap((state) => restEnds(node, state))
    const until = earliest(...[believeFrom, ...ends].filter((each) => each !== undefined && each > now))
    if (!canWait(node, now)) return { value: 0, until }
    const idle = isReportedFor(node) && !hasNews(node, now) ? keepalivesSkippedMax * quiet : quiet
    const value = needsNothing(node, now) ? idle : Math.min(quiet, renewalOf(node, now))
    return { value, until }
  },
}

const paceOf = memoized(pace)

/**
 * Whether another site tells the witness that this one is alive. Among sites that reach each other, the first
 * one in the configuration that holds a ticket (or the first of all, if none does) reports for all, because
 * its view of the services matters most. Agents before version 0.3.0, which send no `standby` report, leave
 * it to the first site.
 */
function isReportedFor({ config, self, sites, tickets }: TicketsState): boolean {
  const rank = config.sites.findIndex(({ name }) => name === self.site)
  const holdsHere = [...tickets.values()].some(({ gainedAt }) => gainedAt !== undefined)
  return config.sites.some(({ name }, position) => {
    const other = sites.get(name)
    if (other?.silent !== false || !other.reports) return false
    const holdsThere = [...other.bound.values()].some(({ held }) => held)
    return other.standby === undefined || holdsThere === holdsHere ? position < rank : holdsThere
  })
}

/**
 * True if the sites that this one reaches may leave their keepalives to it: the witness has answered lately,
 * refuses nothing (`reason`), and is not distrusted (`quarantine`).
 */
export function isReporting({ witness }: TicketsState, now: Instant): boolean {
  const { lastReply, failures, quiet, reason, quarantine } = witness
  if (lastReply === undefined || quiet === undefined || failures > 0) return false
  return reason === undefined && quarantine === undefined && elapsed(lastReply, now) < 2 * quiet
}

/** Only an operator ends these refusals, by registering the configuration. */
const awaitsOperator: ReadonlySet<string> = new Set(["configuration-newer", "configuration-older"])

/** True if nothing has to be posted before the next keepalive or renewal. */
function canWait(node: TicketsState, now: Instant): boolean {
  const { witness, view, leaving } = node
  // The membership or the configuration is changing, or the agent is shutting down.
  if (view === undefined || view.proposed !== undefined || leaving !== "no") return false
  // An alert or the release of a lease has to go out.
  if (hasUrgentEvent(node) || witness.releases.length > 0) return false
  // The witness fails, is distrusted or refuses, and the site has to notice when that ends. A refusal that
  // waits for an operator may last long, and is not worth the quota.
  if (witness.failures > 0 || witness.quarantine !== undefined) return false
  if (witness.reason !== undefined && !awaitsOperator.has(witness.reason)) return false
  // An operator has accepted a new witness, whose votes do not count yet.
  if (witness.believeFrom !== undefined && witness.believeFrom > now) return false
  return witness.shedding !== undefined || !hasNews(node, now)
}

/** Whether events are waiting to be sent, or the site's state differs from the one in its last post. */
function hasNews(node: TicketsState, now: Instant): boolean {
  return node.unsent.length > 0 || node.witness.shown !== shownState(node, now)
}

/**
 * Time between posts while a lease is renewed or watched. If the witness is short of quota, a site that only
 * renews its quorum lease slows down. One that watches a lease never does, because that would delay its
 * takeover.
 */
function renewalOf(node: TicketsState, now: Instant): number {
  const { witness, view, tickets, config } = node
  // The level `failure` means that the witness cannot store alerts, and says nothing about its quota.
  const isShort = witness.shedding !== undefined && witness.shedding.level !== "failure"
  const slowsDown =
    isShort &&
    view?.standing.kind === "needs-witness" &&
    [...tickets.values()].every((state) => isAtRest(node, state, now))
  // The shortest lease that this site holds or watches sets the pace. A lease that is free, idle or waited
  // out does not count (SPEC W31).
  const ttls = [quorumLease(node.self.site), ...[...tickets.keys()].map(ticketLease)].flatMap((name) => {
    const lease = witness.watches.get(name)?.lease
    const binds = lease?.holder !== undefined && lease.ttl > restTtl && !waitedOut(node, name, now)
    return binds ? [lease.ttl] : []
  })
  const timings = { ...config.timings, voiceTtl: millis(Math.min(config.timings.voiceTtl, ...ttls)) }
  return slowsDown ? slowestRenewal(timings) : leaseRenewal(timings)
}

/** True if this site has no lease to renew, to release or to watch. */
function needsNothing(node: TicketsState, now: Instant): boolean {
  const { view } = node
  if (view?.standing.kind !== "majority-alone" || isQuorumLeaseToRelease(node, view)) return false
  for (const state of node.tickets.values()) if (!isAtRest(node, state, now)) return false
  return true
}

/**
 * Whether the witness still shows the quorum lease as held by an earlier view that shares a member with this
 * one. This view has a majority and does not need the lease, so it asks the witness to free that lease (SPEC
 * VL7).
 */
function isQuorumLeaseToRelease({ witness, self }: TicketsState, { ring, members }: View): boolean {
  const holder = witness.watches.get(quorumLease(self.site))?.lease?.holder
  if (holder?.kind !== "view" || sameRing(holder.ring, ring)) return false
  return holder.members.some((member) => members.includes(member))
}

/** True if no site relies on the witness's vote, or soon will, so that any site can get it immediately. */
function isAtRest(node: TicketsState, state: TicketState, now: Instant): boolean {
  // The witness has no vote for a ticket of one site, or for one whose voters do not include it.
  if (!needsTicket(node, state.ticket)) return true
  if (!witnessVotes(node, state)) return true
  const name = ticketLease(state.ticket)
  const lease = node.witness.watches.get(name)?.lease
  // The lease has not been seen yet.
  if (lease === undefined) return false
  // At a standby site: the lease is free, the holder was seen lately (`otherSeen`), and no site that is heard
  // says that it uses the vote (`woken`).
  if (!holdsTicket(node, state, now)) {
    const isFree = lease.holder === undefined || waitedOut(node, name, now) !== undefined
    const { otherSeen } = state
    if ([...node.sites.values()].some(({ silent, woken }) => !silent && woken.includes(state.ticket)))
      return false
    return isFree && otherSeen !== undefined && elapsed(otherSeen, now) < node.config.timings.wanSilent
  }
  // At the holder: the vote is not needed, and the witness has it as idle at the current epoch.
  const isOwn = lease.holder?.kind === "site" && lease.holder.site === node.self.site
  return !needsWitness(node, state, now) && isOwn && lease.epoch === state.epoch && lease.ttl <= restTtl
}

/** Instants at which the result of `isAtRest` may change without an event, past ones included. */
function restEnds(node: TicketsState, state: TicketState): readonly (Instant | undefined)[] {
  const watch = node.witness.watches.get(ticketLease(state.ticket))
  const { rho, wanSilent } = node.config.timings
  return [
    ticketUntil(node, state),
    witnessNeededFrom(node, state),
    watch?.lease === undefined ? undefined : after(watch.since, stretched(watch.lease.ttl, rho)),
    state.otherSeen === undefined ? undefined : after(state.otherSeen, wanSilent),
  ]
}

export function sitesHeard({ sites }: TicketsState): readonly SiteId[] {
  return [...sites.values()].flatMap(({ site, heard, silent }) =>
    heard === undefined || silent ? [] : [site],
  )
}

/**
 * State of the site as the witness shows it to operators. `voice` follows the membership's standing, so it is
 * "held" even while the membership still waits for the witness's vote.
 */
export function siteStateOf(node: TicketsState, view: View): SiteState {
  return {
    voice: view.standing.kind === "minority" && view.isForced !== true ? "not-held" : "held",
    tickets: [...node.tickets.values()].map((state) => {
      return { ticket: state.ticket, epoch: state.epoch, held: state.gainedAt !== undefined }
    }),
    nodes: node.config.nodes
      .filter((each) => each.site === node.self.site)
      .map(({ id }) => {
        const alive = view.members.includes(id)
        return { node: id, state: alive ? "alive" : "down", incarnation: view.incarnations.get(id) }
      }),
    services: node.ordered.services.map(({ service, assignment }) => {
      const owner = assignment?.owner
      const phase = owner === undefined ? undefined : view.phases.get(owner)?.get(service)?.phase
      const ticketEpoch = assignment === undefined ? epoch(0) : ticketEpochIn(assignment.epoch)
      return { name: service, state: phase ?? "stopped", owner, epoch: ticketEpoch }
    }),
    hears: sitesHeard(node),
  }
}

const shown: Derivation<TicketsState, string> = {
  parts: ({ config, self, view, tickets, ordered, sites }) => [config, self, view, tickets, ordered, sites],
  derive: (node) => ({
    value: node.view === undefined ? "" : JSON.stringify(siteStateOf(node, node.view)),
    until: undefined,
  }),
}

/** `siteStateOf` as text. An unchanged state is not posted again before it is due. */
export const shownState = memoized(shown)
