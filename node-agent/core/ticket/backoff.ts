/**
 * Slows down requests to the witness ("posts") that keep failing (SPEC W17.5, W17.6).
 *
 * The witness has a daily quota, and a cluster that retried at full rate for hours would use it up. But a
 * site that needs the witness's vote, for its quorum or for a ticket, must get it soon after the witness is
 * back. So the pause follows from what the node needs now, and a long one ends as soon as that changes:
 * - If running services would stop without the vote, the node retries at the full rate (`urgentPause`). It
 *   also does so if it needs the vote and the fault or its membership (`view`) is only seconds old.
 * - If the node needs the vote in any other case, it pauses for about `neededPauseMax`.
 * - If the node does not need the vote, the pause grows with each failure, up to `pauseMax`.
 *
 * This is only policy. Votes expire by the clock whether or not a post is sent. So a pause that is too long
 * can delay a takeover or let a vote lapse, but never lets a service run for longer than it may.
 */

import { after, elapsed, type Instant, instant, millis } from "../../../protocol/units.ts"
import { forcedPostInterval, isForced } from "../quorum/force-rules.ts"
import { failuresMax, urgentPause } from "../quorum/posts.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { createRandom, draw } from "../step/random.ts"
import type { TicketsState } from "./state.ts"
import { needsMemo } from "./ticket-memo.ts"
import { holdsTicket, needsTicket } from "./votes.ts"
import { needsWitness, witnessVotes } from "./waking.ts"

/** In ms for each consecutive failure. The pause reaches its limit after about ten minutes. */
const pauseStep = 500
/**
 * In ms. It stays below 30 s, because a node tells the other members that it cannot reach the witness only
 * while its last failure is more recent than that.
 */
const pauseMax = 25_000
/** In ms between two posts that need the vote. A takeover follows the witness's return within this time. */
const neededPauseMax = 2_400
/** A fault that may be brief, and a new membership, get urgent posts at the full rate for this long. */
const eagerFor = millis(10_000)
const eagerFailures = eagerFor / urgentPause
/** Pauses are shortened by up to this share, so that the clusters of an account do not post in step. */
const jitter = 1 / 6

/** The earliest time of the next urgent post, which is one that does not wait for the regular interval. */
export function nextUrgent(node: TicketsState, now: Instant): Instant {
  const { failedAt } = node.witness
  if (failedAt === undefined) return instant(Number.NEGATIVE_INFINITY)
  const soonest = after(failedAt, urgentPause)
  return instant(Math.max(soonest, neededBackoffUntil(node, failedAt, now) ?? soonest))
}

/** The earliest time of the next regular post; undefined if there is no backoff. */
export function backoffUntil(node: TicketsState, now: Instant): Instant | undefined {
  const { failures, failedAt, reason = "", interval } = node.witness
  if (failedAt === undefined) return undefined
  const pause = idlePause(reason, failures)
  if (pause <= interval || isVoteNeeded(node, now)) return neededBackoffUntil(node, failedAt, now)
  return afterAbout(failedAt, pause)
}

/**
 * The time of the next post of a membership whose quorum an operator has forced, while its posts fail. It
 * counts from the last transmission, and does not wait for that post to time out. The witness has to learn of
 * the force as soon as it is back, because other nodes that start then wait only a moment for that news
 * before they claim its vote (SPEC FQ6).
 */
export function nextForcedPost(node: TicketsState): Instant | undefined {
  const { failures, reason = "", sent, counter } = node.witness
  if (!isForced(node) || failures === 0 || isLasting(reason)) return undefined
  const last = sent.get(counter)?.at
  return last === undefined ? undefined : after(last, forcedPostInterval)
}

/** In ms. The pause while the vote is not needed. A fault that may be brief gets none at first. */
function idlePause(fault: string, failures: number): number {
  if (fault === "cloudflare-quota" && failures >= failuresMax) return pauseMax
  return Math.min((isLasting(fault) ? failures : failures - eagerFailures) * pauseStep, pauseMax)
}

/** A repeated post would get the same answer, until an operator acts or the quota resets. */
function isLasting(fault: string): boolean {
  const prefixes = ["refused:", "cloudflare-", "proxy-password", "proxy-refused", "http-3", "http-4"]
  return fault !== "refused:unavailable" && prefixes.some((prefix) => fault.startsWith(prefix))
}

/**
 * The end of the pause while the vote is needed; undefined if there is none. Measured from the last
 * transmission, because a post that timed out has had its pause.
 */
function neededBackoffUntil(node: TicketsState, failedAt: Instant, now: Instant): Instant | undefined {
  const { witness, view } = node
  const isViewNew = view !== undefined && elapsed(view.installedAt, now) < eagerFor
  if (witness.failures <= eagerFailures || isViewNew || isRightAtStake(node, now)) return undefined
  return afterAbout(witness.sent.get(witness.counter)?.at ?? failedAt, neededPauseMax)
}

/** The instant seeds the jitter, so that every step computes the same deadline. */
function afterAbout(from: Instant, pause: number): Instant {
  return after(from, millis(pause * (1 - jitter * draw(createRandom(Math.floor(from))))))
}

/** Whether services would stop unless the witness answers soon. */
function isRightAtStake(node: TicketsState, now: Instant): boolean {
  // Without quorum nothing runs, and a forced quorum does not depend on the witness.
  if (!hasQuorum(node, now) || isForced(node)) return false
  if (node.view?.standing.kind === "needs-witness") return true
  return [...node.tickets.values()].some(
    (state) => witnessVotes(node, state) && holdsTicket(node, state, now) && needsWitness(node, state, now),
  )
}

/**
 * Whether the site needs the witness: for quorum, for a change of the configuration, to keep a ticket, or to
 * claim one whose holder is not heard.
 */
function isVoteNeeded(node: TicketsState, now: Instant): boolean {
  const { view, tickets, config } = node
  if (view === undefined || view.standing.kind === "needs-witness" || view.proposed !== undefined) return true
  return [...tickets.values()].some((state) => {
    if (!needsTicket(node, state.ticket) || !witnessVotes(node, state)) return false
    if (holdsTicket(node, state, now)) return needsWitness(node, state, now) || needsMemo(node, state, now)
    return state.otherSeen === undefined || elapsed(state.otherSeen, now) >= config.timings.wanSilent
  })
}
