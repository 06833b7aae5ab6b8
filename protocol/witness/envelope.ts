/**
 * The form in which nodes leave documents and memos at the witness (SPEC K12): `qb1.`, a label, a dot, and
 * the sealed content. The witness can read only the label.
 */
import { documentCharactersMax } from "../frames/frame.ts"

export interface Envelope {
  /** For a document, the name of the ring key. For a memo, its origin. */
  readonly label: string
  readonly sealed: string
}

/** The longest document whose envelope, with label, nonce and tag, fits into a witness of any release. */
export const relayedCharactersMax = documentCharactersMax - 64

/** What the witness keeps for the nodes besides memos: high-water marks and standing orders (SPEC W29). */
export const sealedLists = ["marks", "orders"] as const

export type SealedList = (typeof sealedLists)[number]

/** Bounds of all envelopes of one list together, because each reply has them. */
export const listEnvelopesMax = 16
export const listCharactersMax = 6_000

export function formatEnvelope({ label, sealed }: Envelope): string {
  return `qb1.${label}.${sealed}`
}

export function parseEnvelope(text: string): Envelope | undefined {
  const [head, label] = /^qb1\.([\da-f-]{0,64})\./.exec(text) ?? []
  return head === undefined || label === undefined ? undefined : { label, sealed: text.slice(head.length) }
}
