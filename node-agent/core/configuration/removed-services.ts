/**
 * Services that live changes removed (SPEC LC8). A site that missed the removal may start them, and would
 * take them over on their old terms. They may therefore return with different terms only when all sites have
 * the removal, and no offline node can still be running them.
 */

import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import {
  earliest,
  type Instant,
  type NodeId,
  type ServiceName,
  type SiteId,
} from "../../../protocol/units.ts"
import { changesUnstarted } from "../../../protocol/version.ts"
import { isOffByForce } from "../quorum/force-rules.ts"
import { isStoppedEverywhere } from "../replicated/apply.ts"
import { isConfirmedOff } from "../replicated/confirmations.ts"
import { ringVersion } from "../ring/token.ts"
import type { CommandResult } from "../step/effects.ts"
import { refused } from "../step/effects.ts"
import { differing, mergedTerms, type ServiceTerms, termsIn } from "../step/service-terms.ts"
import { areOtherSitesFenced } from "../ticket/earlier-owners.ts"
import { needsTicket, ticketUntil } from "../ticket/votes.ts"
import { siteWithout } from "./other-sites.ts"
import type { ChangeState } from "./state.ts"

/** The terms that some node may still use once this node has `next`, which may be its current one. */
export function removedTermsWith(node: ChangeState, next: ClusterConfig): readonly ServiceTerms[] {
  const isBehind = siteWithout(node) !== undefined
  const known = node.configuration.removedTerms.filter(
    (terms) => isBehind || oldOwnerAway(node, terms) !== undefined,
  )
  return mergedTerms([...known, ...removedBy(node, next)]).filter((terms) => !isIn(next, terms))
}

/** Services of several sites that the next configuration does not have. */
function removedBy({ config }: ChangeState, next: ClusterConfig): readonly ServiceTerms[] {
  return termsIn(config).filter((terms) => terms.sites.length > 1 && !isIn(next, terms))
}

/**
 * Until then no other site can have started what the next configuration removes, because this one held the
 * tickets and had stopped all of it. Undefined if that is not known.
 */
export function removedHereUntil(node: ChangeState, next: ClusterConfig): Instant | undefined {
  const { removedTerms, removedUntil } = node.configuration
  const removed = removedBy(node, next)
  if (removed.length === 0) return removedUntil
  if (removedTerms.length > 0) return undefined
  const ends = removed.map(({ service, tickets: [ticket] }) => {
    const state = ticket === undefined ? undefined : node.tickets.get(ticket)
    return state !== undefined && isOver(node, service) ? ticketUntil(node, state) : undefined
  })
  return ends.includes(undefined) ? undefined : earliest(...ends)
}

/** Every node is known to have stopped the service, those of other sites by the ticket. */
export function isOver(node: ChangeState, name: ServiceName): boolean {
  const record = node.ordered.services.find(({ service }) => service === name)
  const service = node.config.services.find((each) => each.name === name)
  const state = service === undefined ? undefined : node.tickets.get(service.ticket)
  if (record === undefined || service === undefined || state === undefined) return false
  const isProved =
    !needsTicket(node, state.ticket) ||
    record.provenAt === state.epoch ||
    (node.ring !== undefined &&
      ringVersion(node) >= changesUnstarted &&
      areOtherSitesFenced(node, { service, record, ticket: state }))
  const isOpen = (id: NodeId) => !isConfirmedFor(node, name, id)
  // Members report whether they run it. If all others that may run it are confirmed, no owner is uncertain.
  const others = node.config.nodes.filter(({ id, site }) => {
    return site === node.self.site && service.nodes.includes(id) && node.view?.members.includes(id) !== true
  })
  const doubt = record.doubt && others.some(({ id }) => isOpen(id))
  // A node is removed only once it is known to run nothing.
  const owner = node.config.nodes.find(({ id }) => id === record.assignment?.owner)
  const assignment = owner !== undefined && isOpen(owner.id) ? record.assignment : undefined
  const unstopped = record.unstopped.filter(isOpen)
  return isStoppedEverywhere({ ...record, assignment, doubt, unstopped }) && isProved
}

/** The state as if these nodes were the members, and had stopped all services. */
export function stoppedOn(node: ChangeState, members: readonly NodeId[]): ChangeState {
  const { ordered, view } = node
  const services = ordered.services.map((record) => {
    const { assignment, unstopped } = record
    return {
      ...record,
      assignment: assignment !== undefined && members.includes(assignment.owner) ? undefined : assignment,
      unstopped: unstopped.filter((id) => !members.includes(id)),
    }
  })
  return { ...node, ordered: { ...ordered, services }, view: view && { ...view, members } }
}

/** An operator or a device confirmed in this membership that the service is off on the node (SPEC S5). */
export function isConfirmedFor(node: ChangeState, name: ServiceName, id: NodeId): boolean {
  const record = node.ordered.services.find(({ service }) => service === name)
  const service = node.config.services.find((each) => each.name === name)
  const ticket = service === undefined ? undefined : node.tickets.get(service.ticket)
  if (record === undefined || ticket === undefined || node.view?.members.includes(id) === true) return false
  return isConfirmedOff(node.ordered, record, ticket, id)
}

/** The nodes of this site that may run the service, and are not known to be off. */
export function possibleOwners(node: ChangeState, name: ServiceName): readonly NodeId[] {
  const { ordered, config, peers, view } = node
  const { assignment, unstopped = [], doubt } = ordered.services.find(({ service }) => service === name) ?? {}
  const able = config.services.find((each) => each.name === name)?.nodes ?? []
  const absent = able.filter((id) => peers.get(id)?.sameSite && !view?.members.includes(id))
  const owners = [...(assignment ? [assignment.owner] : []), ...unstopped, ...(doubt ? absent : [])]
  return owners.filter((id) => !isOffByForce(node, id) && !isConfirmedFor(node, name, id))
}

export function bringsBackOtherwise(node: ChangeState, next: ClusterConfig): boolean {
  return comingBack(node, next).length > 0
}

/** The old terms of services that return with different ones. */
function comingBack({ configuration }: ChangeState, next: ClusterConfig): readonly ServiceTerms[] {
  return differing(configuration.removedTerms, termsIn(next)).filter((terms) => isIn(next, terms))
}

/** The node would be fenced on the new terms, but may take longer to stop on the old ones. */
export function refusalOfOldOwners(
  node: ChangeState,
  next: ClusterConfig,
  destroyed: readonly SiteId[],
): CommandResult | undefined {
  for (const terms of comingBack(node, next)) {
    const away = oldOwnerAway(node, terms, destroyed)
    if (away !== undefined)
      return refused(
        "site-behind",
        `${away.name} is offline and may still run the old definition of service ${terms.service}: start its agent, or restore that definition and stop the service [LC8]`,
      )
  }
  return undefined
}

/**
 * A site that never had the ticket knows nothing of the owner. No later takeover would wait for a node that
 * the change removes from the service's nodes, or for the service under its old name (SPEC LC8.3).
 */
export function refusalOfDroppedOwner(
  { config, self, tickets }: ChangeState,
  next: ClusterConfig,
  name: ServiceName,
  destroyed: readonly SiteId[],
): CommandResult | undefined {
  const [previous, changed] = [config, next].map(({ services }) =>
    services.find((each) => each.name === name),
  )
  const ticket = previous && tickets.get(previous.ticket)
  if (previous === undefined || ticket === undefined || ticket.epoch > 0 || ticket.heardEpoch === 0)
    return undefined
  const added = next.services.find((each) => !config.services.some((old) => old.name === each.name))
  if (changed === undefined)
    return (
      added &&
      refused(
        "not-proved",
        `service ${name} may still run at another site when ${added.name} starts in its place: apply the change at the site that holds ticket ${previous.ticket} [LC8]`,
      )
    )
  const dropped = config.nodes.find(
    ({ id, site }) =>
      site !== self.site &&
      !destroyed.includes(site) &&
      previous.nodes.includes(id) &&
      !changed.nodes.includes(id),
  )
  if (dropped === undefined) return undefined
  return refused(
    "not-proved",
    `service ${name} may run on ${dropped.name}, which the change removes from its nodes: apply the change at the site that holds the ticket [LC8]`,
  )
}

/** A node that may run the service by these terms, and that may lack the removal. */
function oldOwnerAway(
  { config, self, view, sites, ordered }: ChangeState,
  { service, nodes }: ServiceTerms,
  destroyed: readonly SiteId[] = [],
): NodeConfig | undefined {
  const isDoubted = ordered.doubted?.includes(service) === true
  return config.nodes.find(({ id, site }) => {
    if (!nodes.includes(id) || destroyed.includes(site)) return false
    if (site === self.site) return isDoubted && view?.members.includes(id) !== true
    return sites.get(site)?.members.includes(id) !== true
  })
}

function isIn({ services }: ClusterConfig, { service }: ServiceTerms): boolean {
  return services.some(({ name }) => name === service)
}
