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

/**
 * Replaces the stored envelopes up to version `base`. The clear `text` is a JSON array. A list that is too
 * long for one envelope is posted as `parts`, each with some of its elements. A witness of 0.4.0 ignores
 * those.
 */
export type PostedList = { readonly base: number } & (
  | { readonly text: string }
  | { readonly parts: readonly string[] }
)

/** Agents of 0.4.0 refuse a reply with a longer envelope, or with more envelopes in a list. */
export const envelopeCharactersMax = 6_000
export const listEnvelopesMax = 16
export const listPartsMax = 10
/**
 * Of all envelopes of one list together, because each reply has them. It is enough for an order on every
 * subject of the largest cluster, and leaves room in a post.
 */
export const listCharactersMax = 40_000

export function formatEnvelope({ label, sealed }: Envelope): string {
  return `qb1.${label}.${sealed}`
}

export function parseEnvelope(text: string): Envelope | undefined {
  const [head, label] = /^qb1\.([\da-f-]{0,64})\./.exec(text) ?? []
  return head === undefined || label === undefined ? undefined : { label, sealed: text.slice(head.length) }
}
