/**
 * Sends a configuration to a peer outside the ring (SPEC LC6). A long one goes in portions, so that the token
 * does not wait for it. Pieces that were lost come again in the next round.
 */
import { after, type Millis, millis, type NodeId } from "../../../protocol/units.ts"
import { changesServices } from "../../../protocol/version.ts"
import { versionWith } from "../link/session.ts"
import { type SiteMessage, sendSiteMessage } from "../link/site-messages.ts"
import { piecesMax, piecesOf } from "../replicated/messages.ts"
import { setPeer } from "../ring/peers.ts"
import type { ChangeStep } from "./state.ts"

/** One piece, and where it belongs. */
export interface SentPiece {
  readonly part: number
  readonly parts: number
  readonly text: string
}

/** Time between two portions. */
export const portionPause = millis(20)

/**
 * Sends the next portion, if it is time. `pause` is the time until the peer gets the document again, because
 * pieces may have been lost.
 */
export function sendDocument(
  step: ChangeStep,
  to: NodeId,
  { document, pause }: { readonly document: string; readonly pause: Millis },
  message: (piece: SentPiece) => SiteMessage,
): void {
  const { node, now } = step
  const peer = node.peers.get(to)
  if (peer === undefined || peer.nextConfigurationSend > now) return
  const pieces = piecesOf("configure", document)
  // Version 0.1.0 takes no more pieces than one portion has.
  if (pieces.length > piecesMax && (versionWith(node.sessions, to) ?? 0) < changesServices) return
  const first = peer.sentPieces < pieces.length ? peer.sentPieces : 0
  const next = first + piecesMax
  const isLast = next >= pieces.length
  setPeer(node, to, {
    nextConfigurationSend: after(now, isLast ? pause : portionPause),
    sentPieces: isLast ? 0 : next,
  })
  for (const { part, parts, text } of pieces.slice(first, next))
    sendSiteMessage(step, to, message({ part, parts, text }))
}
