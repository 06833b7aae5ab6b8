/**
 * Distinguishes a node from a copy of it, such as a cloned VM, which has the same key (SPEC CP3 to CP6).
 * Pure.
 *
 * To the witness a copy looks like a restart. Only the other members can tell the difference: they keep
 * reporting that the node is in their ring. An agent that has not reached any peer is therefore a suspect
 * while its node is in a ring that is still posting.
 *
 *   suspect  -- the ring is silent for deadMan / 2 --->  admitted: it was a restart
 *   suspect  -- the ring still has another agent ---->  copy: refused for as long as it posts
 *
 * The witness's clock is used here, but only to refuse claims and to alert. It never expires a lease
 * (SPEC W3).
 */
import type { Incarnation, NodeId, SiteId } from "../../../protocol/units.ts"
import type { RefusalReason } from "../../../protocol/witness/lease.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import { documentAge, submissionOf } from "./admission.ts"
import type { ArbiterState, LastDocument } from "./state.ts"

export interface CopyWatch {
  /** By site and node: the incarnations in the last multi-node ring, until a member reports its end. */
  readonly rings: Readonly<Record<string, Readonly<Record<string, Incarnation>>>>
  readonly suspects: readonly Suspect[]
}

/** A running agent that may not be the only one for its node. Times are from the witness's clock. */
interface Suspect extends Start {
  readonly node: NodeId
  readonly site: SiteId
  /**
   * `outnumbered`: it keeps posting although a newer agent has posted, and no ring shows which of the two is
   * the real node. `copy`: the node's ring contains a different agent.
   */
  readonly kind: "suspect" | "outnumbered" | "copy"
  readonly firstSeenAt: number
  readonly lastSeenAt: number
  /** The last keepalive from the ring that contains its node. */
  readonly ringHeardAt: number
}

type Start = Pick<LastDocument, "incarnation" | "start" | "alone">

export const noCopies: CopyWatch = { rings: {}, suspects: [] }

export interface Screening {
  readonly now: number
  /** A site that has not posted for this many ms is silent. It posts three times as often (SPEC W16). */
  readonly deadMan: number
  /** When the sender's site was last heard; `now` if that is not known. */
  readonly siteHeardAt: number
}

export interface Screened {
  readonly state: ArbiterState
  readonly watch: CopyWatch
  /** Why all claims in the document are refused; `undefined` if the arbiter decides. */
  readonly barred: RefusalReason | undefined
}

/** In ms. A post in flight during a restart is never this late, so it causes no false alarm. */
const confirmationTime = 5_000
/** A VM template may be started many times. The least recently seen suspects are dropped. */
const suspectsMax = 16

/** Checks a verified document before it reaches the arbiter. */
export function screen(state: ArbiterState, before: CopyWatch, summary: Summary, at: Screening): Screened {
  // Nodes of a Corosync cluster do not know each other's incarnations.
  if (summary.challenge !== state.witness || summary.state.posting === "each")
    return { state, watch: before, barred: undefined }
  const own = before.suspects.find((each) => isSuspect(each, summary.node, summary))
  const others = before.suspects.filter((each) => each !== own && since(each.lastSeenAt, at) < at.deadMan)
  const without = { ...before, suspects: others }
  if (summary.reclaims === true) return reclaimed(state, without, summary)

  const suspect = seen(own, summary, summary, at)
  const keeping = (kept: Suspect) => ({
    ...before,
    suspects: withSuspect(before.suspects, others, own, kept),
  })
  const isLast = isSameStart(state.lastDocuments[summary.node], summary)
  if (isBarred(before, suspect, summary) || isHeldOff(before, suspect, summary, at)) {
    const barred = summary.alone === true ? "node-runs-elsewhere" : "counter-not-rising"
    return { state, watch: keeping(suspect), barred }
  }
  if (documentAge(state, submissionOf(summary).id) === "older") {
    if (isLast || summary.start === undefined) return { state, watch: before, barred: undefined }
    const kind = suspect.kind === "suspect" && isLasting(suspect) ? "outnumbered" : suspect.kind
    return { state, watch: keeping({ ...suspect, kind }), barred: undefined }
  }
  // An older agent is not held off. Its copy stays a suspect, so that the ring's next post can confirm it.
  const watch = isLast && own?.kind === "suspect" ? keeping(own) : without
  return { ...noteRing(state, noteHeard(watch, summary, at), summary, at), barred: undefined }
}

/** The nodes that are known to run twice. */
export function copiedNodes({ suspects }: CopyWatch): readonly NodeId[] {
  return [...new Set(suspects.filter(({ kind }) => kind !== "suspect").map(({ node }) => node))]
}

/** Time in ms until the site's next keepalive: `usual`, or less if that post can confirm a suspect. */
export function quietTime({ suspects }: CopyWatch, site: SiteId, now: number, usual: number): number {
  const isOpen = ({ kind, firstSeenAt }: Suspect) =>
    kind === "suspect" && Math.abs(now - firstSeenAt) < 2 * confirmationTime
  return suspects.some((each) => each.site === site && isOpen(each))
    ? Math.min(usual, confirmationTime / 2)
    : usual
}

/** The witness's clock may jump in either direction. */
const since = (time: number, { now }: Screening): number => Math.abs(now - time)

const isSameStart = (a: Start | undefined, b: Start): boolean =>
  a?.incarnation === b.incarnation && a.start === b.start

const isSuspect = (suspect: Suspect, node: NodeId, start: Start): boolean =>
  suspect.node === node && isSameStart(suspect, start)

const isLasting = ({ firstSeenAt, lastSeenAt }: Suspect): boolean =>
  Math.abs(lastSeenAt - firstSeenAt) >= confirmationTime

/** `lastSeenAt` moves in steps, because each change is a write. */
function seen(
  known: Suspect | undefined,
  { node, site }: Pick<Summary, "node" | "site">,
  { incarnation, start, alone }: Start,
  at: Screening,
): Suspect {
  if (known === undefined) {
    const times = { firstSeenAt: at.now, lastSeenAt: at.now, ringHeardAt: at.siteHeardAt }
    return { node, site, incarnation, start, alone, kind: "suspect", ...times }
  }
  const step = known.kind === "suspect" ? confirmationTime : at.deadMan / 6
  return { ...known, alone, lastSeenAt: since(known.lastSeenAt, at) < step ? known.lastSeenAt : at.now }
}

/** Keeps the order, so that an unchanged watch is not stored again. */
function withSuspect(
  all: readonly Suspect[],
  others: readonly Suspect[],
  previous: Suspect | undefined,
  suspect: Suspect,
): readonly Suspect[] {
  if (previous !== undefined)
    return all.flatMap((each) => (each === previous ? [suspect] : others.includes(each) ? [each] : []))
  return [...others.toSorted((a, b) => a.lastSeenAt - b.lastSeenAt).slice(1 - suspectsMax), suspect]
}

/** CP4: a copy stays refused when the ring ends, because it would otherwise compete with the survivor. */
function isBarred({ rings }: CopyWatch, { kind }: Suspect, summary: Summary): boolean {
  if (kind !== "copy" || (summary.view?.members.length ?? 0) > 1) return false
  return summary.alone === true || rings[summary.site]?.[summary.node] !== summary.incarnation
}

/**
 * CP3: the ring gets 1.5 posting intervals to show that it is alive. This also applies to an agent that was
 * admitted while its node was off.
 */
function isHeldOff({ rings }: CopyWatch, suspect: Suspect, summary: Summary, at: Screening): boolean {
  if (summary.alone !== true || rings[summary.site]?.[summary.node] === undefined) return false
  return since(suspect.ringHeardAt, at) < at.deadMan / 2
}

/** CP6: an operator confirms that the sender is the only agent of its node. */
function reclaimed(state: ArbiterState, watch: CopyWatch, summary: Summary): Screened {
  const { [summary.node]: last, ...others } = state.lastDocuments
  const next = isSameStart(last, summary) ? state : { ...state, lastDocuments: others }
  const { [summary.site]: _, ...rings } = watch.rings
  return { state: next, watch: { ...watch, rings }, barred: undefined }
}

/** A site delegates its keepalives to a site that hears it (SPEC W16). That site never hears a lone copy. */
function noteHeard(watch: CopyWatch, { state }: Summary, { now }: Screening): CopyWatch {
  const suspects = watch.suspects.map((each) =>
    each.kind === "suspect" && state.hears?.includes(each.site) === true
      ? { ...each, ringHeardAt: now }
      : each,
  )
  return { ...watch, suspects }
}

type Known = Omit<Screened, "barred">

/** Records what a coordinator reports about its members. */
function noteRing(state: ArbiterState, watch: CopyWatch, summary: Summary, at: Screening): Known {
  const { view, site } = summary
  const { [site]: previous = {}, ...otherRings } = watch.rings
  if (view === undefined) return { state, watch }
  // The last member of a ring still vouches for itself against a suspect that appeared before the ring ended.
  const isContested =
    previous[summary.node] === summary.incarnation &&
    watch.suspects.some((each) => each.node === summary.node && !isSameStart(each, summary))
  if (view.members.length === 1 && !isContested)
    return { state, watch: summary.node in previous ? { ...watch, rings: otherRings } : watch }
  const members = summary.state.nodes.flatMap(({ node, incarnation }) =>
    incarnation !== undefined && view.members.includes(node) ? [[node, incarnation] as const] : [],
  )
  const ring = Object.fromEntries(members)
  // A suspect that has joined the ring was a restart.
  const suspects = watch.suspects.filter(
    ({ node, incarnation }) => ring[node] !== incarnation || previous[node] === incarnation,
  )
  let known: Known = { state, watch: { rings: { ...watch.rings, [site]: ring }, suspects } }
  for (const [node, incarnation] of members) known = noteMember(known, { node, site }, incarnation, at)
  return known
}

/** CP4, CP5: every other agent of this member's node is a copy, and the member is reinstated. */
function noteMember(
  { state, watch }: Known,
  member: Pick<Summary, "node" | "site">,
  incarnation: Incarnation,
  at: Screening,
): Known {
  const { node } = member
  const last = state.lastDocuments[node]
  const displacing = last !== undefined && last.incarnation > incarnation ? last : undefined
  const known = displacing && watch.suspects.find((each) => isSuspect(each, node, displacing))
  const others = watch.suspects.filter((each) => each !== known)
  const all =
    displacing === undefined
      ? watch.suspects
      : withSuspect(watch.suspects, others, known, seen(known, member, displacing, at))
  const suspects = all.map((each): Suspect => {
    const isMember = each.incarnation === incarnation && each.alone !== true
    if (each.node !== node || each.kind === "copy" || isMember) return each
    return { ...each, ringHeardAt: at.now, kind: isLasting(each) ? "copy" : each.kind }
  })
  const isDisplaced =
    displacing !== undefined &&
    suspects.some((each) => each.kind === "copy" && isSuspect(each, node, displacing))
  const lastDocuments = { ...state.lastDocuments, [node]: { incarnation, counter: 0 } }
  return { state: isDisplaced ? { ...state, lastDocuments } : state, watch: { ...watch, suspects } }
}
