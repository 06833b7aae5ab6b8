/** The coordinator of a new membership reports which nodes have left it, and which have joined. */

import { type NodeId, sameRing } from "../../../protocol/units.ts"
import type { View } from "../quorum/state.ts"
import { isInStandby } from "../replicated/apply.ts"
import { parseMessage } from "../replicated/messages.ts"
import type { ServiceStep } from "../service/state.ts"
import { report } from "../step/notices.ts"
import { nameOf } from "../step/step.ts"
import type { Report } from "./report.ts"

type Reports = ReadonlyMap<NodeId, Report>

/** The detail of `node-down` for a node that stopped and released all its services (SPEC R13). */
export const departedDetail = "was shut down"

export function reportMembership(
  step: ServiceStep,
  before: View | undefined,
  view: View,
  reports: Reports,
): void {
  if (view.coordinator !== step.node.self.id) return
  const name = (id: NodeId) => nameOf(step.node, id)
  for (const lost of before?.members ?? []) {
    if (view.members.includes(lost) || !step.node.config.nodes.some(({ id }) => id === lost)) continue
    const incarnation = before?.incarnations.get(lost)
    const cause = incarnation === undefined ? undefined : `i${incarnation}`
    const hasDeparted = before !== undefined && hasDepartedFrom(before, lost, reports)
    const isPlanned = hasDeparted || isInStandby(step.node.ordered, lost)
    const detail = hasDeparted
      ? departedDetail
      : isPlanned
        ? "left the ring in standby"
        : "dropped out without a clean shutdown"
    report(step, "node-down", name(lost), detail, { cause, severity: isPlanned ? "info" : "warning" })
  }
  for (const joined of view.members) {
    if (!(before?.members.includes(joined) ?? false)) report(step, "node-up", name(joined), "joined the ring")
  }
}

/** The first member that delivers `departed` ends the ring, so the others may only have received it. */
function hasDepartedFrom(view: View, member: NodeId, reports: Reports): boolean {
  const undelivered = [...reports.values()].flatMap(({ left }) =>
    left !== null && sameRing(left.ring, view.ring) ? left.messages : [],
  )
  return (
    view.departed.includes(member) ||
    undelivered.some(({ origin, payload }) => {
      const parsed = parseMessage(payload)
      return origin === member && parsed.kind === "ok" && parsed.value.kind === "departed"
    })
  )
}
