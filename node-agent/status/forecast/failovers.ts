/** How the nodes that are left would handle each service, provided that they have quorum. */

import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeTakeoverBound, writePause } from "../../../protocol/proof-sheet/durations.ts"
import { gradeOf } from "../../../protocol/proof-sheet/grade.ts"
import { othersOnTicket } from "../../../protocol/proof-sheet/site-loss.ts"
import type { NodeId, ServiceName } from "../../../protocol/units.ts"
import { fencingDelay } from "../../core/service/coordinator/fencing.ts"
import type { ExcludedNode, Reason } from "../../core/service/coordinator/reasons.ts"
import { prerequisitesOf } from "../../core/service/coordinator/sequence.ts"
import { configInForce, oldMarginOf, safetyOf } from "../../core/service/grade.ts"
import { hypothesisOf } from "../../core/service/plan/hypothesis.ts"
import { planOf, reasonWithout } from "../../core/service/plan/plan.ts"
import { failoverHindrance } from "../../core/service/replicas/instance-notes.ts"
import { nameOf } from "../../core/step/step.ts"
import { newestSet } from "../../core/ticket/in-sync-sites.ts"
import type { SiteSnapshot, Trouble } from "./impact.ts"
import { type FailoverReason, reported } from "./reasons.ts"

export interface Failover {
  readonly to?: NodeId
  readonly within?: number | undefined
  /** Why it is not known whether that node could run it. */
  readonly doubt?: FailoverReason | undefined
  /** Why it would not start without an operator. */
  readonly trouble?: Trouble | undefined
  /** Why it would serve no client. It would start all the same, so other services do not wait for it. */
  readonly unreachable?: FailoverReason | undefined
  /** No node is left for it, and the site would give its ticket up. */
  readonly leavesSite?: boolean
}

export type Failovers = ReadonlyMap<ServiceName, Failover>

export interface Loss {
  readonly lost: readonly NodeId[]
  readonly needsWitness: boolean
}

/** The services are stopping anyway for these reasons, so the loss of their node changes nothing. */
const planned: readonly Reason["code"][] = ["stopped-by-operator", "ticket-moving", "configuration-changing"]

export function failoversAfter(snapshot: SiteSnapshot, loss: Loss): Failovers {
  const { node, view, now } = snapshot
  const failovers = new Map<ServiceName, Failover>()
  const gone = loss.lost.map((id) => nameOf(node, id))
  const { outcomes } = planOf(hypothesisOf(node, view, now), [{ kind: "lose", nodes: loss.lost }])
  for (const [name, outcome] of outcomes) {
    const service = node.config.services.find((each) => each.name === name)
    if (service === undefined) continue
    if (outcome.kind === "starts")
      failovers.set(service.name, {
        to: outcome.node,
        doubt: reported(outcome.doubt),
        ...delayOf(snapshot, service, loss, failovers),
        ...hindranceOf(snapshot, service, loss),
        unreachable: reported(outcome.unreachable),
      })
    else if (!planned.includes(outcome.reason.code))
      failovers.set(service.name, {
        trouble: troubleOf(reasonWithout(outcome.reason, gone), failovers),
        leavesSite: "excluded" in outcome.reason && takesTicketAlong(node.config, service),
      })
  }
  return failovers
}

function hindranceOf({ node, view }: SiteSnapshot, service: ServiceConfig, { lost }: Loss): Failover {
  const inSync = (service.replicas === true && newestSet(node, service)?.nodes) || []
  const successors = inSync.filter((id) => view.members.includes(id) && !lost.includes(id))
  const { outcome, reason: text, losesWrites } = failoverHindrance(node, service, inSync[0], successors) ?? {}
  const reason = reported(text)
  if (reason === undefined) return {}
  return outcome === "unknown"
    ? { doubt: reason }
    : { trouble: { reason, by_design: false, loses_writes: losesWrites } }
}

/** A service waits for its own fencing, and for that of the prerequisites that fail over with it. */
function delayOf(
  { node, now }: SiteSnapshot,
  service: ServiceConfig,
  loss: Loss,
  earlier: Failovers,
): Failover {
  const { config, deadDevices } = node
  const takeover = nodeTakeoverBound(configInForce(node), service, {
    ...loss,
    deadDevices: [...deadDevices.keys()],
  })
  const oldMargin = oldMarginOf(node, service)
  const { grade } = safetyOf(node, service)
  if (grade === "operator-only" || takeover === undefined || oldMargin === undefined) {
    // Otherwise fence devices should do it, and do not answer.
    const by_design = gradeOf(config, service).word === "operator-only"
    return { trouble: { reason: { code: "confirm-off" }, by_design } }
  }
  let longest = takeover + oldMargin + (grade === "fence-device" ? fencingDelay(node, now) : 0)
  // The replicas report their positions first, and the new primary settles its in-sync set (SPEC RS7).
  if (service.replicas === true) longest += writePause(config, service.patience)
  let inherited: FailoverReason | undefined
  for (const name of prerequisitesOf(service)) {
    const { to, trouble, doubt, within = 0 } = earlier.get(name) ?? {}
    inherited ??= doubt
    if (to !== undefined && trouble !== undefined)
      return { trouble: troubleOf({ code: "starts-after", service: name }, earlier) }
    longest = Math.max(longest, within)
  }
  return { within: Math.ceil(longest), ...(inherited && { doubt: inherited }) }
}

function troubleOf(reason: Reason, earlier: Failovers): Trouble {
  // A prerequisite that is not in the forecast is a clone or a service that is down already.
  const isMissingByDesign = (name: ServiceName) =>
    earlier.has(name) && earlier.get(name)?.trouble?.by_design !== false
  const why = { code: "placement", reason } as const
  if (reason.code === "starts-after") return { reason: why, by_design: isMissingByDesign(reason.service) }
  if (reason.code !== "no-successor") return { reason: why, by_design: reason.code === "manual" }
  const isByDesign = (each: ExcludedNode) =>
    each.code === "anti-affinity" || (each.code === "colocation" && isMissingByDesign(each.service))
  const standby = reason.excluded.flatMap((each) => (each.code === "standby" ? [each.node] : []))
  return {
    reason: why,
    by_design: reason.excluded.every(isByDesign),
    ...(standby.length > 0 ? { standby } : {}),
  }
}

/** Whether the ticket goes to another site when no node here has all writes (SPEC RS21). */
export function takesTicketAlong(config: ClusterConfig, service: ServiceConfig): boolean {
  return service.otherSites !== undefined && othersOnTicket(config, service).length === 0
}
