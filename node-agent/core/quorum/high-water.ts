/**
 * Learns high-water marks, and passes them on to the members and the witness (SPEC RS36, W29). The highest
 * mark wins, so marks may arrive late, twice or in any order.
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

/** Reports and posts have room for the marks of this many services. */
const marksMax = 32

/** Stores the mark if it is news. Returns whether it is the highest now. */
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

/** Like `learnMark`, for a mark that has reached no other member. */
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

/** Whether `mark` is of a later history than `other`, or further in the same one. */
export function isHigher(mark: HighWaterMark, other: HighWaterMark | undefined): boolean {
  return other === undefined || (mark.history - other.history || comparePositions(mark, other)) > 0
}

/** The service's highest mark of any history, as it is sent. */
export function markToSend(node: QuorumState, service: HighWaterMark["service"]): HighWaterMark | undefined {
  const known = node.highWater.get(service)
  if (known === undefined) return undefined
  const { source: _, ...mark } = known.highest
  return mark
}

/** Unknown services come last. They are kept, because this node's configuration may be rolled back. */
export function marksToSend(node: QuorumState): readonly HighWaterMark[] | undefined {
  if (node.highWater.size === 0) return undefined
  const services = new Set([...node.config.services.map(({ name }) => name), ...node.highWater.keys()])
  return [...services].flatMap((service) => markToSend(node, service) ?? []).slice(0, marksMax)
}

/** A node has sealed these marks, so they are valid even if the witness is not trusted. */
export function noteWitnessMarks(step: QuorumStep, { marks = [] }: Reply): void {
  step.node.witness = { ...step.node.witness, marks }
  for (const mark of marksIn(marks)) shareMark(step, mark, "witness")
}

/** Each post offers the marks until a reply shows that the witness has stored them. */
export function marksToPost(node: QuorumState, view: View): Pick<Summary, "marks"> {
  const own = marksToSend(node)
  const { marks: stored } = node.witness
  if (own === undefined || stored === undefined) return {}
  // A node that was rolled back may lack the ring key of higher marks.
  if (stored.some(({ text }) => text === "") && !own.some((mark) => isOfOpenPrimary(view, mark))) return {}
  const current = marksIn(stored.filter(({ isStale }) => isStale !== true))
  const isStored = (mark: HighWaterMark) =>
    current.some((each) => each.service === mark.service && !isHigher(mark, each))
  return own.every(isStored) ? {} : { marks: { base: stored.at(-1)?.version ?? 0, text: asciiJson(own) } }
}

function isOfOpenPrimary({ phases }: View, { service, epoch }: HighWaterMark): boolean {
  return [...phases.values()].some((each) => each.get(service)?.epoch === epoch)
}

function marksIn(opened: readonly Memo[]): readonly HighWaterMark[] {
  return opened.flatMap(({ text }) => (text === "" ? [] : JSON.parse(text)))
}
