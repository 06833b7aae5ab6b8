/**
 * Assignments that are ordered while the old lease runs out (SPEC S33), so that only the start is left to do
 * at `activateAt`. The owner still waits for that instant by SPEC S1. Pure.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { Instant } from "../../../../protocol/units.ts"
import { assignsEarly } from "../../../../protocol/version.ts"
import { awaitsOnlyOldLeases, hasQuorum } from "../../quorum/rights.ts"
import type { ServiceRecord } from "../../replicated/state.ts"
import { ringVersion } from "../../ring/token.ts"
import { nameOf } from "../../step/step.ts"
import { oldTermsOf } from "../../ticket/edited-services.ts"
import { siteOf } from "../../ticket/in-sync-sites.ts"
import { mayBeHeldElsewhere } from "../../ticket/reports/status.ts"
import type { ServiceState } from "../state.ts"
import type { Placement } from "./placement.ts"
import type { Reason } from "./reasons.ts"
import { startsAfter } from "./sequence.ts"

/** Whether the end of the old leases is all that the takeover waits for, and fences every possible owner. */
export function mayAssignEarly(
  node: ServiceState,
  service: ServiceConfig,
  { at, suspects }: Placement & { readonly kind: "wait" },
  now: Instant,
): boolean {
  const { view, ordered, self } = node
  if (view === undefined || view.joint !== undefined || ringVersion(node) < assignsEarly) return false
  if (service.proof.kind !== "gate" || at > view.activateAt) return false
  if (service.replicas === true || oldTermsOf(node, service) !== undefined) return false
  const isCertain = ordered.services.some((record) => record.service === service.name && !record.doubt)
  const isLocal = suspects.every((id) => siteOf(node, id) === self.site)
  return isCertain && isLocal && startsAfter(node, service, view, now) === undefined
}

/** The reason that `status` shows, given the one of the placement. */
export function shownReason(
  node: ServiceState,
  { service, assignment }: ServiceRecord,
  planned: Reason | undefined,
  now: Instant,
): Reason | undefined {
  // A silent site may still be taking writes, so there may be no loss to accept.
  if (planned?.code === "data-elsewhere" && mayBeHeldElsewhere(node, service, now))
    return { code: "no-ticket" }
  if (hasQuorum(node, now)) return planned
  if (planned === undefined && assignment?.unfenced !== undefined)
    return awaitsOnlyOldLeases(node, now)
      ? { code: "awaiting-lease-expiry", node: nameOf(node, assignment.owner) }
      : { code: "no-quorum" }
  // Only a membership with quorum ends an assignment, so the placement still waits for a stop that is done.
  const ownerPhase = assignment && node.view?.phases.get(assignment.owner)?.get(service)?.phase
  if (planned?.code === "stopping" && ownerPhase === "stopped") return { code: "no-quorum" }
  // A membership without quorum has a plan too, but the service may well be running on the other side.
  const isStart = planned?.code === "starting" || planned?.code === "awaiting-lease-expiry"
  return isStart ? { code: "no-quorum" } : planned
}
