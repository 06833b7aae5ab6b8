/**
 * Spreads *notes*: short findings about a database instance, such as "replay is paused" or "fsync is off"
 * (SPEC RS30). They appear in the status, in alerts and in the forecast of failovers.
 *
 * Only the instance's own node sees such a problem, but an operator may ask any node. So each node sends its
 * notes to the members in the ring's total order, one topic at a time, and the coordinator adds the worst
 * note of each node to its heartbeats to the other sites.
 *
 * No quorum or ticket rests on a note, and none makes a node eligible for promotion. The coordinator reads a
 * few (`hasNote`): to keep a replica whose data is behind out of the in-sync set (the nodes that may be
 * promoted), and to decide how long a failover waits for an instance that is starting. A lost or stale note
 * is safe, because the checks that protect the data read no notes. A replica joins the set only when the
 * primary confirms that it has all earlier writes (`join-and-leave.ts`). And a promotion compares the data
 * with the highest position that is known to be acknowledged (`data-checks.ts`).
 *
 * A note's `effect` is, from harmless to worst: `info`, `fault` (the cluster is degraded), `slow-failover` or
 * `no-failover` (to this instance), and `unsafe` (a failover away from this primary could lose writes).
 */
import { isSameData } from "../../../../protocol/canonical.ts"
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import { sharesInstanceNotes } from "../../../../protocol/version.ts"
import type { SiteMessage } from "../../link/site-messages.ts"
import { beginAct, endAct, updateView } from "../../quorum/view.ts"
import type { Message } from "../../replicated/messages.ts"
import { markOf } from "../../ring/marks.ts"
import { order, ringVersion } from "../../ring/token.ts"
import { withinAscii } from "../../step/json.ts"
import { report } from "../../step/notices.ts"
import {
  type InstanceNote,
  type NoteEntry,
  noteEffects,
  promotionsBlocked,
  readOnly,
} from "../../step/replica.ts"
import { nameOf, withEntry } from "../../step/step.ts"
import { isHeard, siteOf } from "../../ticket/in-sync-sites.ts"
import type { RemoteSite } from "../../ticket/state.ts"
import type { ServiceState, ServiceStep } from "../state.ts"

/** Lengths, escaped as ASCII, that let a note fit into one message. */
const topicBytes = 32
const textBytes = 320
const fixBytes = 180

/** Raises an alert for each new fault among the driver's notes, and returns them cut to a message's size. */
export function takeNotes(
  step: ServiceStep,
  service: ServiceName,
  notes: readonly InstanceNote[],
): readonly InstanceNote[] {
  const { self, replicas } = step.node
  const before = replicas.get(service)?.notes ?? []
  for (const { topic, text } of notes.filter(isFault))
    if (!before.some((each) => each.topic === topic && isFault(each)))
      report(step, "replica-fault", service, `on ${self.name}: ${withinAscii(text, textBytes)}`)
  return notes.map(({ topic, effect, text, fix }) => ({
    topic: withinAscii(topic, topicBytes),
    effect,
    text: withinAscii(text, textBytes),
    ...(fix === undefined ? {} : { fix: withinAscii(fix, fixBytes) }),
  }))
}

/** Called in each step. Sends one topic on which the members' copy differs from this node's notes. */
export function sendNotes(step: ServiceStep, service: ServiceName): void {
  const { node } = step
  const own = ownNotes(node, service)
  const known = node.view?.notes?.get(service)?.get(node.self.id) ?? []
  const noteIn = (notes: readonly InstanceNote[], topic: string) => notes.find((each) => each.topic === topic)
  const changed = [...own, ...known].find(
    ({ topic }) => !isSameData(noteIn(own, topic), noteIn(known, topic)),
  )
  // The members are up to date, or there is no ring to send on.
  if (changed === undefined || node.membership.kind !== "operational") return
  // An older member could not read it, or the previous note is still on its way.
  if (ringVersion(node) < sharesInstanceNotes || !beginAct(node, `note:${service}`)) return
  order(step, { kind: "note", service, topic: changed.topic, note: noteIn(own, changed.topic) })
}

/** The driver's notes, and the agent's own `finding` about the replica's data (`inspection.ts`). */
function ownNotes({ replicas }: ServiceState, service: ServiceName): readonly InstanceNote[] {
  const { notes = [], finding } = replicas.get(service) ?? {}
  return finding === undefined ? notes : [finding, ...notes]
}

export function hasNote(node: ServiceState, { name }: ServiceConfig, id: NodeId, topic: string): boolean {
  return notesOn(node, name, id).some((each) => each.topic === topic)
}

/** Replaces the sender's note on this topic. A message without a note withdraws it. */
export function onNoteDelivered(
  node: ServiceState,
  origin: NodeId,
  { service, topic, note }: Message & { readonly kind: "note" },
): void {
  if (origin === node.self.id) endAct(node, `note:${service}`)
  updateView(node, ({ notes = new Map() }) => {
    const byNode: ReadonlyMap<NodeId, readonly InstanceNote[]> = notes.get(service) ?? new Map()
    const others = (byNode.get(origin) ?? []).filter((each) => each.topic !== topic)
    return { notes: withEntry(notes, service, withEntry(byNode, origin, note ? [...others, note] : others)) }
  })
}

/** For the coordinator's heartbeat. The worst come first, because entries may be dropped. */
export function noteEntries(node: ServiceState): readonly NoteEntry[] {
  return node.config.services
    .flatMap(({ name, replicas }, of) =>
      (replicas === true ? (node.view?.members ?? []) : []).flatMap((id) => {
        const [worst] = notesOn(node, name, id)
        return worst ? [{ of, node: id, topic: worst.topic, effect: worst.effect, reason: worst.text }] : []
      }),
    )
    .sort(worstFirst)
}

/**
 * The notes in another site's heartbeat. They name services by index, so the configurations must be equal.
 */
export function notesIn(
  node: ServiceState,
  { notes, checksum }: SiteMessage & { readonly kind: "heartbeat" },
): RemoteSite["notes"] {
  if (!Array.isArray(notes) || checksum !== markOf(node).checksum) return undefined
  return notes.flatMap(({ of, node: id, topic, effect, reason }: NoteEntry) => {
    const service = node.config.services[of]?.name
    return service === undefined ? [] : [{ service, node: id, topic, effect, text: reason }]
  })
}

/** What this node knows about an instance at any site, the worst first. */
export function notesOn(node: ServiceState, service: ServiceName, id: NodeId): readonly InstanceNote[] {
  const site = siteOf(node, id)
  if (site === undefined || site === node.self.site) {
    const here = id === node.self.id ? ownNotes(node, service) : node.view?.notes?.get(service)?.get(id)
    return here?.toSorted(worstFirst) ?? []
  }
  // Notes of a silent site may be outdated, and are left out. Heartbeats carry no `fix`, so the operator is
  // sent to the node that has it.
  return ((isHeard(node, site) && node.sites.get(site)?.notes) || [])
    .filter((each) => each.service === service && each.node === id)
    .map(({ topic, effect, text }) => ({
      topic,
      effect,
      text,
      fix: `On ${nameOf(node, id)}: quorumbeat status`,
    }))
}

export interface Hindrance {
  readonly outcome: "not-survived" | "unknown"
  readonly reason: string
  /** The failover would take place, but perhaps without all writes. */
  readonly losesWrites?: true
}

/**
 * For the forecast only: why a failover from `primary` would not work as promised. Any of the `successors`
 * may be chosen, because the most advanced data decides (SPEC RS7). So a problem on some of them makes the
 * outcome `unknown`.
 */
export function failoverHindrance(
  node: ServiceState,
  { name }: ServiceConfig,
  primary: NodeId | undefined,
  successors: readonly NodeId[],
): Hindrance | undefined {
  const reasonOn = (id: NodeId | undefined, effect: InstanceNote["effect"]): readonly string[] =>
    id === undefined
      ? []
      : notesOn(node, name, id)
          .filter((each) => each.effect === effect)
          .slice(0, 1)
          .map(({ text }) => `on ${nameOf(node, id)}: ${text}`)
  const [unsafe] = reasonOn(primary, "unsafe")
  // The primary's commits may not be reaching the replicas, whichever of them takes over.
  if (unsafe !== undefined)
    return {
      outcome: "not-survived",
      reason: `acknowledged writes could be lost; ${unsafe}`,
      losesWrites: true,
    }
  const blocked = primary === undefined ? undefined : whyNoPromotion(node, name, primary)
  if (blocked !== undefined) return { outcome: "not-survived", reason: blocked }
  const unable = successors.flatMap((id) => reasonOn(id, "no-failover"))
  const [reason] = [...unable, ...successors.flatMap((id) => reasonOn(id, "slow-failover"))]
  if (reason === undefined) return undefined
  // The failover is certain to fail only if it would on every successor.
  return { outcome: unable.length === successors.length ? "not-survived" : "unknown", reason }
}

/** The replicas have the primary's data, but may be unable to see the cause until they are promoted. */
export function whyNoPromotion(
  node: ServiceState,
  service: ServiceName,
  primary: NodeId,
): string | undefined {
  const note = notesOn(node, service, primary).find(({ topic }) => topic === promotionsBlocked)
  return note && `on ${nameOf(node, primary)}: ${note.text}`
}

/** Any of these nodes may be promoted, so one that would be read-only is reason enough. */
export function whyReadOnly(
  node: ServiceState,
  service: ServiceName,
  ids: readonly NodeId[],
): string | undefined {
  const [reason] = ids.flatMap((id) =>
    notesOn(node, service, id)
      .filter(({ topic }) => topic === readOnly)
      .map(({ text }) => `on ${nameOf(node, id)}: ${text}`),
  )
  return reason
}

function isFault({ effect }: InstanceNote): boolean {
  return effect !== "info"
}

function worstFirst(a: Pick<InstanceNote, "effect">, b: Pick<InstanceNote, "effect">): number {
  return noteEffects.indexOf(b.effect) - noteEffects.indexOf(a.effect)
}
