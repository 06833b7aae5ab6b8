/**
 * Decides when the local replica is asked for its position, and whether the answer still counts (SPEC RS7,
 * RS37). A *position* is the epoch of the last primary that wrote to the data, and an offset such as an LSN.
 *
 * The *in-sync set* lists the nodes that have every acknowledged write, and only they are promoted. So safety
 * rests on the set, and positions serve two further purposes in a failover. The coordinator chooses the
 * furthest node, so that the others can follow it. And it refuses a node whose disk has lost data, which
 * shows as a position below the set's *floor* or the highest *high-water mark*. All in-sync nodes are known
 * to have reached both (`data-checks.ts`). A node without an answer is not chosen. Asking changes no data, so
 * an unnecessary question is harmless, and a missing one only delays a promotion.
 *
 * While positions are needed, an answer is discarded, and the instance is asked again, whenever the
 * membership, the set or the mark changes. An answer can still be outdated, in either direction:
 *
 * - It is too low if a primary has sent more since it was measured. The node is then ranked lower, or refused
 *   until its next answer. That loses no write, because any node of the set that is chosen instead has every
 *   acknowledged write too.
 * - It is too high if the disk was exchanged or restored since. So the chosen instance is measured again just
 *   before its promotion, and must reach the mark and the floor then.
 *
 * The guarantee is weaker without a *usable* set: if none is known, or the service was removed or got another
 * data directory since. The positions of all nodes are then compared (`candidates.ts`). The last primary is
 * among them, and answers only after it has ended, so its answer is never too low. But there is no floor or
 * mark, and the second measurement notices only a data directory that has become empty. A driver that makes
 * no marks and declares no directory is never measured again. In both cases the cluster has to trust that
 * nobody exchanges the data between the answer and the promotion.
 *
 * While another node is the primary, `inspection.ts` asks instead, to find out whether the data may be
 * replaced. The *ticket* is the right of one site to run the service, and a *view* is the current membership.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { ringKey, type ServiceName } from "../../../../protocol/units.ts"
import { sharesMarks } from "../../../../protocol/version.ts"
import type { View } from "../../quorum/state.ts"
import { compareActivations } from "../../replicated/activation-epoch.ts"
import type { ServiceRecord } from "../../replicated/state.ts"
import { ringVersion } from "../../ring/token.ts"
import type { InstanceReport, Primary } from "../../step/replica.ts"
import { isDataLost, isSuccessorSought, isWithoutTicket, sitesReporting } from "../../ticket/in-sync-sites.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { flawOf } from "./data-checks.ts"
import { inspect, noteAfter, questionFor, withPosition } from "./inspection.ts"
import { highestMark } from "./marks.ts"
import { needsAllPositions } from "./set-scope.ts"
import { currentAssignment, noSet, setOf } from "./sets.ts"
import { instanceOf, update } from "./state.ts"

/**
 * Called in each step in which the instance is a replica. `primary` is the one that it should follow, at any
 * site.
 */
export function watchPosition(
  step: ServiceStep,
  service: ServiceConfig,
  record: ServiceRecord,
  primary: Primary | undefined,
): void {
  const { node } = step
  const { view } = node
  const before = instanceOf(node, service.name)
  const isSought = view !== undefined && isPositionSought(node, service, record, view)
  // While a new membership forms, the answer would be discarded anyway.
  if (isSought && node.membership.kind === "operational") askPosition(step, service, view)
  // An inspection and a request for the choice of a primary exclude each other. An inspection clears `asked`,
  // so the next failover asks afresh.
  let inspection = isSought ? undefined : before.inspection
  if (!isSought && primary !== undefined) inspection = inspect(step, service, primary.epoch, inspection)
  // The finding is the status note that the inspection leads to: this replica is behind the mark, or has
  // acknowledged writes that the primary lacks. The call also raises and ends the alert about such writes.
  const finding = noteAfter(step, service, inspection, before.finding)
  if (inspection !== before.inspection || finding !== before.finding)
    update(node, service.name, { inspection, finding, ...(inspection && { asked: undefined }) })
}

/**
 * While there is no primary, the members have to know each replica's position. A site without the ticket
 * never has a primary, but its replicas follow the one at the ticket's holder. So it asks only in the cases
 * below, in which one of its own nodes may be chosen or compared (SPEC RS21.3).
 */
function isPositionSought(
  node: ServiceState,
  service: ServiceConfig,
  record: ServiceRecord,
  view: View,
): boolean {
  // A member is still assigned as primary. Even one that is shutting down still sends, so positions are asked
  // for only after it has ended.
  if (currentAssignment(record, view) !== undefined) return false
  const set = setOf(node, service)
  // This site has to choose a primary, or the service has never had one.
  if (!isWithoutTicket(node, service) || set === undefined) return true
  // The site with the ticket has no primary, and must compare the nodes of all sites. Either it has no usable
  // set, or the floor is still empty, so that a node without data could pass and create a new database.
  if (needsAllPositions(node, service, set) && !isServedElsewhere(node, service)) return true
  // The site with the ticket reports that none of its in-sync nodes can show its data, so an operator may
  // accept the loss here.
  if (sitesReporting(node, service, "lostFor").length > 0) return true
  // The site with the ticket has no primary and wants to hand the ticket over. Or this site has no in-sync
  // node and hears of no running primary, so an operator may accept the loss here.
  return isSuccessorSought(node, service) || isDataLost(node, service)
}

/** Whether another site reports that it has a primary. */
function isServedElsewhere({ sites }: ServiceState, { name }: ServiceConfig): boolean {
  return [...sites.values()].some(({ replicas }) => replicas.get(name)?.isPrimaryGone === false)
}

function askPosition({ node, effects }: ServiceStep, service: ServiceConfig, view: View): void {
  const asked = questionOf(node, service, view)
  if (instanceOf(node, service.name).asked === asked) return
  update(node, service.name, { asked, position: undefined })
  const order = { kind: "tell-position", set: setOf(node, service)?.number ?? noSet } as const
  effects.push({ kind: "replicate", service: service.name, order })
}

/**
 * A position is valid only for the membership, the mark and the set for which it was requested. An old
 * primary may have sent more, and marked it, after the position was measured.
 */
export function questionOf(node: ServiceState, service: ServiceConfig, { ring }: View): string {
  const mark = node.highWater.get(service.name)?.highest
  return `${ringKey(ring)}${mark ? `/${mark.offset}` : ""} ${setOf(node, service)?.number ?? noSet}`
}

/**
 * Takes the instance's answer. One that counts is kept in `position`, from where it is sent to the members.
 */
export function onPosition(
  { node, now }: ServiceStep,
  name: ServiceName,
  { set, position }: InstanceReport & { readonly kind: "position" },
): void {
  const service = node.config.services.find((each) => each.name === name)
  const { asked, inspection, seenEpoch = "0" } = instanceOf(node, name)
  if (service === undefined) return
  // The answer to a request of `inspection.ts`.
  if (inspection !== undefined && set === questionFor(inspection.epoch))
    return update(node, name, { inspection: withPosition(node, service, inspection, position, now) })
  // The answer is ignored unless it is about the current set, whose number is the last part of `asked`. An
  // answer names nothing else, so one that was requested for an earlier membership or mark passes. It may be
  // too low or too high, which the header covers.
  if (asked?.endsWith(` ${set}`) !== true) return
  // `seenEpoch` is the last primary that this agent has seen take writes since it started. If that is older
  // than the primary of the floor, the agent may have missed the last marks, and the answer is *cold*. If all
  // answers are cold, a restored disk could pass unnoticed, so the coordinator waits longer for other nodes,
  // which may have more (SPEC RS37.2).
  const isCold = compareActivations(seenEpoch, setOf(node, service)?.floor.epoch ?? "0") < 0
  // A coordinator of an older release knows no marks, and would accept data that is behind one. Such data
  // (`flawOf`) is therefore reported with epoch 0, which that coordinator refuses as empty.
  const isHidden =
    ringVersion(node) < sharesMarks &&
    highestMark(node, service) !== undefined &&
    flawOf(node, service, position) !== undefined
  const shown = isHidden ? { ...position, epoch: "0" } : position
  update(node, name, { position: { set, position: shown, ...(isCold && { isCold }) } })
}
