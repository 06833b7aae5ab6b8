/** Which events the coordinator posts, and when, while the witness sheds load (SPEC A21). */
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
  return !shedding.hasPostedCritical && notPosted(node).some(isCritical)
}

/** The witness has answered a post with the events `ids`. */
export function noteReceipt(step: QuorumStep, { shedding: level }: Reply, ids: readonly string[]): void {
  const { node } = step
  const before = node.witness.shedding
  const hasPostedCritical = node.unsent.some((event) => ids.includes(event.id) && isCritical(event))
  const isStored = level === undefined || level === "history"
  if (isStored) dropEvents(node, ids)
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
