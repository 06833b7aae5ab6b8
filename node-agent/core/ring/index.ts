/** The ring's entry points: frame dispatch and scheduled work. */
import { never } from "../../../protocol/assert.ts"
import type { Frame } from "../../../protocol/frames/frame.ts"
import { isLinkCheckDue, nextLinkWork, tickLinks } from "../link/links.ts"
import { type Due, noWakeUp } from "../step/due.ts"
import type { RingStep } from "./above.ts"
import { nextWatch, onRingProbeAnswered, watchRing } from "./detector.ts"
import { noteAnswer, noteProbeAnswer, noteProbed } from "./flapping.ts"
import {
  considerOutsiders,
  driveCommit,
  driveGather,
  endBooting,
  type Joining,
  nextCommitWork,
  nextGatherWork,
  onCommit,
  onCommitAck,
  onEvidence,
  onJoin,
} from "./membership.ts"
import { nextPeerWork, onProbe, onProbeAnswered, onReachability, ringProbeBase, tickPeers } from "./peers.ts"
import { isReserving } from "./sequence.ts"
import { callForToken, hasTokenPath, onTokenAck, onTokenWanted, tokenPathOf } from "./token.ts"

/** The ring's frames, except the token, which is handled by all layers. */
type RingFrame = Exclude<
  Frame,
  {
    readonly kind:
      | "token"
      | "site"
      | "link-probe"
      | "link-answer"
      | "ping"
      | "ping-answer"
      | "question"
      | "answer"
  }
>

export function onRingFrame(step: RingStep, sender: Joining, frame: RingFrame): void {
  const { node: from } = sender
  const { membership, leaving } = step.node
  switch (frame.kind) {
    case "token-ack":
      noteAnswer(step, from)
      return onTokenAck(step, frame.ring, frame.number)
    case "token-wanted":
      return onTokenWanted(step, frame.ring)
    case "probe":
      if (frame.id < ringProbeBase) noteProbed(step, from)
      // A booting node cannot join yet, so it must not make its peers try to form a larger ring.
      return membership.kind === "booting" ? undefined : onProbe(step, from, frame.id)
    case "probe-ack":
      noteProbeAnswer(step, from, frame.id)
      if (frame.id > ringProbeBase) return onRingProbeAnswered(step, from)
      onProbeAnswered(step, from, frame.id)
      return considerOutsiders(step)
    case "reachability":
      return onReachability(step, from, frame)
    case "evidence":
      return onEvidence(step, from, frame)
    case "join":
      return leaving === "departed" ? undefined : onJoin(step, sender, frame)
    case "commit":
      return leaving === "departed" ? undefined : onCommit(step, from, frame)
    case "commit-ack":
      return onCommitAck(step, frame)
    default:
      return never(frame)
  }
}

export const ringDue = {
  booting: {
    run: endBooting,
    next: (node) =>
      node.membership.kind === "booting" && !isReserving(node) ? node.membership.until : undefined,
  },
  /** Retransmission, silence of neighbours, loss of the token. */
  token: { run: watchRing, next: nextWatch },
  commit: { run: driveCommit, next: nextCommitWork },
  gather: { run: driveGather, next: nextGatherWork },
  /** The links watch the path of the token, which only the ring knows. */
  links: {
    run: (step) => {
      const path = isLinkCheckDue(step) ? tokenPathOf(step.node) : undefined
      if (path !== undefined) tickLinks(step, path)
    },
    next: (node) => (hasTokenPath(node) ? nextLinkWork(node) : undefined),
  },
  /** Hellos, and probes of nodes that are not members. */
  peers: { run: tickPeers, next: nextPeerWork },
  /** A message was ordered while the representative holds the token. */
  waitingMessages: { run: callForToken, next: noWakeUp },
} satisfies Record<string, Due<RingStep>>
