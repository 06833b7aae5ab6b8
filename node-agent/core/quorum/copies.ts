/**
 * Helps the witness to tell this node from a copy of its machine, and passes on what it finds (SPEC CP3 to
 * CP6).
 *
 * A cloned machine or a restored backup has the node's keys and state, so to the witness it looks like a
 * restart. It could get the witness's vote and run services beside the real node. So each post names this
 * start of the agent, and says whether any peer has answered it. The witness refuses the claims of a start
 * that is alone while the node's ring is still reporting.
 *
 * That decision is the witness's. This file supplies the two facts, and spreads the reported copies to the
 * members for display. It also answers `quorumbeat witness reclaim`, with which an operator confirms that no
 * copy is running, so that the witness accepts a node again that a copy has displaced.
 */
import type { NodeId } from "../../../protocol/units.ts"
import { tellsOfCopies } from "../../../protocol/version.ts"
import type { Reply, Summary } from "../../../protocol/witness/summaries.ts"
import { peerIncarnation } from "../link/session.ts"
import { order, ringVersion } from "../ring/token.ts"
import type { CommandResult } from "../step/effects.ts"
import type { QuorumState, QuorumStep } from "./state.ts"
import { beginAct, endAct, isDriving, updateView } from "./view.ts"
import { postSoon } from "./witness-state.ts"

/** Which run of the agent is posting, and whether any peer has answered it. */
export function startToPost({ startId, sessions, peers }: QuorumState): Pick<Summary, "start" | "alone"> {
  if (startId === undefined) return {}
  const isAlone = [...peers.keys()].every((id) => peerIncarnation(sessions, id) === undefined)
  return isAlone ? { start: startId, alone: true } : { start: startId }
}

/** Only the coordinator posts regularly, so it informs the members. Older agents do not know the message. */
export function noteCopies(step: QuorumStep, { copies = [] }: Reply): void {
  const { node } = step
  // This node is not the acting coordinator, or the members know this list already.
  if (!isDriving(node) || copies.join() === (node.view?.copies ?? []).join()) return
  if (ringVersion(node) < tellsOfCopies) onCopiesDelivered(node, copies)
  else if (beginAct(node, "copies")) order(step, { kind: "copies", nodes: copies })
}

export function onCopiesDelivered(node: QuorumState, copies: readonly NodeId[]): void {
  endAct(node, "copies")
  updateView(node, () => ({ copies }))
}

/** The operator's request waits for the outcome of this post. */
export function noteReclaim(node: QuorumState, request: number, post: number): void {
  node.witness = { ...node.witness, reclaim: { request, post } }
}

/** Answers the operator if `post` was sent for `quorumbeat witness reclaim`. */
export function endReclaim(step: QuorumStep, post: number, failure: string | undefined): void {
  const { node } = step
  const { reclaim } = node.witness
  // No operator waits for this post.
  if (reclaim?.post !== post) return
  node.witness = { ...node.witness, reclaim: undefined }
  step.effects.push({ kind: "answer-operator", request: reclaim.request, result: resultOf(failure) })
  if (failure === undefined) postSoon(node)
}

function resultOf(failure: string | undefined): CommandResult {
  if (failure === undefined) return { kind: "done", message: "the witness accepts this node's posts" }
  const message =
    failure === "refused:counter-not-rising"
      ? "the witness is too old for this command; deploy the new witness first"
      : `the witness did not accept the post: ${failure}; see quorumbeat status`
  return { kind: "refused", reason: "not-reclaimed", message }
}
