/**
 * Compares the configuration of a running cluster with a new one, and decides whether the change can be
 * applied while the agents are running (SPEC LC). A live change has the next version. It adds or removes one
 * node or site at most, and changes the votes of one site at most, because the ring of that site orders the
 * change. Each key says with `liveSince` whether it can change as well.
 *
 * Names of nodes and sites change only with all agents stopped, because proofs and processes depend on them
 * from startup.
 */
import { isSameData } from "../../canonical.ts"
import type { NodeId, ServiceName, SiteId } from "../../units.ts"
import { changesServices, firstRelease } from "../../version.ts"
import { hazardRefusals } from "../checks/hazards.ts"
import type { ClusterConfig, NodeConfig, ServiceConfig } from "../cluster.ts"
import { clusterKeys, fenceKeys, nodeKeys, siteKeys, witnessKeys } from "../keys.ts"
import type { Kinds } from "../kind.ts"
import { hasScopes, nodesAffected } from "../scope.ts"
import { ticketVoters } from "../votes.ts"
import { compare, type Difference } from "./compare.ts"
import { transferRefusals } from "./holdings.ts"
import { changesLinks, losesLinks, losesPaths, severedPairs } from "./paths.ts"
import { needsAllSites, sitesGone, ticketRefusals } from "./sites.ts"
import { changesVotes, layoutOf, rivalRefusals } from "./votes.ts"
import { isResetLater } from "./watchdogs.ts"

export interface ConfigChange {
  readonly added: NodeConfig | undefined
  /** A node that is removed while its site remains. */
  readonly removed: NodeConfig | undefined
  /** Services that are removed or redefined. They must have stopped everywhere (SPEC LC8). */
  readonly replacedServices: readonly ServiceName[]
  /** The site whose ring has to order the change; undefined if any site can. */
  readonly site: SiteId | undefined
  /** Two remaining nodes lose an existing network path (SPEC LC9). */
  readonly losesPaths: boolean
  /** Like `losesPaths`, but also true if they lose a serial line or a disk. */
  readonly losesLinks: boolean
  /** Sites lose contact, and learn each other's new addresses from the witness (SPEC LC13). */
  readonly movesSites: boolean
  /** Every other site has to be known to have the active configuration (SPEC LC18). */
  readonly needsAllSites: boolean
  /** First protocol version whose agents can apply the change live. */
  readonly neededVersion: number
  /** Services whose resources take new values while they run. Agents before 0.3.0 stop them (SPEC LC8). */
  readonly reloadedServices: readonly ServiceName[]
  /** Excludes differences that have no effect of their own. */
  readonly differences: readonly Difference[]
  /** Why the change cannot be made while agents run; empty if it can. */
  readonly refusals: readonly string[]
}

/** `destroyed`: sites whose nodes will never run again, as confirmed by an operator (SPEC LC21). */
export function configChange(
  from: ClusterConfig,
  to: ClusterConfig,
  kinds: Kinds,
  destroyed: readonly SiteId[] = [],
): ConfigChange {
  const { differences } = comparisonOf(from, to, kinds)
  const goneAlive = sitesGone(from, to).filter((site) => !destroyed.includes(site))
  const added = to.nodes.filter((node) => nodeOf(from, node.id) === undefined)
  const removed = removedNodes(from, to)
  const sites = changingSites(from, to)
  const movesSites = from.sites.length > 1 && differences.some(isOfWan)
  const ordering = getsWitness(from, to) ? sites.filter((site) => changesNodes(from, to, site)) : sites
  return {
    added: added[0],
    removed: removed[0],
    replacedServices: replacedServices(from, to, kinds),
    site: ordering[0],
    losesPaths: from.sites.some(({ name }) => losesPaths(from, to, name)),
    losesLinks: from.sites.some(({ name }) => losesLinks(from, to, name)),
    movesSites,
    needsAllSites: needsAllSites(from, to, differences),
    neededVersion: Math.max(firstRelease, ...differences.map(neededVersion)),
    reloadedServices: to.services
      .map(({ name }) => name)
      .filter((name) => isSameService(from, to, name, kinds))
      .filter((name) => differences.some((each) => each.name === name && isLiveInResource(each))),
    differences,
    refusals: [
      ...versionRefusals(from, to),
      ...new Set(differences.flatMap(fixedRefusals)),
      ...ticketRefusals(from, to, destroyed),
      ...cloneRefusals(from, to),
      ...transferRefusals(from, to, kinds),
      ...witnessRefusals(from, to),
      ...(movesSites ? wanRefusals(from, to) : []),
      ...hazardRefusals(from, to, kinds),
      ...(added.length + removed.length + goneAlive.length > 1
        ? [
            `${added.length} nodes are added, and ${removed.length} nodes and ${goneAlive.length} sites are removed: only one of these can change at a time [LC1]`,
          ]
        : []),
      ...(ordering.length > 1
        ? [`votes or links of ${ordering.join(" and ")} change, but only one site can change at a time [LC1]`]
        : []),
      ...sites.flatMap((site) => [...rivalRefusals(from, to, site), ...pathRefusals(from, to, site)]),
    ],
  }
}

interface Comparison {
  readonly differences: readonly Difference[]
  /** Services that are added, removed or restarted. */
  readonly otherServices: ReadonlySet<string>
}

/** While a change is under way, the real-time process calls this for each service in each step. */
const comparisons = new WeakMap<ClusterConfig, WeakMap<ClusterConfig, Comparison>>()

function comparisonOf(from: ClusterConfig, to: ClusterConfig, kinds: Kinds): Comparison {
  const ofFrom = comparisons.get(from) ?? new WeakMap<ClusterConfig, Comparison>()
  const known = ofFrom.get(to)
  if (known !== undefined) return known
  const differences = compare(from, to, kinds).filter((difference) => hasEffect(from, to, difference))
  const otherServices = new Set([
    ...differences
      .filter((each) => each.table === "service" && !isLive(each) && !sparesNodes(from, to, each))
      .map(({ name }) => name),
    ...to.services.map(({ name }) => name).filter((name) => isResetLater(from, to, name)),
  ])
  const comparison = { differences, otherServices }
  comparisons.set(from, ofFrom.set(to, comparison))
  return comparison
}

/**
 * A service stays the same when it gains or loses the node that the cluster gains or loses, and a fence
 * device when it loses that node. A URL of the witness matters only if a site then uses another one.
 */
function hasEffect(from: ClusterConfig, to: ClusterConfig, difference: Difference): boolean {
  if (difference.kind !== "changed") return true
  const { table, key, name } = difference
  const stays = (id: NodeId) => nodeOf(from, id) !== undefined && nodeOf(to, id) !== undefined
  if (table === "service" && difference.resource === undefined && key?.name === "nodes") {
    const [before, after] = [from, to].map((config) => serviceOf(config, name)?.nodes.filter(stays))
    return !isSameData(before, after)
  }
  if (key === fenceKeys.nodes) {
    const [before, after] = [from, to].map(({ fences }) => fences?.find((each) => each.name === name)?.nodes)
    const staying = before?.filter(({ node }) => stays(node))
    return !isSameData(staying, after)
  }
  return key === siteKeys.witnessUrl || key === witnessKeys.url ? movesWitness(from, to) : true
}

/**
 * A difference in resources that leaves each node of the service with those that it has, for example an
 * address for a site that is being added (SPEC LC8.9). Older agents restart a service for any difference, so
 * this needs `sites` or `nodes`, which they cannot read.
 */
function sparesNodes(from: ClusterConfig, to: ClusterConfig, difference: Difference): boolean {
  const [before, after] = [from, to].map((config) => serviceOf(config, difference.name))
  if (difference.kind !== "changed" || before === undefined || after === undefined) return false
  const isOfResources = difference.resource !== undefined || difference.path[0] === "resource"
  return (
    isOfResources && [before, after].some(hasScopes) && nodesAffected(to.nodes, before, after).length === 0
  )
}

/** Whether running agents apply the difference without a restart of anything. */
function isLive(difference: Difference): boolean {
  return difference.kind === "changed" && difference.key?.liveSince !== undefined
}

function isLiveInResource(difference: Difference): boolean {
  return difference.kind === "changed" && difference.resource !== undefined && isLive(difference)
}

/** 0.1.0 applies only what its core handles, not settings that its other parts read at startup. */
function neededVersion(difference: Difference): number {
  if (difference.kind !== "changed") return difference.table === "node" ? firstRelease : changesServices
  return (difference.resource === undefined ? difference.key?.liveSince : undefined) ?? changesServices
}

function isOfWan(difference: Difference): boolean {
  return (
    difference.kind === "changed" && (difference.key === nodeKeys.wan || difference.key === nodeKeys.wanBind)
  )
}

/** Nodes that are removed while their site remains. */
export function removedNodes(from: ClusterConfig, to: ClusterConfig): readonly NodeConfig[] {
  const gone = sitesGone(from, to)
  return from.nodes.filter(({ id, site }) => nodeOf(to, id) === undefined && !gone.includes(site))
}

function nodeOf(config: ClusterConfig, id: NodeId): NodeConfig | undefined {
  return config.nodes.find((node) => node.id === id)
}

function versionRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  if (to.checksum === from.checksum) return ["no differences from the active configuration"]
  if (to.version === from.version + 1) return []
  return [
    `the file has version ${to.version}, expected ${from.version + 1}: one more than the active version [LC1]`,
  ]
}

/** A key that cannot change live, in a table that cannot be restarted for it. */
function fixedRefusals(difference: Difference): readonly string[] {
  if (difference.kind !== "changed" || isLive(difference)) return []
  const { table, name, key, path } = difference
  if (table === "service" || table === "pointer" || table === "clone" || table === "fence device") return []
  if (key === clusterKeys.name)
    return [
      "the name of the cluster may not change, because the nodes' records and the witness identify the cluster by it [LC2]",
    ]
  if (key === nodeKeys.name || key === nodeKeys.site)
    return [
      `node ${name}: its name and site may not change while agents run; remove the node and add it again with a different id [LC2]`,
    ]
  return [
    `${table} ${name}: ${path.join(".")} cannot change while agents run; stop all agents to change it [LC2]`,
  ]
}

/** Each site orders such a change of its votes for itself (SPEC LC6), but proves nothing for others. */
function getsWitness(from: ClusterConfig, to: ClusterConfig): boolean {
  return from.witness === undefined && to.witness !== undefined
}

/** Whether the witness's key changes. */
export function changesWitnessKey(
  { witness: before }: ClusterConfig,
  { witness: after }: ClusterConfig,
): boolean {
  return before !== undefined && after !== undefined && before.publicKey !== after.publicKey
}

/**
 * Whether the witness is replaced. With unchanged URLs it is the same witness (SPEC LC20).
 */
export function exchangesWitness(from: ClusterConfig, to: ClusterConfig): boolean {
  return movesWitness(from, to) && changesWitnessKey(from, to)
}

/** Whether a site that stays reaches the witness at another URL. */
function movesWitness(from: ClusterConfig, to: ClusterConfig): boolean {
  const staying = to.sites.filter(({ name }) => from.sites.some((site) => site.name === name))
  return staying.some(({ name }) => urlAt(from, name) !== urlAt(to, name))
}

function witnessRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  if (exchangesWitness(from, to))
    return [
      "the witness cannot be replaced in one step: apply a version without [witness], then one with the new witness [LC14]",
    ]
  if (from.witness === undefined || to.witness !== undefined) return []
  const depending = from.sites.filter(({ name }) => (layoutOf(from, name)?.weight ?? 0) > 0)
  if (from.sites.length === 1 || depending.length === 0) return []
  return [
    `the witness has a vote at ${depending.map(({ name }) => name).join(" and ")}: first give each of these sites an odd number of votes, for example votes = 2 for one of its nodes, and the policy split. Apply one version for each site, at one of its nodes, and then a version without [witness] [LC14]`,
  ]
}

/** The URL at which a site reaches the witness. */
export function urlAt({ sites, witness }: ClusterConfig, site: SiteId): string {
  return sites.find(({ name }) => name === site)?.witnessUrl ?? witness?.url ?? ""
}

/** A clone needs no lease, so on a node that misses the change it would keep running beside the owner. */
function cloneRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const both = (from.clones ?? []).filter(({ name }) => serviceOf(to, name) !== undefined)
  return both.map(
    ({ name }) =>
      `${name} is a clone and may not become a service on one node while agents run: give the service another name [LC8]`,
  )
}

/**
 * Sites that lose contact learn the new addresses from the witness. Its vote keeps the tickets meanwhile.
 */
function wanRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  if (from.sites.some(({ name }) => urlAt(from, name) !== urlAt(to, name)))
    return [
      "a site that loses contact with the others learns their new addresses from the witness, whose URL may not change at the same time: apply one change after the other [LC13]",
    ]
  const isKept = ({ name }: ClusterConfig["tickets"][number]) =>
    ticketVoters(from, name).some(({ kind }) => kind === "witness")
  if (from.witness !== undefined && from.tickets.every(isKept)) return []
  return [
    "addresses between sites may change while agents run only if the witness has a vote for each ticket: stop all agents to change them, or remove each node and add it again with another id [LC13]",
  ]
}

/** Whether a service keeps running through the change, or is in neither configuration. */
export function isSameService(
  from: ClusterConfig,
  to: ClusterConfig,
  name: ServiceName,
  kinds: Kinds,
): boolean {
  return !comparisonOf(from, to, kinds).otherServices.has(name)
}

/**
 * Services that sites which miss the change could take over under their old ticket, proof or watchdogs. They
 * are removed first, and added again in a later version (SPEC LC8, LC16).
 */
export function servicesOnOtherTerms(from: ClusterConfig, to: ClusterConfig): readonly ServiceName[] {
  if (from.sites.length === 1) return []
  const changed = from.services.filter((service) => {
    const next = serviceOf(to, service.name)
    if (next === undefined) return false
    const isSame = next.ticket === service.ticket && isSameData(next.proof, service.proof)
    return !isSame || isResetLater(from, to, service.name)
  })
  return changed.map(({ name }) => name)
}

function serviceOf({ services }: ClusterConfig, name: string): ServiceConfig | undefined {
  return services.find((service) => service.name === name)
}

export function replacedServices(
  from: ClusterConfig,
  to: ClusterConfig,
  kinds: Kinds,
): readonly ServiceName[] {
  return from.services.map(({ name }) => name).filter((name) => !isSameService(from, to, name, kinds))
}

/** Sites whose votes or links change. */
function changingSites(from: ClusterConfig, to: ClusterConfig): readonly SiteId[] {
  const known = from.sites.filter(({ name }) => to.sites.some((site) => site.name === name))
  return known
    .map(({ name }) => name)
    .filter(
      (site) =>
        changesVotes(from, to, site) ||
        from.nodes.some((node) => node.site === site && changesLinks(node, nodeOf(to, node.id))),
    )
}

/** Whether the site gains or loses a node, or its links change. */
function changesNodes(from: ClusterConfig, to: ClusterConfig, site: SiteId): boolean {
  const nodes = ({ nodes }: ClusterConfig) =>
    nodes.filter((node) => node.site === site).map(({ id, links, spares }) => ({ id, links, spares }))
  return !isSameData(nodes(from), nodes(to))
}

function pathRefusals(from: ClusterConfig, to: ClusterConfig, site: SiteId): readonly string[] {
  const [pair] = severedPairs(from, to, site)
  if (pair === undefined) return []
  const names = pair.map(({ name }) => name).join(" and ")
  return [
    `${names} would keep none of their links: add the new link first, and remove the old one when the new one works [LC9]`,
  ]
}
