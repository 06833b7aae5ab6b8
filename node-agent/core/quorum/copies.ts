/**
 * Helps the witness to tell this node from a copy of its machine, and passes on what it finds (SPEC CP3 to
 * CP6).
 *
 * A cloned machine or a restored backup has the node's keys and state, so to the witness it looks like a
 * restart. It could get the witness's vote and run services beside the real node. So each post (a request to
 * the witness) names this run of the agent, and says whether the run is *alone*: no peer has answered it yet.
 * A copy is usually alone, because the peers talk to the real node. The witness gives no vote to a run that
 * is alone while the node's last ring of several nodes still reports. A node that really restarted is
 * accepted once it reaches a peer, or once that ring has ended or fallen silent.
 *
 * This check misses a copy that reaches a peer or was copied with its memory, and a copy of a node that is in
 * no such ring. A separate check keeps an agent idle on a machine with the wrong addresses or hardware
 * identity (SPEC CP1, CP2). A copy that passes both checks can act beside the real node.
 *
 * The witness makes the decision. This file supplies the two facts, tells the members which nodes have a copy
 * (for display only), and answers `quorumbeat witness reclaim`.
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

/**
 * Passes on the witness's list of nodes that have a copy. Only the coordinator posts regularly, so it sends
 * the list to the members as an ordered message of the ring.
 */
export function noteCopies(step: QuorumStep, { copies = [] }: Reply): void {
  const { node } = step
  // This node is not the acting coordinator, or the members know this list already.
  if (!isDriving(node) || copies.join() === (node.view?.copies ?? []).join()) return
  // A ring with older agents does not know the message, so only this node notes the list. Otherwise one
  // message is under way at a time, and a later reply brings any change that was skipped.
  if (ringVersion(node) < tellsOfCopies) onCopiesDelivered(node, copies)
  else if (beginAct(node, "copies")) order(step, { kind: "copies", nodes: copies })
}

export function onCopiesDelivered(node: QuorumState, copies: readonly NodeId[]): void {
  endAct(node, "copies")
  updateView(node, () => ({ copies }))
}

/**
 * Notes that the operator's `quorumbeat witness reclaim` waits for the outcome of this post.
 *
 * The witness accepts only posts with rising numbers from each node, so a copy that has posted higher numbers
 * locks the real node out. With the command, an operator confirms that no copy is running, and the witness
 * continues from this node's numbers. Nothing can verify that confirmation.
 */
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
  // A witness that knows the command skips the check for rising numbers, so only an old one refuses this way.
  const message =
    failure === "refused:counter-not-rising"
      ? "the witness is too old for this command; deploy the new witness first"
      : `the witness did not accept the post: ${failure}; see quorumbeat status`
  return { kind: "refused", reason: "not-reclaimed", message }
}
