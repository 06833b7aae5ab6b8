/**
 * Keeps a replica from being promoted on an in-sync set that a forced quorum may have overtaken (SPEC FQ10).
 *
 * An anchor makes sets without telling any voter. If it is lost, the sets that the others know prove nothing,
 * even once ordinary votes are back. A node that knows this *doubts* them: it stores a high-water mark of a
 * later history, which stops each promotion until an operator accepts the loss.
 */

import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { type NodeId, type SiteId, wallTime } from "../../../protocol/units.ts"
import { sharesMarks } from "../../../protocol/version.ts"
import { versionWith } from "../link/session.ts"
import { sendSiteMessage } from "../link/site-messages.ts"
import { markToSend, shareMark } from "../quorum/high-water.ts"
import { noPosition } from "../service/replicas/set-scope.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import type { DurableState } from "../step/durable.ts"
import { type Force, isSetSince } from "../step/force-state.ts"
import type { HighWaterMark, InSyncSet } from "../step/replica.ts"
import { persist } from "../step/step.ts"
import { isPresentElsewhere, newestSet, siteOf } from "../ticket/in-sync-sites.ts"

type SetFilter = (service: ServiceConfig, set: InSyncSet | undefined) => boolean

/** Doubts the sets of the services whose ticket the anchor's site may hold. */
export function doubtSets(
  step: ServiceStep,
  force: Pick<Force, "anchor" | "at">,
  isAffected: SetFilter = () => true,
): void {
  const { node } = step
  // An anchor that was removed may have been at any site.
  const site = siteOf(node, force.anchor)
  for (const service of node.config.services) {
    const set = knownSet(node, service)
    if (service.replicas !== true || !isAffected(service, set)) continue
    // A set from before release 0.4.0 has no history that a mark could exceed.
    if (set !== undefined && set.history === undefined) continue
    if (site !== undefined && !mayHoldTicket(node, service, site)) continue
    // The force may have begun histories until now, which another node can still bring back.
    const mark = doubtOf(service.name, set, { ...force, at: wallTime(Math.max(force.at, node.wall)) })
    if (highestHistory(node, service.name) < mark.history) shareMark(step, mark, node.self.id)
    // The caller may end an abstention next, which must not reach the disk before the doubt does.
    persist(step, { doubts: withDoubts(node.durable.state, [markToSend(node, service.name) ?? mark]) })
  }
}

/** A forced site that may hold the ticket answers for the service's doubts, even if it has no replica. */
export function mayHoldTicket({ config }: ServiceState, { ticket }: ServiceConfig, site: SiteId): boolean {
  return config.tickets.some(({ name, sites }) => name === ticket && sites.includes(site))
}

export function doubtOf(
  service: HighWaterMark["service"],
  set: InSyncSet | undefined,
  { anchor, at }: Pick<Force, "anchor" | "at">,
): HighWaterMark {
  // The named nodes may know a later history than this node. Histories count from the clock, and theirs began
  // before the force did.
  const history = Math.max((set?.history ?? 0) + 1, Math.floor(at / 1_000))
  return { ...(set?.floor ?? noPosition), service, history, nodes: [], time: at, lostAnchor: anchor }
}

/** The stored doubts, with these in place of earlier ones of their services. */
export function withDoubts(
  { doubts = [] }: DurableState,
  added: readonly HighWaterMark[],
): readonly HighWaterMark[] {
  return [...doubts.filter(({ service }) => !added.some((mark) => mark.service === service)), ...added]
}

/** The stored state lists this many forces that have caused a doubt. */
const doubtedMax = 16

/**
 * A named node that knows a force only from others does not abstain, so it may help to promote a replica. But
 * the lost anchor may have been promoted without telling anybody (SPEC FQ10.4).
 */
export function doubtUnseenForce(step: ServiceStep, force: Force): void {
  const { node } = step
  const { id, anchor, off } = force
  if (!off.includes(node.self.id) || node.durable.state.openForce?.id === id) return
  // The anchor is back, and brings its own marks.
  if (node.view?.members.includes(anchor) || isPresentElsewhere(node, anchor)) return
  doubtOnce(step, force)
}

/**
 * The anchor's marks count from its own clock and its own sets. If the receiver's set is above them, they
 * cause no doubt here, although that set lacks the forced writes (SPEC FQ13.2).
 */
export function doubtLaterSets(
  step: ServiceStep,
  force: Pick<Force, "id" | "anchor" | "at">,
  doubted: readonly DoubtedHistory[],
): void {
  if (doubted.length === 0) return
  doubtOnce(step, force, ({ name }, set) =>
    doubted.some(([service, history]) => service === name && (set?.history ?? 0) >= history),
  )
}

/** Questions and news are repeated, which must not cancel a loss that was accepted since. */
function doubtOnce(
  step: ServiceStep,
  force: Pick<Force, "id" | "anchor" | "at">,
  isAffected?: SetFilter,
): void {
  const { doubtedForces = [] } = step.node.durable.state
  if (doubtedForces.includes(force.id)) return
  doubtSets(step, force, isAffected)
  persist(step, { doubtedForces: [...doubtedForces, force.id].slice(-doubtedMax) })
}

/**
 * Sends a peer each mark that is ahead of its set. Marks otherwise reach other sites only from a membership
 * with quorum, which a node usually lacks after its force has lapsed (SPEC FQ10.5).
 */
export function sendDoubts(step: ServiceStep, peer: NodeId): void {
  if ((versionWith(step.node.sessions, peer) ?? 0) < sharesMarks) return
  for (const { name } of doubtedServices(step.node)) {
    const mark = markToSend(step.node, name)
    if (mark !== undefined) sendSiteMessage(step, peer, { kind: "mark", mark })
  }
}

type DoubtedHistory = readonly [service: HighWaterMark["service"], history: number]

/** Names the marks that `sendDoubts` sends, so that the receiver can tell whether it has them all. */
export function doubtedHistories(node: ServiceState): readonly DoubtedHistory[] {
  return doubtedServices(node).map(({ name }) => [name, highestHistory(node, name)])
}

/** Puts the marks of these histories into the record. Returns false if one of them has not arrived. */
export function storeDoubts(step: ServiceStep, doubted: readonly DoubtedHistory[]): boolean {
  const { node } = step
  if (doubted.some(([service, history]) => highestHistory(node, service) < history)) return false
  const { doubts = [] } = node.durable.state
  const missing = doubted
    .filter(
      ([service, history]) => !doubts.some((mark) => mark.service === service && mark.history >= history),
    )
    .flatMap(([service]) => markToSend(node, service) ?? [])
  if (missing.length > 0) persist(step, { doubts: withDoubts(node.durable.state, missing) })
  return true
}

export function doubtedServices(node: ServiceState): readonly ServiceConfig[] {
  if (node.highWater.size === 0) return []
  return node.config.services.filter((service) => service.replicas === true && isDoubted(node, service))
}

export function isDoubted(node: ServiceState, service: ServiceConfig): boolean {
  const set = knownSet(node, service)
  const history = set === undefined ? 0 : set.history
  return history !== undefined && highestHistory(node, service.name) > history
}

function highestHistory({ highWater }: ServiceState, service: ServiceConfig["name"]): number {
  return highWater.get(service)?.highest.history ?? 0
}

/** Each site counts its own quorum epochs, so only a set of the forced site can be compared. */
export function isSetOf(node: ServiceState, set: InSyncSet | undefined, force: Force): boolean {
  if (set === undefined) return false
  const [primary = force.anchor] = set.nodes
  return siteOf(node, primary) === force.site && isSetSince(set, force)
}

/** Until its first membership, a node has its sets only in its record. */
export function knownSet(node: ServiceState, service: ServiceConfig): InSyncSet | undefined {
  return newestSet(node, service) ?? node.durable.state.inSync?.find((set) => set.service === service.name)
}
