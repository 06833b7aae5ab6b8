/**
 * How the nodes of a site keep its one vote for a ticket (SPEC M3 to M7, M11).
 *
 * A site holds a ticket while a majority of the voters (the ticket's sites and the witness) votes for it.
 * That excludes a second holder only if each voter stays "bound", and so refuses all other sites, for as long
 * as its vote is counted. This must hold even if the voter's nodes crash or its ring splits. The coordinator
 * votes for a site only while no other one has its vote (`vote-requests.ts`). It sends the vote as a message
 * in the ring's total order, which takes two steps like Totem's safe delivery:
 * - At receipt, each member writes the vote to disk (`storeVote`).
 * - At delivery, all members have stored it. Only then is it announced to the claimant (`afterVote`).
 *
 * Any later membership with quorum therefore knows every announced vote. It either shares a node with this
 * one, or reads the "memo", a copy of the site's state that a membership keeps at the witness while its
 * quorum depends on the witness. The exceptions are a quorum that an operator has forced, and lost state
 * files (`start.ts`).
 *
 * The claimant counts the vote for one TTL from the sending of its request. A member is bound for that TTL,
 * plus a margin for clock drift, from a later instant: its own latest delivery of the vote, its restart with
 * the vote on disk, or its reading of the memo. A member that joins is told the time that is left. Each vote
 * has a number, which orders the site's votes (`vote-numbers.ts`). When members know different votes, the
 * later one wins (`merged`). A vote that may have been announced binds like one that was, which can only
 * delay a takeover.
 *
 * A holder can release its ticket, so that the voters need not wait. The release goes round the holder's ring
 * first, and each member stops counting the votes at receipt (`storeWithdrawal`). The voters are told only
 * after delivery. Each voting site then sends the release round its own ring, and is free at delivery
 * (`afterWithdrawal`).
 *
 * Names that are stored or sent: `pledge` is a site's vote, `unpledge` a release (here also "withdrawal"),
 * `mandate` a ticket, and `voice` the quorum that the witness lends. A `view` is a membership. Epochs number
 * the claims of a ticket, like Raft's terms. A site tracks the highest epoch that it has voted for
 * (`knownEpoch`), the highest that it has heard of, which its next claim must exceed (`heardEpoch`), and the
 * highest that it has given up, at or below which it counts no votes (`givenUp`). `ordering` is the
 * coordinator's vote that is still on its way round the ring.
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

/**
 * When a node stops being the coordinator, or its view ends, it drops its unfinished claims. It also drops an
 * unfinished attempt to give the witness's vote back (`rest`). That frees no vote. The next claim waits for
 * the site's turn.
 */
export function endClaims(node: TicketsState): void {
  for (const ticket of node.tickets.keys())
    updateTicket(node, ticket, () => ({ claimingSince: undefined, rest: undefined }))
}

/**
 * At receipt: stores a vote that is not on the disk yet. A renewal with the same number and epoch needs no
 * write, because a node that starts treats its stored vote as just renewed. Returns the number of the write
 * that must finish before this member confirms the receipt, if any. That may be an earlier, unfinished write
 * of a vote or a release.
 */
export function storeVote(step: TicketsStep, message: VoteMessage): number | undefined {
  const { node } = step
  const { ticket, site, epoch: voteEpoch } = message
  const stored = node.durable.state.pledges.find((pledge) => pledge.ticket === ticket)
  const known = stored?.site === site && compareVotes(stored, message) === 0 && stored.epoch === voteEpoch
  if (!known) writeVote(step, { ticket, site, ...orderOf(message), epoch: voteEpoch })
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

/**
 * At delivery: every member has the vote on its disk, so the coordinator that ordered it answers the
 * claimant. If the membership needs the witness, the answer first waits until the memo has the vote too
 * (`afterMemo`).
 */
export function afterVote(
  step: TicketsStep,
  { origin, receivedAt }: LoggedMessage,
  message: VoteMessage,
): void {
  const { node, now } = step
  const { ticket, site, number, epoch: voteEpoch, request } = message
  const before = node.tickets.get(ticket)
  const bound = before === undefined ? undefined : boundTo(before, now)
  const isOrderedHere = origin === node.self.id
  if (isOrderedHere && bound !== undefined && bound.site !== site) {
    // The coordinator checked that the site was free before it ordered this vote, so this is never expected.
    // The members have stored the new vote, but it is not announced, so no claimant counts it. This node
    // stays bound to the earlier one.
    log(step, "error", "pledge-conflict", { ticket, bound: bound.site, asked: site })
    updateTicket(node, ticket, (state) => ({
      ordering: state.ordering?.number === number ? undefined : state.ordering,
      pledgeNumber: Math.max(state.pledgeNumber, number),
    }))
    return
  }
  // The other members do not check that the previous vote has expired. The coordinator did so by its own
  // clock, and theirs may be slightly behind.
  noteVote(step, message, uncontestedAfter(node, receivedAt))
  if (site !== node.self.site) {
    reportGivenAway(step, before)
    updateTicket(node, ticket, (state) => yielded(state, now))
  }
  if (!isOrderedHere) return
  updateTicket(node, ticket, (state) => (state.ordering?.number === number ? { ordering: undefined } : {}))
  if (request.node === node.self.id)
    afterMemo(step, { kind: "own-vote", ticket, epoch: voteEpoch, request: request.id })
  else
    afterMemo(step, {
      kind: "pledge-answer",
      to: request.node,
      ticket,
      epoch: voteEpoch,
      request: request.id,
    })
}

/**
 * Until when this vote is "uncontested": no membership of this site can have voted for another site.
 *
 * A restart or the memo can make an expired vote bind again, while an absent node has stored the next vote,
 * which was never announced. A renewal under the old number would lose against that vote when the node
 * returns. So a renewal keeps its number, which saves a write, only if the vote was uncontested until the
 * renewing membership had quorum (SPEC M5.5). Undefined is the cautious answer, and forces a new number.
 *
 * Every member is bound for a TTL from its own delivery, which follows the receipt by this node. If this
 * membership needs the witness, another one with no common node may not know the vote. But that one has no
 * quorum before this one's lease at the witness has ended (`voice.deadline`). A majority has no such rival,
 * and under a forced quorum the operator has ruled one out.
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

/**
 * The site voted for another site, which ends its own claim. The other members may never have heard of a
 * claim above every epoch that the site has voted for, so the next coordinator may use that epoch again. This
 * member must then count its votes. That is safe, because the site has not held the ticket at that epoch, and
 * has freed no voter (SPEC M1.5).
 */
function yielded(state: TicketState, now: Instant): Partial<TicketState> {
  const change = abandoned(state, now)
  return state.epoch > state.knownEpoch ? { ...change, givenUp: state.givenUp } : change
}

/** The site's claim or its hold on the ticket ends, and this member's next claim has a higher epoch. */
function abandoned(state: TicketState, now: Instant): Partial<TicketState> {
  return {
    ...givenAway(now),
    givenUp: maxEpoch(state.givenUp, state.epoch),
    heardEpoch: maxEpoch(state.heardEpoch, state.epoch),
  }
}

/**
 * Gives up every ticket that the site holds or claims. After members have lost their state files, none may
 * know whether a ticket was released before (SPEC V12).
 */
export function abandonTickets(step: TicketsStep): void {
  for (const state of step.node.tickets.values()) {
    reportGivenAway(step, state)
    updateTicket(step.node, state.ticket, (each) => abandoned(each, step.now))
  }
}

/**
 * The ring broke between this member's receipt of a vote and its delivery. The coordinator may have delivered
 * and announced the vote, so it binds the site (SPEC M7).
 */
export function voteRecovered(step: TicketsStep, message: VoteMessage): void {
  storeVote(step, message)
  noteVote(step, message, undefined)
}

/**
 * Whether a vote takes the place of the known one: it is later, or it is the same vote again. One number
 * identifies one vote, so a vote for another site with the same number is ignored.
 */
function displaces(pledge: GivenVote, known: SiteVote | undefined): boolean {
  if (known === undefined || compareVotes(pledge, known) > 0) return true
  return compareVotes(pledge, known) === 0 && pledge.site === known.site
}

/** What is known of a vote, together with what was known before. */
function merged(vote: SiteVote, known: SiteVote | undefined): SiteVote {
  if (known === undefined) return vote
  // Votes for different sites: the later one wins. A coordinator orders a vote for another site only when its
  // site is free, so the earlier vote had expired, was released or was never announced.
  if (vote.site !== known.site) return displaces(vote, known) ? vote : known
  const order = compareVotes(vote, known)
  const until = instant(Math.max(vote.until, known.until))
  // The same vote: the later of each time.
  if (order === 0) {
    const times = [vote.uncontestedUntil, known.uncontestedUntil].filter((time) => time !== undefined)
    return { ...vote, until, uncontestedUntil: times.length > 0 ? instant(Math.max(...times)) : undefined }
  }
  // These are two votes for one site. If the later one has `uncontestedUntil`, it was delivered. It has then
  // ended all renewals of the earlier one, so its own expiry is enough. Otherwise other memberships may not
  // have known it, and may have continued to renew the earlier one, so the later expiry applies.
  const later = order > 0 ? vote : known
  return later.uncontestedUntil === undefined ? { ...later, until } : later
}

function isRenewedBy(vote: SiteVote, known: SiteVote | undefined): known is SiteVote {
  return known?.site === vote.site && compareVotes(vote, known) === 0
}

/** Binds the site from now for the vote's TTL plus the margin for clock drift (`voteDuration`). */
function noteVote(step: TicketsStep, message: VoteMessage, uncontestedUntil: Instant | undefined): void {
  const { node, now } = step
  const { ticket, site, number, epoch: voteEpoch } = message
  const vote = {
    site,
    ...orderOf(message),
    epoch: voteEpoch,
    until: after(now, voteDuration(node)),
    uncontestedUntil,
  }
  updateTicket(node, ticket, (state) => ({
    knownEpoch: epoch(Math.max(state.knownEpoch, voteEpoch)),
    heardEpoch: epoch(Math.max(state.heardEpoch, voteEpoch)),
    pledgeNumber: Math.max(state.pledgeNumber, number),
    // A renewal replaces the known expiry, even one that came from a longer TTL. This frees no voter early,
    // because `voteDuration` uses the longer TTL until the votes given under it have expired (SPEC LC5.6).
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
function heardWithdrawal(step: TicketsStep, { ticket, site, epoch: endedEpoch }: WithdrawalMessage): void {
  const { node, now } = step
  // Another site's release frees this site's vote only at delivery (`afterWithdrawal`).
  if (site !== node.self.site) return
  const before = node.tickets.get(ticket)
  if ((before?.epoch ?? 0) <= endedEpoch) reportGivenAway(step, before)
  updateTicket(node, ticket, (state) => ({
    givenUp: maxEpoch(state.givenUp, endedEpoch),
    heardEpoch: maxEpoch(state.heardEpoch, endedEpoch),
    // A claim at a higher epoch is newer than this release, and continues.
    ...(state.epoch <= endedEpoch ? givenAway(now) : {}),
  }))
}

/**
 * At receipt of a release. If it is this site's, every member stores it before any voter learns of it. A
 * member that was away still has unexpired votes, and the membership that it returns to must know that they
 * are void (SPEC M11). Returns the write to wait for, if any.
 */
export function storeWithdrawal(step: TicketsStep, message: WithdrawalMessage): number | undefined {
  const { node } = step
  const { ticket, site, epoch: endedEpoch } = message
  heardWithdrawal(step, message)
  if (site !== node.self.site) return undefined
  const { tickets } = node.durable.state
  const known = tickets.find((entry) => entry.ticket === ticket)
  if (endedEpoch > (known?.givenUp ?? 0)) {
    const others = tickets.filter((each) => each.ticket !== ticket)
    const pledgeWrite = persist(step, {
      tickets: [...others, withHighest(ticket, known, { givenUp: endedEpoch })],
    })
    markWrite(node, { pledgeWrite })
  }
  return node.durable.written < node.durable.pledgeWrite ? node.durable.pledgeWrite : undefined
}

/**
 * At delivery of a release: the site that had this site's vote no longer counts it, so the vote is free at
 * once. That is not stored, so a voter that restarts waits for the vote to expire. `stopped` says that all
 * services had stopped, which spares the next holder the fencing.
 */
export function afterWithdrawal(step: TicketsStep, message: WithdrawalMessage): void {
  const { ticket, site, epoch: endedEpoch, stopped } = message
  heardWithdrawal(step, message)
  updateTicket(step.node, ticket, (state) => ({
    pledge: state.pledge?.site === site && state.pledge.epoch <= endedEpoch ? undefined : state.pledge,
    releasedEpoch: stopped ? maxEpoch(state.releasedEpoch, endedEpoch) : state.releasedEpoch,
    // The released epoch counts as heard of, not as voted for. Otherwise the release of another site's failed
    // claim would stop this site from renewing its vote for the holder at a lower epoch (SPEC M6).
    heardEpoch: maxEpoch(state.heardEpoch, endedEpoch),
  }))
}

/**
 * Other members or the memo know this vote. Unless a later vote is known here, it binds the site for at least
 * `remaining` from now, and is stored.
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
  const { site, number, epoch: voteEpoch } = pledge
  const known = state.pledge
  const vote = { site, ...orderOf(pledge), epoch: voteEpoch, until, uncontestedUntil }
  updateTicket(node, ticket, () => ({ pledge: merged(vote, known) }))
  // A later vote is known already.
  if (!displaces(pledge, known)) return
  // The same vote is known, and binds at least as long.
  if (known !== undefined && compareVotes(pledge, known) === 0 && known.until >= until) return
  updateTicket(node, ticket, () => ({
    pledgeNumber: Math.max(state.pledgeNumber, number),
    knownEpoch: maxEpoch(state.knownEpoch, voteEpoch),
    heardEpoch: maxEpoch(state.heardEpoch, voteEpoch),
  }))
  const stored = node.durable.state.pledges.find((each) => each.ticket === ticket)
  if (stored === undefined || compareVotes(stored, pledge) < 0)
    writeVote(step, { ticket, site, ...orderOf(pledge), epoch: voteEpoch })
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

/**
 * State of a ticket that was just given up: no claim, no votes, and no completed fencing (`proven`). The site
 * acts as if it had just seen another holder, so it does not claim again at once.
 */
function givenAway(now: Instant): Partial<TicketState> {
  return { epoch: epoch(0), votes: new Map(), gainedAt: undefined, proven: [], otherSeen: now }
}
