/** When a live change may be proposed, and when the stops that it needs are proved (SPEC LC). */

import {
  type ConfigChange,
  configChange,
  removedNodes,
  replacedServices,
  servicesOnOtherTerms,
} from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { elapsed, type Instant, type NodeId, type ServiceName, type SiteId } from "../../../protocol/units.ts"
import { changesServices, reloadsResources } from "../../../protocol/version.ts"
import { versionWith } from "../link/session.ts"
import { isForced } from "../quorum/force-rules.ts"
import { hasQuorum, stricter } from "../quorum/rights.ts"
import type { View } from "../quorum/state.ts"
import { piecesMax, piecesOf } from "../replicated/messages.ts"
import type { ServiceRecord } from "../replicated/state.ts"
import { type CommandResult, refused } from "../step/effects.ts"
import { refusalOfRestored } from "./added-node.ts"
import { refusalOfDestroyed } from "./destroyed.ts"
import { refusalOfHold, takesHolds } from "./holds.ts"
import { refusalOfLength, refusalOfLinks } from "./links.ts"
import { refusalOfWitness } from "./lost-witness.ts"
import { refusalOfPartition, refusalOfSites, standingBy } from "./other-sites.ts"
import { refusalOfTransfer } from "./released.ts"
import {
  bringsBackOtherwise,
  isConfirmedFor,
  isOver,
  possibleOwners,
  refusalOfDroppedOwner,
  refusalOfOldOwners,
} from "./removed-services.ts"
import { timingsDiffer } from "./spread.ts"
import type { ChangeState, Prepared } from "./state.ts"

interface RequestedChange {
  readonly document: string
  readonly destroyed: readonly SiteId[]
  readonly stopsServices: boolean
}

/** Why this node would refuse to propose the configuration now. Undefined if it would propose it. */
export function refusalOf(
  node: ChangeState,
  next: ClusterConfig,
  asked: RequestedChange,
  now: Instant,
): CommandResult | undefined {
  const { view, configuration, config } = node
  const restored = refusalOfRestored(node, next, now)
  if (restored !== undefined) return restored
  const { destroyed } = asked
  const change = configChange(config, next, node.kinds, destroyed)
  if (change.refusals.length > 0) return refused("not-live", change.refusals.join("; "))
  if (change.site !== undefined && change.site !== node.self.site)
    return refused(
      "other-site",
      `this changes votes or links of site ${change.site}: apply it on a node there`,
    )
  if (configuration.prepared !== undefined || view?.joint !== undefined)
    return refused("under-way", "another change is in progress: see quorumbeat status")
  if (view === undefined || !hasQuorum(node, now)) return refused("no-quorum", "this node has no quorum")
  if (configuration.settledAt !== undefined && configuration.settledAt > now && timingsDiffer(config, next))
    return refused(
      "settling",
      `leases with the old timings have not expired: try again in ${Math.ceil(elapsed(now, configuration.settledAt) / 1000)} s`,
    )
  if (!keepsStanding(node, next, view)) return refusalOfQuorum(node, next, view)
  const needsAllSites = change.needsAllSites || bringsBackOtherwise(node, next)
  return (
    refusalOfDestroyed(node, destroyed) ??
    refusalOfOlderAgents(node, change, asked) ??
    refusalOfNewKey(node, next.newestKey, destroyed) ??
    refusalOfNewKey(node, next.nextStep?.newestKey, destroyed) ??
    refusalOfSites({ node, now }, next, { needsAllSites, destroyed }) ??
    refusalOfOldOwners(node, next, destroyed) ??
    refusalOfLength(node, change, asked, view) ??
    refusalOfRemoval(node, change, view) ??
    refusalOfServices(node, next, change, asked) ??
    refusalOfTransfer({ node, now }, next, destroyed) ??
    refusalOfLinks(node, next, change, view) ??
    refusalOfWitness(node, next, view) ??
    refusalOfPartition(node, destroyed)
  )
}

function keepsStanding(node: ChangeState, next: ClusterConfig, view: View): boolean {
  return stricter(view.standing, standingBy(next, node, view)).kind === view.standing.kind
}

function refusalOfQuorum(node: ChangeState, next: ClusterConfig, view: View): CommandResult {
  const { config, self } = node
  const cause = "the current members would have no quorum under the new configuration"
  if (keepsStanding(node, next, { ...view, recordLost: [] })) {
    const names = config.nodes.filter(({ id }) => view.recordLost.includes(id)).map(({ name }) => name)
    const wait = `a node that is new or has lost its state gets its vote only after a wait (${names.join(", ")})`
    return { ...refused("no-quorum-after", `${cause}: ${wait}, so try again shortly`), awaitsVote: true }
  }
  const isAlone = config.nodes.filter(({ site }) => site === self.site).length === 1
  const advice = isAlone
    ? `give ${self.name} votes = 2 in this version, and revert that once the new node is in the ring`
    : "start the others first, or replace a lost machine with quorumbeat invite --replace NODE"
  return refused("no-quorum-after", `${cause}: ${advice}`)
}

/** An older agent would ignore the proposal, and lose its membership or its votes (SPEC LC8.8). */
function refusalOfNewKey(
  node: ChangeState,
  newestKey: ClusterConfig["newestKey"],
  destroyed: readonly SiteId[],
): CommandResult | undefined {
  if (newestKey === undefined) return undefined
  const older = agentsBefore(node, newestKey.since, destroyed)
  if (older.length === 0) return undefined
  return refused(
    "unknown-key",
    `upgrade the agent of ${older.join(", ")} first: it cannot read a file with the key ${newestKey.name}`,
  )
}

function refusalOfOlderAgents(
  node: ChangeState,
  { neededVersion, reloadedServices }: ConfigChange,
  { document, destroyed }: RequestedChange,
): CommandResult | undefined {
  const [stopping] = agentsBefore(node, reloadsResources, destroyed)
  const running = reloadedServices.find((name) => !isStoppedByOperator(node, name))
  if (stopping !== undefined && running !== undefined)
    return refused(
      "older-agent",
      `the agent of ${stopping} cannot change service ${running} while it runs: upgrade it, or stop the service first`,
    )
  const isLong = piecesOf("configure", document).length > piecesMax
  const [older] = agentsBefore(node, Math.max(neededVersion, isLong ? changesServices : 0), destroyed)
  if (older === undefined) return undefined
  return refused(
    "older-agent",
    `upgrade the agent of ${older} first: it cannot apply this change without a restart`,
  )
}

/** Names of the nodes that are known to speak only earlier versions of the protocol. */
function agentsBefore(
  { config, sessions, self }: ChangeState,
  version: number,
  destroyed: readonly SiteId[],
): readonly string[] {
  const others = config.nodes.filter(({ id, site }) => id !== self.id && !destroyed.includes(site))
  return others.filter(({ id }) => (versionWith(sessions, id) ?? version) < version).map(({ name }) => name)
}

/** A removed node is no longer fenced, so it must be confirmed to run nothing (SPEC LC2, S2). */
function refusalOfRemoval(
  node: ChangeState,
  { removed }: ConfigChange,
  view: View,
): CommandResult | undefined {
  if (removed === undefined) return undefined
  if (view.members.includes(removed.id))
    return refused("still-here", `${removed.name} is still a cluster member: stop its agent first`)
  const open = notProved(node, removed.id, view)
  if (open === undefined) return undefined
  return refused(
    "not-proved",
    `service ${open.service} is not confirmed stopped on ${removed.name}: if that node is off, run quorumbeat fence confirm ${removed.name}`,
  )
}

/**
 * A service that the node may run, as far as this view knows. A member's own report applies, whatever
 * other nodes may have done.
 */
function notProved(node: ChangeState, id: NodeId, view: View): ServiceRecord | undefined {
  const able = node.config.services.filter(({ nodes }) => nodes.includes(id))
  const isHere = view.members.includes(id)
  return node.ordered.services.find((record) => {
    const { service, assignment, unstopped, doubt } = record
    const isUncertain = doubt && !isHere && !runsOnMember(record, view)
    return (
      able.some(({ name }) => name === service) &&
      (assignment?.owner === id || unstopped.includes(id) || isUncertain) &&
      !isConfirmedFor(node, service, id)
    )
  })
}

/** An owner that has continued since its assignment shows that no other node has taken over (SPEC S7). */
function runsOnMember({ service, assignment }: ServiceRecord, view: View): boolean {
  if (assignment === undefined || assignment.revoked) return false
  const { owner, incarnation } = assignment
  return (
    view.incarnations.get(owner) === incarnation && view.phases.get(owner)?.get(service)?.phase === "running"
  )
}

/** Nodes would fence by the new configuration an owner that ran under the old one (SPEC LC8). */
function refusalOfServices(
  node: ChangeState,
  next: ClusterConfig,
  { replacedServices }: ConfigChange,
  { destroyed, stopsServices }: RequestedChange,
): CommandResult | undefined {
  for (const name of replacedServices) {
    if (sitesOfService(node, name).every((site) => destroyed.includes(site))) continue
    const elsewhere = sitesOfService(node, name)
    if (!elsewhere.includes(node.self.site))
      return refused(
        "service-not-replaceable",
        `service ${name} runs at ${elsewhere.join(" or ")}: apply the change at one of the nodes there`,
      )
    const problem =
      refusalOfDroppedOwner(node, next, name, destroyed) ??
      (isStoppedByOperator(node, name) ? undefined : refusalOfStop(node, name, { stopsServices }))
    if (problem !== undefined) return problem
    if (servicesOnOtherTerms(node.config, next).includes(name))
      return refused(
        "service-not-replaceable",
        `the ticket, the proof or a watchdog of service ${name} changes, and another site may still use the old one: first apply a version without the service, and then this one [LC8]`,
      )
  }
  return undefined
}

function refusalOfStop(
  node: ChangeState,
  name: ServiceName,
  { stopsServices }: Pick<RequestedChange, "stopsServices">,
): CommandResult | undefined {
  if (stopsServices && takesHolds(node) && node.view !== undefined)
    return refusalOfHold(node, node.view, name)
  return refused(
    "service-not-replaceable",
    `service ${name} has to be stopped before it is removed or changed: quorumbeat service stop ${name}`,
  )
}

/** A service of other sites only is removed when these are destroyed (SPEC LC21). */
export function replacedHere(node: ChangeState, { replacedServices }: ConfigChange): readonly ServiceName[] {
  return replacedServices.filter((name) => sitesOfService(node, name).includes(node.self.site))
}

function sitesOfService({ config }: ChangeState, name: ServiceName): readonly SiteId[] {
  const ticket = config.services.find((each) => each.name === name)?.ticket
  return config.tickets.find((each) => each.name === ticket)?.sites ?? []
}

/** An operator has stopped the service, and every node is known to have stopped it. */
export function isStoppedByOperator(node: ChangeState, name: ServiceName): boolean {
  const record = node.ordered.services.find(({ service }) => service === name)
  return record?.wanted === "stopped" && isOver(node, name)
}

/**
 * A removed node may have come back since the proposal, and a view without the proposal may have
 * assigned a service to it, or one that is replaced. No fencing is required after the registration or,
 * without a witness, after the activation (SPEC LC2, LC8).
 */
export function isChangeProved(node: ChangeState, view: View, { config }: Prepared): boolean {
  const [removed] = removedNodes(node.config, config)
  const isRemovable = removed === undefined || notProved(node, removed.id, view) === undefined
  // A service of other sites only is removed when these are destroyed (SPEC LC21).
  const mayRunHere = (name: ServiceName) => sitesOfService(node, name).includes(node.self.site)
  return (
    isRemovable &&
    replacedServices(node.config, config, node.kinds).every((name) => !mayRunHere(name) || isOver(node, name))
  )
}

/**
 * Whether a member still runs a service that the change takes from it. Only this part of the proof can be
 * required once the witness reports the registration, because nothing is fenced for it then (SPEC I8.3).
 */
export function awaitsStop(node: ChangeState, view: View, { config }: Prepared): boolean {
  const [removed] = removedNodes(node.config, config)
  const replaced = replacedServices(node.config, config, node.kinds)
  return node.ordered.services.some(({ service, unstopped }) =>
    unstopped.some((id) => {
      const phase = view.phases.get(id)?.get(service)?.phase ?? "stopped"
      return phase !== "stopped" && (id === removed?.id || replaced.includes(service))
    }),
  )
}

/**
 * Whether a forced membership has to keep its configuration for now (SPEC FQ20). The newer one was proved
 * without the owners that the force has made, and might not fence one that has been lost since. Peers and the
 * witness keep sending it.
 */
export function wouldForgetOwner(node: ChangeState, next: ClusterConfig): boolean {
  const { view, peers } = node
  if (view === undefined || !isForced(node)) return false
  // A peer that has a newer configuration has stopped what that no longer allows.
  const isLost = (id: NodeId) =>
    !view.members.includes(id) && (peers.get(id)?.configuration?.version ?? 0) <= node.config.version
  const replaced = replacedServices(node.config, next, node.kinds)
  return replaced.some((name) => possibleOwners(node, name).some(isLost))
}
