/** Slows down posts after lasting refusals, while the witness's vote is not needed (SPEC W17). */
import { after, elapsed, type Instant, millis } from "../../../protocol/units.ts"
import type { TicketsState } from "./state.ts"
import { needsMemo } from "./ticket-memo.ts"
import { holdsTicket, needsTicket } from "./votes.ts"
import { needsWitness, witnessVotes } from "./waking.ts"

/** In ms for each consecutive failure. The pause reaches its limit after about ten minutes. */
const pauseStep = 500
/** In ms. Other members are told of a failing uplink only while it has failed in the last 30 s. */
const pauseMax = 25_000

/** A repeated post would get the same answer, until an operator acts or the quota resets. */
function isLasting(fault: string): boolean {
  const prefixes = ["refused:", "cloudflare-", "proxy-password", "proxy-refused", "http-3", "http-4"]
  return fault !== "refused:unavailable" && prefixes.some((prefix) => fault.startsWith(prefix))
}

/** The earliest time of the next regular post; undefined if there is no backoff. */
export function backoffUntil(node: TicketsState, now: Instant): Instant | undefined {
  const { failures, failedAt, reason = "", interval } = node.witness
  const pause = Math.min(failures * pauseStep, pauseMax)
  if (failedAt === undefined || pause <= interval || !isLasting(reason)) return undefined
  return isVoteNeeded(node, now) ? undefined : after(failedAt, millis(pause))
}

function isVoteNeeded(node: TicketsState, now: Instant): boolean {
  const { view, tickets, config } = node
  if (view === undefined || view.standing.kind === "needs-witness" || view.proposed !== undefined) return true
  return [...tickets.values()].some((state) => {
    if (!needsTicket(node, state.ticket) || !witnessVotes(node, state)) return false
    if (holdsTicket(node, state, now)) return needsWitness(node, state, now) || needsMemo(node, state, now)
    return state.otherSeen === undefined || elapsed(state.otherSeen, now) >= config.timings.wanSilent
  })
}
