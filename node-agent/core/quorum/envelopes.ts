/**
 * Encrypts what a node leaves at the witness, and decrypts what comes back (SPEC K12, LC28, VL9).
 *
 * Nodes use the witness as a mailbox for nodes that they cannot reach. It keeps the configuration (the
 * *document*), and lists of database positions (`marks`) and of operators' standing `orders`. With each of
 * its votes (a *lease*) it keeps a *memo*, which tells the next holder what the previous one decided. The
 * witness must not read these or make them up. So each is *sealed* in an *envelope*: a clear label, and
 * authenticated ciphertext under a key derived from the ring key, which the witness never has.
 *
 * The cluster's name is authenticated too, and for a memo its lease and version, so an envelope does not open
 * in another place. What does not open is never used. A configuration is refused, and a list is passed on as
 * empty, which adds nothing to what the node knows. A memo is passed on as empty and marked `unopened`. If it
 * belongs to the site's quorum and may hold decisions that the node lacks, the site does not use the
 * witness's vote (`memo.ts`). If it belongs to a ticket, the witness does not count as having said which
 * replicas are in sync.
 *
 * Sealing does not keep the witness from withholding an envelope or returning an older one. An older
 * configuration or list replaces nothing newer that a node knows. For memos, safety rests on trust: the
 * witness must return the latest one, just as it must lend each vote to one holder at a time.
 *
 * There is one exception to sealing. While a peer may run an older agent that cannot decrypt
 * (`usesClearMemos`), memos are written and accepted in clear text, so the witness could read and forge them
 * (`sealing.ts`).
 *
 * The host and the simulator pass each post (`Summary`) and each reply through here, outside the
 * deterministic core, so that neither the core nor the recordings of its inputs contain ciphertext. A claim
 * of kind `voice` asks for the witness's vote for the site's quorum.
 */
import {
  type Envelope,
  envelopeCharactersMax,
  formatEnvelope,
  listPartsMax,
  parseEnvelope,
  type SealedList,
  sealedLists,
} from "../../../protocol/witness/envelope.ts"
import {
  type LeaseClaim,
  type LeaseName,
  type Memo,
  type MemoOrigin,
  memoBytesMax,
} from "../../../protocol/witness/lease.ts"
import type { RegisteredConfiguration, Reply, Summary } from "../../../protocol/witness/summaries.ts"
import { asciiJson } from "../step/json.ts"
import type { RingKeyName } from "../step/ring-keys.ts"
import { usesClearMemos } from "./sealing.ts"
import type { QuorumState } from "./state.ts"

/** The size of a memo before it is compressed and sealed. A clear one has at most `memoBytesMax`. */
export const sealedMemoCharactersMax = 4 * memoBytesMax

/** Each purpose has its own key. `context` is authenticated, and is not part of the result. */
export interface Binding {
  readonly purpose: "document" | "memo"
  readonly context: string
}

/** Authenticated encryption under one ring key. */
export interface EnvelopeKey {
  readonly name: RingKeyName
  seal(binding: Binding, text: string): string
  /** Returns undefined unless `seal` returned this text for the same key and binding. Never throws. */
  open(binding: Binding, sealed: string): string | undefined
}

/**
 * The first key is the one that also protects the ring's datagrams, and it alone seals. During a key rotation
 * the other one follows, so that its envelopes still open (SPEC KR10).
 */
export type EnvelopeKeys = readonly [EnvelopeKey, ...EnvelopeKey[]]

/** Seals the lists, the memos and the configuration (`registration`) of a post. All else stays readable. */
export function sealSummary(node: QuorumState, [key]: EnvelopeKeys, clear: Summary): Summary {
  const summary = sealedLists.reduce((before, name) => sealList(node, key, before, name), clear)
  const { registration } = summary
  const claims = summary.claims.map((claim) => sealClaim(node, key, claim))
  if (registration === undefined || registration.document === "") return { ...summary, claims }
  const label = labelOf(key)
  const sealed = key.seal(documentBinding(node, label), registration.document)
  return {
    ...summary,
    claims,
    registration: { ...registration, document: formatEnvelope({ label, sealed }) },
  }
}

/**
 * Seals a list, in several parts if one envelope is too small. Each part is a JSON array of its own. The
 * witness returns the parts as separate lists, and readers merge all lists, so nothing is reassembled (SPEC
 * W29.4). A list that still does not fit is left out, which is like a lost post: the witness keeps the
 * previous list, and nodes still tell each other directly.
 */
function sealList(node: QuorumState, key: EnvelopeKey, summary: Summary, name: SealedList): Summary {
  const list = summary[name]
  if (list === undefined || !("text" in list)) return summary
  const seal = (clear: string): string =>
    formatEnvelope({ label: "", sealed: key.seal(listBinding(node, name), clear) })
  const { base } = list
  const text = seal(list.text)
  if (text.length <= envelopeCharactersMax) return { ...summary, [name]: { base, text } }
  // Only sealing shows how well a part compresses.
  const elements: readonly unknown[] = JSON.parse(list.text)
  for (let count = Math.ceil(text.length / envelopeCharactersMax); count <= listPartsMax; count += 1) {
    const parts = divided(elements, count).map((part) => seal(asciiJson(part)))
    if (parts.every(({ length }) => length <= envelopeCharactersMax))
      return { ...summary, [name]: { base, parts } }
  }
  return { ...summary, [name]: undefined }
}

function divided<Element>(elements: readonly Element[], count: number): readonly (readonly Element[])[] {
  const size = Math.ceil(elements.length / count)
  return Array.from({ length: count }, (_, part) => elements.slice(part * size, (part + 1) * size))
}

function sealClaim(node: QuorumState, key: EnvelopeKey, claim: LeaseClaim): LeaseClaim {
  if (claim.kind === "release" || claim.memo === undefined) return claim
  // The witness stores the memo only if it still has version `base`, and gives it the next version. So that
  // version can be authenticated in advance.
  const { base, text } = claim.memo
  // The label names the writer, so that a node which cannot open the memo can judge how old it is.
  const ring = claim.kind === "voice" ? claim.ring.sequence : 0
  const label = [node.config.version, ring, node.self.id, node.incarnation].join("-")
  const envelope = (content: string, signed: string): string => {
    const binding = memoBinding(node, { name: claim.name, version: base + 1, label, signed })
    return formatEnvelope({ label, sealed: key.seal(binding, content) })
  }
  if (!usesClearMemos(node)) {
    // A memo that is too large to send to the members must not be stored, however well it compresses. It is
    // padded to its clear length, so that the witness refuses it as too large.
    const length = text.length > sealedMemoCharactersMax ? text.length : 0
    return { ...claim, memo: { base, text: envelope(text, "").padEnd(length) } }
  }
  // A peer may run an older agent, so memos are clear. A ticket's memo is sent as it is.
  if (claim.kind !== "voice") return claim
  // The site's memo is a JSON object, and gets one more field: an envelope without content, which
  // authenticates the clear text. Older agents ignore the field. A node that has already switched to sealed
  // memos needs the field to accept the clear text (SPEC N5.3).
  const signed = `${text.slice(0, -1)},"seal":"${envelope("", text)}"}`
  // Without room for that field, the memo goes as an older agent would send it. A node that has switched then
  // treats it as `unopened`, and does not use its content.
  return signed.length > memoBytesMax ? claim : { ...claim, memo: { base, text: signed } }
}

/** Opens all envelopes. `isStale` marks content that should be sealed again with the current key. */
export function openReply(node: QuorumState, keys: EnvelopeKeys, reply: Reply): Reply {
  const opened = <T extends { readonly name: LeaseName; readonly memo?: Memo | undefined }>(lease: T): T =>
    lease.memo === undefined ? lease : { ...lease, memo: openMemo(node, keys, lease.name, lease.memo) }
  return {
    ...reply,
    leases: reply.leases.map(opened),
    answers: reply.answers.map((answer) => {
      if (answer.kind !== "refused") return opened(answer)
      return answer.current === undefined ? answer : { ...answer, current: opened(answer.current) }
    }),
    ...(reply.marks && { marks: reply.marks.map((each) => openList(node, keys, each, "marks")) }),
    ...(reply.orders && { orders: reply.orders.map((each) => openList(node, keys, each, "orders")) }),
    ...(reply.configuration && { configuration: openConfiguration(node, keys, reply.configuration) }),
  }
}

/**
 * A list that does not open, or is clear text, gets an empty text. Lists are never accepted without proof.
 */
function openList(node: QuorumState, keys: EnvelopeKeys, { version, text }: Memo, name: SealedList): Memo {
  const envelope = parseEnvelope(text)
  const opened = envelope && open(keys, listBinding(node, name), envelope)
  if (opened === undefined) return { version, text: "" }
  return { version, text: opened.text, ...(opened.key !== keys[0] && { isStale: true }) }
}

function openConfiguration(
  node: QuorumState,
  keys: EnvelopeKeys,
  { version, checksum, document: stored, label, undocumented, grown }: RegisteredConfiguration,
): RegisteredConfiguration {
  const named = { version, checksum, ...(grown && { grown }) }
  // The reply has only the label, which names the key of the stored document. If this node lacks that key,
  // `isStale` asks for the configuration to be posted again. A false label can only cause or omit such a
  // post.
  if (stored === undefined) {
    const isStale = label !== undefined && keys.every((key) => labelOf(key) !== label)
    return { ...named, ...(isStale && { isStale }), ...(undocumented && { undocumented }) }
  }
  const envelope = parseEnvelope(stored)
  const document = envelope && open(keys, documentBinding(node, envelope.label), envelope)?.text
  return document === undefined ? { ...named, isRefused: true } : { ...named, document }
}

function openMemo(node: QuorumState, keys: EnvelopeKeys, name: LeaseName, { version, text }: Memo): Memo {
  // The witness says that it has no memo. Nothing can prove that, so the node has to trust it.
  if (text === "") return { version, text }
  const { clear, envelope } = partsOf(text)
  const acceptsClear = usesClearMemos(node)
  // An older agent may have written it, so it is taken without proof, as that agent would take it. Nothing in
  // a reply can put a node into this mode (`sealing.ts`).
  if (acceptsClear && clear !== undefined) return { version, text: clear }
  // Outside that mode, clear text without an authenticating envelope is not accepted.
  if (envelope === undefined) return { version, text: "", unopened: "clear" }
  const { label } = envelope
  const opened = open(keys, memoBinding(node, { name, version, label, signed: clear ?? "" }), envelope)
  // It is forged, or sealed with a key that this node lacks. `sealing.ts` decides whether that matters.
  if (opened === undefined) return { version, text: "", unopened: originOf(label) }
  // The memo is authentic. That includes clear text, because its envelope has just authenticated it. The memo
  // is stale if this node would write it in another form or with another key.
  const isStale = acceptsClear || clear !== undefined || opened.key !== keys[0]
  return { version, text: clear ?? opened.text, ...(isStale && { isStale }) }
}

/** A memo is an envelope, clear text, or clear text with an empty envelope that authenticates it. */
function partsOf(text: string): { readonly clear?: string; readonly envelope: Envelope | undefined } {
  const envelope = parseEnvelope(text)
  if (envelope !== undefined) return { envelope }
  const [field, seal = ""] = /,"seal":"([^"]*)"\}$/.exec(text) ?? []
  const clear = field === undefined ? text : `${text.slice(0, -field.length)}}`
  return { clear, envelope: parseEnvelope(seal) }
}

function open(
  keys: EnvelopeKeys,
  binding: Binding,
  { sealed }: Envelope,
): { readonly key: EnvelopeKey; readonly text: string } | undefined {
  for (const key of keys) {
    const text = key.open(binding, sealed)
    if (text !== undefined) return { key, text }
  }
  return undefined
}

/**
 * Who wrote a memo and when, according to its label. Nothing authenticates that if the memo does not open. A
 * false label can make the memo seem obsolete or block the vote, but the witness could do as much by
 * withholding the memo or the vote.
 */
function originOf(label: string): MemoOrigin {
  const [configuration = 0, ring = 0, node = 0, incarnation = 0] = label
    .split("-")
    .map((part) => Number.parseInt(part, 10) || 0)
  return { configuration, ring, node, incarnation }
}

function labelOf({ name }: EnvelopeKey): string {
  return name.replace(".", "-")
}

/**
 * The version and the checksum need no binding. They follow from the authenticated content, and the core
 * compares them with those that the reply states.
 */
function documentBinding({ config }: QuorumState, label: string): Binding {
  return { purpose: "document", context: JSON.stringify([config.name, label]) }
}

/**
 * No version is authenticated. Nodes keep the newest mark or order that they know, so a replayed list
 * displaces nothing. A node that was itself rolled back may learn only old entries from a replay. It then
 * knows no less than if the witness had withheld the list, until another node tells it more (SPEC W29.3).
 */
function listBinding({ config }: QuorumState, name: SealedList): Binding {
  return { purpose: "memo", context: JSON.stringify([config.name, name]) }
}

interface MemoContext {
  readonly name: LeaseName
  readonly version: number
  readonly label: string
  /** The clear text that the envelope authenticates, or "". */
  readonly signed: string
}

function memoBinding({ config }: QuorumState, { name, version, label, signed }: MemoContext): Binding {
  return { purpose: "memo", context: JSON.stringify([config.name, name, version, label, signed]) }
}
