/**
 * The site's vote for a ticket (SPEC M3-M7; `pledge` in names), bound to one site for a duration. A
 * vote is an ordered message. Every member stores it before it is sent to the claimant, and it is in
 * the memo if the view needs the witness. A member treats the site as bound until TTL' after its own latest
 * delivery. Between two votes, the later one wins (`vote-numbers.ts`); for the same vote, the later expiry.
 */

import {
  after,
  type Epoch,
  earliest,
  epoch,
  type Instant,
  instant,
  type Millis,
  type Ticket,
} from "../../../protocol/units.ts"
import type { LoggedMessage, Message } from "../replicated/messages.ts"
import type { DurableVote } from "../step/durable.ts"
import { report } from "../step/notices.ts"
import { log, markWrite, persist, withEntry } from "../step/step.ts"
import { afterMemo } from "./announcements.ts"
import type { GivenVote, SiteVote, TicketState, TicketsState, TicketsStep } from "./state.ts"
import { withHighest } from "./stored.ts"
import { compareVotes, orderOf } from "./vote-numbers.ts"
import { voteDuration } from "./votes.ts"

type VoteMessage = Message & { readonly kind: "pledge" }

type WithdrawalMessage = Message & { readonly kind: "unpledge" }

/** The site that this site's vote is bound to; undefined: the vote is free. */
export function boundTo(state: TicketState, now: Instant): SiteVote | undefined {
  return state.pledge !== undefined && state.pledge.until > now ? state.pledge : undefined
}

export function updateTicket(
  node: TicketsState,
  ticket: Ticket,
  change: (state: TicketState) => Partial<TicketState>,
): void {
  const state = node.tickets.get(ticket)
  if (state !== undefined) node.tickets = withEntry(node.tickets, ticket, { ...state, ...change(state) })
}

/** A coordinator's claims end with its role and with its view. The next ones wait for the site's turn. */
export function endClaims(node: TicketsState): void {
  for (const ticket of node.tickets.keys())
    updateTicket(node, ticket, () => ({ claimingSince: undefined, rest: undefined }))
}

/**
 * At receipt: stores a vote that is not on the disk yet. Returns the write to wait for; undefined:
 * none.
 */
export function storeVote(step: TicketsStep, message: VoteMessage): number | undefined {
  const { node } = step
  const { ticket, site, epoch: at } = message
  const stored = node.durable.state.pledges.find((pledge) => pledge.ticket === ticket)
  const known = stored?.site === site && compareVotes(stored, message) === 0 && stored.epoch === at
  if (!known) writeVote(step, { ticket, site, ...orderOf(message), epoch: at })
  return node.durable.written < node.durable.pledgeWrite ? node.durable.pledgeWrite : undefined
}

function writeVote(step: TicketsStep, pledge: DurableVote): void {
  const { node } = step
  const { pledges, tickets } = node.durable.state
  const known = tickets.find((entry) => entry.ticket === pledge.ticket)
  const entry = withHighest(pledge.ticket, known, { epoch: pledge.epoch, pledgeNumber: pledge.number })
  const pledgeWrite = persist(step, {
    pledges: [...pledges.filter((each) => each.ticket !== pledge.ticket), pledge],
    tickets: [...tickets.filter((each) => each.ticket !== pledge.ticket), entry],
  })
  markWrite(node, { pledgeWrite })
}

/** Every member has the vote on its disk, so the coordinator answers the claimant. */
export function afterVote(
  step: TicketsStep,
  { origin, receivedAt }: LoggedMessage,
  message: VoteMessage,
): void {
  const { node, now } = step
  const { ticket, site, number, epoch: at, request } = message
  const before = node.tickets.get(ticket)
  const bound = before === undefined ? undefined : boundTo(before, now)
  const mine = origin === node.self.id
  if (mine && bound !== undefined && bound.site !== site) {
    // One coordinator checks before it orders, so this is never expected. The vote is bound elsewhere
    // and is not sent.
    log(step, "error", "pledge-conflict", { ticket, bound: bound.site, asked: site })
    updateTicket(node, ticket, (state) => ({
      ordering: state.ordering?.number === number ? undefined : state.ordering,
      pledgeNumber: Math.max(state.pledgeNumber, number),
    }))
    return
  }
  // The other members use only the number, because the origin checked the expiry by its own clock, and theirs
  // may be slightly behind.
  noteVote(step, message, uncontestedAfter(node, receivedAt))
  if (site !== node.self.site) {
    reportGivenAway(step, before)
    updateTicket(node, ticket, (state) => abandoned(state, now))
  }
  if (!mine) return
  updateTicket(node, ticket, (state) => (state.ordering?.number === number ? { ordering: undefined } : {}))
  if (request.node === node.self.id)
    afterMemo(step, { kind: "own-vote", ticket, epoch: at, request: request.id })
  else afterMemo(step, { kind: "pledge-answer", to: request.node, ticket, epoch: at, request: request.id })
}

/**
 * Every member is bound from its own delivery, which follows the receipt by this node. A view that shares no
 * member with this one may not know the vote, but it needs the quorum lease first.
 */
function uncontestedAfter(
  { view, config }: TicketsState,
  receivedAt: Instant | undefined,
): Instant | undefined {
  if (view === undefined || receivedAt === undefined) return undefined
  const until = after(receivedAt, config.timings.mandateTtl)
  if (view.standing.kind !== "needs-witness" || view.isForced) return until
  return view.voice.deadline && earliest(until, view.voice.deadline)
}

/** The site voted for another site. Its own claim ends, and its next claim has a higher epoch. */
function abandoned(state: TicketState, now: Instant): Partial<TicketState> {
  return {
    ...givenAway(now),
    givenUp: maxEpoch(state.givenUp, state.epoch),
    heardEpoch: maxEpoch(state.heardEpoch, state.epoch),
  }
}

/**
 * Gives up every ticket that the site holds or claims, because no member knows whether it was given up
 * before (SPEC V12).
 */
export function abandonTickets(step: TicketsStep): void {
  for (const state of step.node.tickets.values()) {
    reportGivenAway(step, state)
    updateTicket(step.node, state.ticket, (each) => abandoned(each, step.now))
  }
}

/** A view ordered this vote, but a member did not deliver it. It still binds the site. */
export function voteRecovered(step: TicketsStep, message: VoteMessage): void {
  storeVote(step, message)
  noteVote(step, message, undefined)
}

/** The later vote wins. Each place has one vote, so another site in the same place is ignored. */
function displaces(pledge: GivenVote, known: SiteVote | undefined): boolean {
  if (known === undefined || compareVotes(pledge, known) > 0) return true
  return compareVotes(pledge, known) === 0 && pledge.site === known.site
}

/** What is known of a vote, together with what was known before. */
function merged(vote: SiteVote, known: SiteVote | undefined): SiteVote {
  if (known === undefined) return vote
  if (vote.site !== known.site) return displaces(vote, known) ? vote : known
  const order = compareVotes(vote, known)
  const until = instant(Math.max(vote.until, known.until))
  if (order === 0) {
    const times = [vote.uncontestedUntil, known.uncontestedUntil].filter((time) => time !== undefined)
    return { ...vote, until, uncontestedUntil: times.length > 0 ? instant(Math.max(...times)) : undefined }
  }
  // If the later vote was never delivered, other views may have continued to renew the earlier one.
  const later = order > 0 ? vote : known
  return later.uncontestedUntil === undefined ? { ...later, until } : later
}

function isRenewedBy(vote: SiteVote, known: SiteVote | undefined): known is SiteVote {
  return known?.site === vote.site && compareVotes(vote, known) === 0
}

function noteVote(step: TicketsStep, message: VoteMessage, uncontestedUntil: Instant | undefined): void {
  const { node, now } = step
  const { ticket, site, number, epoch: at } = message
  const vote = {
    site,
    ...orderOf(message),
    epoch: at,
    until: after(now, voteDuration(node)),
    uncontestedUntil,
  }
  updateTicket(node, ticket, (state) => ({
    knownEpoch: epoch(Math.max(state.knownEpoch, at)),
    heardEpoch: epoch(Math.max(state.heardEpoch, at)),
    pledgeNumber: Math.max(state.pledgeNumber, number),
    // A renewal binds from now, even if the vote before it had a longer TTL (SPEC LC5.6).
    pledge: merged(
      vote,
      isRenewedBy(vote, state.pledge) ? { ...state.pledge, until: vote.until } : state.pledge,
    ),
  }))
}

/**
 * The release was received and is not delivered yet. From here on this member no longer counts votes
 * for the ticket. The coordinator informs the voters when it delivers the release, that is, after every
 * member has received it. Other members may deliver it much later (SPEC M11).
 */
function heardWithdrawal(step: TicketsStep, { ticket, site, epoch: at }: WithdrawalMessage): void {
  const { node, now } = step
  if (site !== node.self.site) return
  const before = node.tickets.get(ticket)
  if ((before?.epoch ?? 0) <= at) reportGivenAway(step, before)
  updateTicket(node, ticket, (state) => ({
    givenUp: maxEpoch(state.givenUp, at),
    heardEpoch: maxEpoch(state.heardEpoch, at),
    ...(state.epoch <= at ? givenAway(now) : {}),
  }))
}

/**
 * At receipt of a release by the own site: every member stores it before any voter learns of it,
 * because a member that was away still has live votes (SPEC M11). Returns the write to wait for;
 * undefined: none.
 */
export function storeWithdrawal(step: TicketsStep, message: WithdrawalMessage): number | undefined {
  const { node } = step
  const { ticket, site, epoch: at } = message
  heardWithdrawal(step, message)
  if (site !== node.self.site) return undefined
  const { tickets } = node.durable.state
  const known = tickets.find((entry) => entry.ticket === ticket)
  if (at > (known?.givenUp ?? 0)) {
    const others = tickets.filter((each) => each.ticket !== ticket)
    const pledgeWrite = persist(step, { tickets: [...others, withHighest(ticket, known, { givenUp: at })] })
    markWrite(node, { pledgeWrite })
  }
  return node.durable.written < node.durable.pledgeWrite ? node.durable.pledgeWrite : undefined
}

/**
 * The site that held the vote gave the ticket up, so the vote is free at once. After a restart a voter
 * does not know this, and waits.
 */
export function afterWithdrawal(step: TicketsStep, message: WithdrawalMessage): void {
  const { ticket, site, epoch: at, stopped } = message
  heardWithdrawal(step, message)
  updateTicket(step.node, ticket, (state) => ({
    pledge: state.pledge?.site === site && state.pledge.epoch <= at ? undefined : state.pledge,
    releasedEpoch: stopped ? maxEpoch(state.releasedEpoch, at) : state.releasedEpoch,
    // This epoch was only observed, not voted for, so another site's failed claim does not end a vote that is
    // being renewed (SPEC M6).
    heardEpoch: maxEpoch(state.heardEpoch, at),
  }))
}

/**
 * Other members or the memo know this vote. It binds the site for at least `remaining` from now, and is
 * stored.
 */
export function adoptVote(
  step: TicketsStep,
  ticket: Ticket,
  pledge: Omit<DurableVote, "ticket">,
  remaining: Millis,
  uncontestedUntil?: Instant,
): void {
  const { node, now } = step
  const state = node.tickets.get(ticket)
  if (state === undefined) return
  const until = after(now, remaining)
  const { site, number, epoch: at } = pledge
  const known = state.pledge
  const vote = { site, ...orderOf(pledge), epoch: at, until, uncontestedUntil }
  updateTicket(node, ticket, () => ({ pledge: merged(vote, known) }))
  if (!displaces(pledge, known)) return
  if (known !== undefined && compareVotes(pledge, known) === 0 && known.until >= until) return
  updateTicket(node, ticket, () => ({
    pledgeNumber: Math.max(state.pledgeNumber, number),
    knownEpoch: maxEpoch(state.knownEpoch, at),
    heardEpoch: maxEpoch(state.heardEpoch, at),
  }))
  const stored = node.durable.state.pledges.find((each) => each.ticket === ticket)
  if (stored === undefined || compareVotes(stored, pledge) < 0)
    writeVote(step, { ticket, site, ...orderOf(pledge), epoch: at })
}

export function maxEpoch(a: Epoch, b: Epoch): Epoch {
  return a > b ? a : b
}

/** Reports a ticket that ends early, by an operator's order or by a vote for another site. */
export function reportGivenAway(step: TicketsStep, state: TicketState | undefined): void {
  const { node } = step
  if (state?.gainedAt === undefined || node.view?.coordinator !== node.self.id) return
  report(step, "mandate-released", `${state.ticket}/${node.self.site}`, `epoch ${state.epoch}`)
}

/** State of a ticket that was just given up. */
function givenAway(now: Instant): Partial<TicketState> {
  return { epoch: epoch(0), votes: new Map(), gainedAt: undefined, proven: [], otherSeen: now }
}
