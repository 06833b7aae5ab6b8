/**
 * Checks the command `service accept-loss` (SPEC RS17).
 *
 * Only nodes of the *in-sync set*, which have every acknowledged write, are promoted. If none of them comes
 * back, the service stays down. With this command an operator names a node whose data counts from now on, and
 * gives up the writes that it lacks. `next-set.ts` then reduces the set to that node.
 *
 * The loss is deliberate, so this file only keeps it from being larger than the operator meant. It refuses
 * while the service has a primary here or may have one at another site, and creates no empty database
 * unasked. It also binds the command to the number of the current set. If that set changes first, for example
 * because an in-sync node has returned and was promoted, the command has no effect.
 *
 * `service remove` uses the same command with `ifComplete`, to reduce the set to the last primary. It is then
 * refused unless that node's data is complete (SPEC RS34).
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { kindNamedBy } from "../../../../protocol/configuration/kind.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import { abstainsForAnchor, keepsInSyncSets, scopesSets, sharesMarks } from "../../../../protocol/version.ts"
import { ringVersion } from "../../ring/token.ts"
import { type Refusal, refused } from "../../step/effects.ts"
import type { OperatorCommand } from "../../step/events.ts"
import { nameOf } from "../../step/step.ts"
import { isInReach } from "../../ticket/claim-policy.ts"
import { isWithoutTicket, newestSet, siteOf, sitesReporting } from "../../ticket/in-sync-sites.ts"
import type { Reason } from "../coordinator/reasons.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { dataComparedOn, positionOf } from "./candidates.ts"
import { forcedWriter, isNewImage } from "./data-checks.ts"
import { highestMark } from "./marks.ts"
import { isEmpty } from "./set-scope.ts"
import { currentAssignment, noSet } from "./sets.ts"

type AcceptLoss = OperatorCommand & { readonly kind: "service-accept-loss" }

/** Binds the command to the current in-sync set, or explains why there is nothing to accept. */
export function lossNow(
  step: ServiceStep,
  { ifComplete, create, ...command }: AcceptLoss,
): AcceptLoss | Refusal {
  const { node } = step
  if (ringVersion(node) < keepsInSyncSets)
    return refused("older-agent", "upgrade all agents of this site first")
  const service = node.config.services.find(({ name }) => name === command.service)
  const record = node.ordered.services.find((each) => each.service === command.service)
  if (service?.replicas !== true)
    return refused("unable", `${command.service} is not a service with replicas`)
  if (!service.nodes.includes(command.node))
    return refused("unable", `that node is not allowed to run ${command.service}`)
  const isAssigned = node.view !== undefined && record && currentAssignment(record, node.view) !== undefined
  if (isAssigned === true) return refused("unable", `${command.service} has a primary, so nothing is lost`)
  const ticket = node.tickets.get(service.ticket)
  if (siteOf(node, command.node) !== node.self.site)
    return refused("unable", "that node is at another site: run the command there")
  const isLostThere = ifComplete !== true && sitesReporting(node, service, "lostFor").length > 0
  // The ticket is a site's right to run the service, as in Booth. A site without it cannot rule out a primary
  // elsewhere, so it accepts the command only in two cases:
  // - The holder reports that it has no primary, and has lost the data too or was told to stop the service.
  // - A majority of the ticket's voters seems reachable and free to vote for this site (`isInReach`).
  // Neither case is a proof, and neither has to be. The command only records consent, and this site changes
  // no set and promotes no node until it holds the ticket.
  if (ticket !== undefined && isWithoutTicket(node, service) && !isLostThere && !isInReach(step, ticket))
    return refused(
      "unable",
      `another site may still run ${command.service}; try again when its ticket is free, or that site reports that it has lost its data, or after quorumbeat service stop ${command.service}`,
    )
  const { view } = node
  const name = nameOf(node, command.node)
  const inSync = lastInSync(node, service)
  const inSyncMember = inSync.find((id) => view?.members.includes(id))
  // Under a quorum that an operator has forced, even an in-sync node may need this command, because absent
  // nodes may know a newer set (SPEC FQ10). The operator may then mean to lose nothing, so a node outside the
  // set is refused while an in-sync one is a member.
  if (view?.isForced === true && inSyncMember !== undefined && !inSync.includes(command.node))
    return refused(
      "unable",
      `${nameOf(node, inSyncMember)} was in sync after ${name} had dropped out; choose that node, or stop its agent first`,
    )
  const position = view && record && positionOf(node, { service, record, view }, command.node)
  if (position !== undefined && isNewImage(node, service, position) && create !== true && ifComplete !== true)
    return refused(
      "unable",
      `${name} has a new image without the mirror's data; choose another node, or add --create to start with the files in its plain directories`,
    )
  // A replicated disk (DRBD) is exempt from the next check. The cluster never creates one empty, and an
  // operator may have declared it up to date since the node reported its position (how far its data goes).
  const [first] = service.resources
  const isDisk = first !== undefined && kindNamedBy(first, node.kinds)?.replicas?.isDisk(first) === true
  // `--create` must match the facts: an empty directory is more often an unmounted disk than an intention. If
  // the node has reported no position yet, `candidates.ts` still refuses to promote it empty without the
  // flag.
  if (position !== undefined && !isDisk && ifComplete !== true && isEmpty(position) !== (create === true))
    return refused(
      "unable",
      create === true
        ? `${name} has data, and --create replaces none; leave it out to continue with that data`
        : `${name} has no usable data; check that its disk is mounted, choose another node, or add --create to start empty`,
    )
  if (ifComplete === true) {
    const data = view && record ? dataComparedOn(node, { service, record, view }, command.node) : "unknown"
    if (data === "lost") return refused("unable", `the data on ${name} lacks writes that it had before`)
    if (data === "unknown") return refused("busy", `${name} has not reported the state of its data`)
  }
  // Older agents do not know these fields, so they are left out while one is a member, and all members record
  // the same thing. Two protections are then missing. The set is not marked as final (`set-scope.ts`), and a
  // node that turns out to be empty only after the check above is promoted even without `--create`.
  const isFinal = ifComplete === true && ringVersion(node) >= scopesSets
  const consent = create === true && ringVersion(node) >= sharesMarks && { create }
  const history = Math.max(
    newestSet(node, service)?.history ?? 0,
    node.highWater.get(service.name)?.highest.history ?? 0,
  )
  return {
    ...command,
    ...consent,
    ...(ringVersion(node) >= abstainsForAnchor && history > 0 && { history }),
    ...(isFinal && { ifComplete }),
    set: newestSet(node, service)?.number ?? noSet,
  }
}

/** The nodes last known to be in sync. A set that was undone with its force has left only a mark. */
function lastInSync(node: ServiceState, service: ServiceConfig): readonly NodeId[] {
  const { nodes = [], history } = newestSet(node, service) ?? {}
  const mark = highestMark(node, service)
  const isLater = mark !== undefined && mark.history > (history ?? mark.history)
  return isLater && mark.lostAnchor === undefined ? mark.nodes : nodes
}

/** Why the service does not run at this site. */
export function dataElsewhere(node: ServiceState, service: ServiceConfig): Reason {
  const names = newestSet(node, service)?.nodes.map((id) => {
    return node.config.nodes.find((each) => each.id === id)?.name ?? `node ${id}, which was removed,`
  })
  const mark = highestMark(node, service)
  const forcedOn = mark && forcedWriter(node, service, mark)
  const isForked = forcedOn !== undefined && names?.includes(forcedOn) === false
  return { code: "data-elsewhere", nodes: names ?? [], ...(isForked && { forcedOn }) }
}
