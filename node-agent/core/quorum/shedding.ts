/**
 * Decides which events the coordinator posts to the witness, and when, while the witness sheds load (SPEC
 * A21).
 *
 * The witness both votes and turns the nodes' events into alerts. When its daily quota runs low or its alert
 * tables fail, it saves what is left for votes, and names a level in its replies:
 *
 * - `history`: it drops events that only go into the history. Nodes stop sending those, and repeats.
 * - `reserve`: only the quota for votes is left, and it stores no events. Nodes drop the same events.
 * - `failure`: it cannot store events. The quota is not the problem, so nodes drop nothing here.
 *
 * At the last two levels a reply does not mean that the events were stored. They stay queued (`unstored`),
 * and are posted again when the witness stores events again. At every level, events wait for the next regular
 * post (the *keepalive*), except that a critical one goes at once if the last post had none.
 *
 * Requests for votes never wait for any of this, so a mistake here can delay or lose an alert, but cannot
 * affect who runs a service.
 */
import { isCritical, isHistory, withoutRepeats } from "../../../protocol/events/queue.ts"
import type { Reply, ReportedEvent } from "../../../protocol/witness/summaries.ts"
import { dropEvents, report } from "../step/notices.ts"
import type { QuorumState, QuorumStep } from "./state.ts"

const eventsPerPost = 16

/** Drops what the witness would shed, and returns the events for the next post. */
export function eventsToPost(node: QuorumState): readonly ReportedEvent[] {
  const kept = worthKeeping(node)
  const shed = node.unsent.filter((event) => !kept.includes(event)).map(({ id }) => id)
  if (shed.length > 0) dropEvents(node, shed)
  return notPosted(node).slice(0, eventsPerPost)
}

/** Whether an event cannot wait for the next keepalive. */
export function hasUrgentEvent(node: QuorumState): boolean {
  const { shedding } = node.witness
  if (shedding === undefined) return node.unsent.length > 0
  // A critical event goes at once, but not in two posts in a row, so that a storm cannot use up the quota.
  return !shedding.hasPostedCritical && notPosted(node).some(isCritical)
}

/** The witness has answered a post with the events `ids`. */
export function noteReceipt(step: QuorumStep, { shedding: level }: Reply, ids: readonly string[]): void {
  const { node } = step
  const before = node.witness.shedding
  const hasPostedCritical = node.unsent.some((event) => ids.includes(event.id) && isCritical(event))
  const isStored = level === undefined || level === "history"
  if (isStored) dropEvents(node, ids)
  // The usual case: the witness sheds nothing, and did not before.
  if (level === undefined && before === undefined) return
  const posted = isStored ? [] : [...(before?.unstored ?? []), ...ids]
  const unstored = node.unsent.map(({ id }) => id).filter((id) => posted.includes(id))
  node.witness = { ...node.witness, shedding: level && { level, unstored, hasPostedCritical } }
  if (level === "failure" && before?.level !== level)
    report(step, "witness-alerts-failed", "witness", "it still votes; nodes with alert rules page directly")
}

function worthKeeping({ witness: { shedding }, unsent }: QuorumState): readonly ReportedEvent[] {
  if (shedding === undefined || shedding.level === "failure") return unsent
  return withoutRepeats(unsent).filter((event) => !isHistory(event))
}

function notPosted({ witness, unsent }: QuorumState): readonly ReportedEvent[] {
  return unsent.filter(({ id }) => !witness.shedding?.unstored.includes(id))
}
