import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import { endAct, updateView } from "../../quorum/view.ts"
import { isInStandby } from "../../replicated/apply.ts"
import { awaitedIn } from "../../replicated/in-sync.ts"
import { report } from "../../step/notices.ts"
import type { InSyncSet } from "../../step/replica.ts"
import { isDeparting, sendHeartbeatNow, siteOf } from "../../ticket/in-sync-sites.ts"
import { askVotersNow } from "../../ticket/set-reports.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { neededToPromote } from "./data-checks.ts"
import { isPresent } from "./predecessor.ts"
import { currentAssignment, hasUnusableReplica, missingReplicas, reportedBy, shortfallOf } from "./sets.ts"
import { idle, instanceOf, type Redundancy, update } from "./state.ts"

/** The set of an assignment, or a later one, is delivered. The primary waits for its nodes from now on. */
export function onSetDelivered(step: ServiceStep, set: InSyncSet | undefined): void {
  if (set === undefined) return
  const { node } = step
  // Other sites hear of the set at once, because it decides which of them may take the service over.
  sendHeartbeatNow(step)
  // A node that joins or leaves waits for the ticket's voters to store this set, or the witness has none yet.
  if (awaitedIn(set).length > set.nodes.length || set.witness === "no-set") askVotersNow(step, set.service)
  endAct(node, `in-sync:${set.service}`)
  // `settling` has the sets that are ordered and not delivered yet.
  updateView(node, ({ settling }) => {
    return { settling: new Map([...settling].filter(([service]) => service !== set.service)) }
  })
  // A membership that never had quorum must not change which nodes the primary waits for (SPEC RS6). One that
  // has lost quorum since may do so, because the next quorum still learns of the set. It shares a member with
  // this one, or reads the witness's checkpoint, which had the set before it was ordered (SPEC RS5).
  if (node.view?.wasQuorate !== true) return
  const record = node.ordered.services.find(({ service }) => service === set.service)
  const assignment = record === undefined ? undefined : currentAssignment(record, node.view)
  const instance = instanceOf(node, set.service)
  // This node is not the primary.
  if (assignment?.owner !== node.self.id) return update(node, set.service, { waits: undefined })
  const { epoch } = assignment
  // A new activation inherits no progress and no proof from an earlier one.
  const before = instance.waits?.epoch === epoch ? instance : idle
  // This is the primary's last reported offset. It is from before the `wait-for`, and the driver confirms
  // that order only when the awaited replicas have all earlier writes. So they have then reached this
  // position, and it is reported with `proven`.
  const position = { epoch, offset: before.offset }
  const nodes = awaitedIn(set)
  const service = node.config.services.find(({ name }) => name === set.service)
  // How many more replicas must be in sync before any write is acknowledged.
  const missing = service === undefined ? 0 : missingReplicas(service, set)
  const isAlone = set.nodes.length === 1 && service !== undefined && mayHaveSyncReplica(node, service)
  const isTooSmall = service !== undefined && shortfallOf(service, set) > 0
  const company = isTooSmall ? "too-small" : isAlone ? "alone" : "in-sync"
  // A new primary that has replicas in sync says so, because the last event of its predecessor may be lost.
  const known = before.waits?.company ?? (set.nodes.length > 1 ? undefined : "in-sync")
  reportRedundancy(step, set.service, known, company)
  // `needed` is the position that the data must still reach just before its promotion, in case it was
  // exchanged after the coordinator chose it (SPEC RS37.3). It is fixed with the first set of the activation.
  const chosen = service && reportedBy(node.view, service, node.self.id)?.position
  const needed = before.waits ? before.waits.needed : service && neededToPromote(node, service, set, chosen)
  // Under a starting service, the floor rises only so that a replica can be repaired (SPEC RS43).
  const awaitsRepair =
    isTooSmall &&
    node.activations.get(set.service)?.phase === "starting" &&
    set.floor.epoch === epoch &&
    (before.waits?.awaitsRepair ?? hasUnusableReplica(node, service, epoch))
  const waits = {
    epoch,
    needed,
    set: set.number,
    history: set.history,
    nodes,
    detached: set.detached ?? [],
    ...(nodes.length > set.nodes.length && { inTransit: nodes.slice(set.nodes.length) }),
    ...(awaitsRepair && { awaitsRepair }),
    missing,
    company,
    position,
    isOrdered: false,
  } as const
  update(node, set.service, {
    ...before,
    followed: undefined,
    waits,
    isMaintained: instance.isMaintained === true,
    seenEpoch: instance.seenEpoch,
  })
}

/** A failed start no longer waits for a repair once all nodes outside the set are gone (SPEC RS43.1). */
export function endAbandonedRepair(node: ServiceState, service: ServiceConfig): void {
  const { waits } = instanceOf(node, service.name)
  if (waits?.awaitsRepair !== true || waits.inTransit !== undefined) return
  if (service.nodes.some((id) => !waits.nodes.includes(id) && isPresent(node, id))) return
  update(node, service.name, { waits: { ...waits, awaitsRepair: undefined, isOrdered: false } })
}

/** Whether the configuration allows a second in-sync node, so that being alone is worth a warning. */
export function mayHaveSyncReplica(node: ServiceState, { otherSites, nodes }: ServiceConfig): boolean {
  const isNeighbour = (id: NodeId) => id !== node.self.id && siteOf(node, id) === node.self.site
  return otherSites !== undefined || nodes.some(isNeighbour)
}

/** Operators need to know when the next failure would stop the service, or when writes are blocked. */
export function reportRedundancy(
  step: ServiceStep,
  service: ServiceName,
  before: Redundancy | undefined,
  now: Redundancy,
): void {
  if (now === before) return
  const { name } = step.node.self
  if (now === "alone")
    report(step, "service-alone", service, `if ${name} fails, it is down until ${name} returns`, {
      severity: isAloneByPlan(step.node, service) ? "info" : "warning",
    })
  else if (now === "too-small")
    report(step, "service-waits", service, "too few replicas are in sync, so writes wait")
  else report(step, "service-in-sync", service, "")
}

/** Whether every other node that could be in sync is in standby or shutting down (SPEC A6.9). */
function isAloneByPlan(node: ServiceState, name: ServiceName): boolean {
  const service = node.config.services.find((each) => each.name === name)
  if (service === undefined) return false
  return service.nodes
    .filter(
      (id) =>
        id !== node.self.id && (service.otherSites !== undefined || siteOf(node, id) === node.self.site),
    )
    .every((id) => isInStandby(node.ordered, id) || isDeparting(node, service, id))
}
