/**
 * Keeps the high-water marks of replicated databases, and passes them on to members, other sites and the
 * witness (SPEC RS36, W29).
 *
 * The cluster records which replicas are in sync, but a replica's disk may have been restored or replaced
 * since. So the primary regularly makes a *mark*: a position that it and its synchronous replicas had on
 * disk. A replica below the highest known mark lacks data, and is not promoted (`service/replicas/` checks
 * that). When the data goes back on purpose, as after an operator has accepted a loss, a new *history* with a
 * higher number begins. Marks are compared by history first, so those of the lost data no longer win.
 *
 * A mark states a past fact and the highest one wins, so marks need no agreement. They may arrive late, twice
 * or in any order. A lost mark only leaves a lower one, which weakens this extra check but refuses no good
 * data. The witness stores marks encrypted with a key that only the nodes have. It can withhold them or
 * return older ones, which amounts to a lost mark, but it cannot forge a higher one.
 *
 * A *post* is a request to the witness. The witness keeps numbered *lists* of marks, which posts have
 * brought. It cannot read or merge them, so each reply has them all, and the nodes do the merging
 * (`marksToPost`).
 */

import { sharesMarks } from "../../../protocol/version.ts"
import type { Memo } from "../../../protocol/witness/lease.ts"
import type { Reply, Summary } from "../../../protocol/witness/summaries.ts"
import { versionWith } from "../link/session.ts"
import { sendSiteMessage } from "../link/site-messages.ts"
import { comparePositions } from "../replicated/in-sync.ts"
import { order, ringVersion } from "../ring/token.ts"
import { asciiJson } from "../step/json.ts"
import type { HighWaterMark, KnownMark } from "../step/replica.ts"
import { type Step, withEntry } from "../step/step.ts"
import type { QuorumState, QuorumStep, View } from "./state.ts"

/**
 * A post, and a member's report to a new membership, have room for the marks of this many services. The marks
 * of further services are left out of them.
 */
const marksMax = 32

/**
 * Keeps two marks for each service, in memory and on disk: the `highest`, and the highest that names this
 * node among those that had the data (`own`). The second shows what this node's replica once had. Returns
 * whether `mark` is the new highest. `source` is where it came from.
 */
export function learnMark(
  { node, effects }: Step,
  mark: HighWaterMark | undefined,
  source: KnownMark["source"],
): boolean {
  if (mark === undefined) return false
  const known = node.highWater.get(mark.service)
  const highest = known === undefined || isHigher(mark, known.highest) ? { ...mark, source } : known.highest
  const own = mark.nodes.includes(node.self.id) && isHigher(mark, known?.own) ? mark : known?.own
  if (highest === known?.highest && own === known.own) return false
  node.highWater = withEntry(node.highWater, mark.service, { highest, own })
  effects.push({ kind: "store-marks", marks: [...node.highWater.values()] })
  return highest !== known?.highest
}

/**
 * Like `learnMark`, and passes a new highest mark on to the site. That is done on the ring, or by datagram
 * while a ring is forming or has a member whose protocol version is below `sharesMarks`, the first with
 * marks. Only a new highest mark is passed on, so marks do not circulate for ever.
 */
export function shareMark(
  step: QuorumStep,
  mark: HighWaterMark | undefined,
  source: KnownMark["source"],
): void {
  if (mark === undefined || !learnMark(step, mark, source)) return
  if (step.node.membership.kind === "operational" && ringVersion(step.node) >= sharesMarks)
    order(step, { kind: "mark", mark, source })
  else sendMark(step, mark, "this-site")
}

/** Sends the mark in a datagram of its own, to the peers that can read it. */
export function sendMark(
  step: QuorumStep,
  mark: HighWaterMark | undefined,
  to: "this-site" | "other-sites",
): void {
  if (mark === undefined) return
  for (const [id, { sameSite }] of step.node.peers) {
    if (sameSite === (to === "this-site") && (versionWith(step.node.sessions, id) ?? 0) >= sharesMarks)
      sendSiteMessage(step, id, { kind: "mark", mark })
  }
}

/**
 * Whether `mark` is of a later history than `other`, or further in the same one. Within a history, the epoch
 * of the primary's assignment is compared first, and then the offset in its log.
 */
export function isHigher(mark: HighWaterMark, other: HighWaterMark | undefined): boolean {
  return other === undefined || (mark.history - other.history || comparePositions(mark, other)) > 0
}

/** The service's highest mark of any history, as it is sent. */
export function markToSend(
  node: Pick<QuorumState, "highWater">,
  service: HighWaterMark["service"],
): HighWaterMark | undefined {
  const known = node.highWater.get(service)
  if (known === undefined) return undefined
  const { source: _, ...mark } = known.highest
  return mark
}

/**
 * The highest mark of each service. Services that are not in this node's configuration come last. They are
 * included, because that configuration may be an outdated one from a backup.
 */
export function marksToSend(node: QuorumState): readonly HighWaterMark[] | undefined {
  if (node.highWater.size === 0) return undefined
  const services = new Set([...node.config.services.map(({ name }) => name), ...node.highWater.keys()])
  return [...services].flatMap((service) => markToSend(node, service) ?? []).slice(0, marksMax)
}

/**
 * Learns the marks in a reply of the witness. Its lists are decrypted already, and a list that could not be
 * decrypted has an empty text. So a node has written each remaining mark, and the marks are valid even if the
 * witness is not trusted.
 */
export function noteWitnessMarks(step: QuorumStep, { marks = [] }: Reply): void {
  step.node.witness = { ...step.node.witness, marks }
  for (const mark of marksIn(marks)) shareMark(step, mark, "witness")
}

/**
 * The list of marks for the next post, if one is needed. Each post offers all highest marks that this node
 * knows, until a reply shows that the witness has stored them. The new list replaces the witness's lists up
 * to version `base`, the last that this node has seen. That loses nothing, because this node has merged those
 * lists into its own marks (but see below for one that did not decrypt). Later lists stay.
 */
export function marksToPost(node: QuorumState, view: View): Pick<Summary, "marks"> {
  const own = marksToSend(node)
  const { marks: stored } = node.witness
  // There is nothing to offer, or this node has not yet read what its post would replace.
  if (own === undefined || stored === undefined) return {}
  // A stored list did not decrypt. It may have higher marks, under a key that this node lacks because it was
  // restored from a backup. Replacing the list would erase them, but never replacing it would stop all marks
  // at the witness for good once a key is lost. So the node waits until a primary in this membership has made
  // a mark. That primary has been promoted already, and its mark describes the data with which the service
  // continues.
  if (stored.some(({ text }) => text === "") && !own.some((mark) => isOfCurrentPrimary(view, mark))) return {}
  // A list that `isStale` is encrypted with another key than the current one, so its marks are posted again.
  const current = marksIn(stored.filter(({ isStale }) => isStale !== true))
  const isStored = (mark: HighWaterMark) =>
    current.some((each) => each.service === mark.service && !isHigher(mark, each))
  return own.every(isStored) ? {} : { marks: { base: stored.at(-1)?.version ?? 0, text: asciiJson(own) } }
}

/** Whether a member reports the service at the epoch of the assignment under which the mark was made. */
function isOfCurrentPrimary({ phases }: View, { service, epoch }: HighWaterMark): boolean {
  return [...phases.values()].some((ofMember) => ofMember.get(service)?.epoch === epoch)
}

function marksIn(opened: readonly Memo[]): readonly HighWaterMark[] {
  return opened.flatMap(({ text }) => (text === "" ? [] : JSON.parse(text)))
}
