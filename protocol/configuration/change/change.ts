/**
 * Compares the configuration of a running cluster with a changed one (SPEC LC): what differs, and whether the
 * change can be made while agents run. A live change has the next version. It adds or removes one node or
 * site at most, and changes the votes of one site at most, because the ring of that site orders the change.
 * Policies, tie-breakers, timings, thresholds, services, tickets and the links of that site can change as
 * well.
 *
 * Names of nodes and sites change only with all agents stopped, because proofs and processes rest on them
 * from their start.
 */

import { canonicalJson, isSameData } from "../../canonical.ts"
import type { NodeId, ServiceName, SiteId } from "../../units.ts"
import { formatUdpAddress } from "../address.ts"
import { hazardRefusals } from "../checks/hazards.ts"
import type { ClusterConfig, NodeConfig, ServiceConfig } from "../cluster.ts"
import type { Kinds } from "../kind.ts"
import { formatLink, linksOf } from "../spare-links.ts"
import { mandateVoters } from "../votes.ts"
import { figuresOf } from "./differences.ts"
import { changesLinks, losesLinks, losesPaths, severedPairs } from "./paths.ts"
import { needsAllSites, siteLines, sitesGone, ticketLines, ticketRefusals } from "./sites.ts"
import { changesVotes, layoutOf, rivalRefusals, voteLines } from "./votes.ts"
import { isResetLater, watchdogLines } from "./watchdogs.ts"

export interface ConfigChange {
  readonly added: NodeConfig | undefined
  /** From a site that stays. */
  readonly removed: NodeConfig | undefined
  /** Services that are removed or become different ones. They must have stopped everywhere (SPEC LC8). */
  readonly replacedServices: readonly ServiceName[]
  /** The site whose ring has to order the change; undefined if any site can. */
  readonly site: SiteId | undefined
  /** Two nodes that stay lose a path that they have (SPEC LC9). */
  readonly losesPaths: boolean
  /** The same, or they lose a serial line or a disk. */
  readonly losesLinks: boolean
  /** Sites lose each other, and learn their new addresses from the witness (SPEC LC13). */
  readonly movesSites: boolean
  /** Every other site has to be known to have the active configuration (SPEC LC18). */
  readonly needsAllSites: boolean
  /** Agents of 0.1.0 do not follow the change while they run. */
  readonly needsUpgrade: boolean
  /** What differs, one line each, for people. */
  readonly lines: readonly string[]
  /** Why the change cannot be made while agents run; empty if it can. */
  readonly refusals: readonly string[]
}

/** `destroyed`: sites whose nodes never run again, as an operator has confirmed (SPEC LC21). */
export function configChange(
  from: ClusterConfig,
  to: ClusterConfig,
  kinds: Kinds,
  destroyed: readonly SiteId[] = [],
): ConfigChange {
  const goneAlive = sitesGone(from, to).filter((site) => !destroyed.includes(site))
  const added = to.nodes.filter((node) => nodeOf(from, node.id) === undefined)
  const removed = removedNodes(from, to)
  const sites = changingSites(from, to)
  const ordering = getsWitness(from, to) ? sites.filter((site) => changesNodes(from, to, site)) : sites
  return {
    added: added[0],
    removed: removed[0],
    replacedServices: replacedServices(from, to),
    site: ordering[0],
    losesPaths: from.sites.some(({ name }) => losesPaths(from, to, name)),
    losesLinks: from.sites.some(({ name }) => losesLinks(from, to, name)),
    movesSites: from.sites.length > 1 && wanLines(from, to).length > 0,
    needsAllSites: needsAllSites(from, to),
    needsUpgrade: needsUpgrade(from, to),
    lines: [
      ...siteLines(from, to),
      ...nodeLines(from, to),
      ...voteLines(from, to),
      ...ticketLines(from, to),
      ...serviceLines(from, to),
      ...cloneLines(from, to),
      ...keyLines(from, to),
      ...wanLines(from, to),
      ...watchdogLines(from, to),
      ...deviceLines(from, to),
      ...wayLines(from, to),
      ...figureLines(from, to),
    ],
    refusals: [
      ...versionRefusals(from, to),
      ...fixedRefusals(from, to, destroyed),
      ...nodeRefusals(from, to),
      ...hazardRefusals(from, to, kinds),
      ...(added.length + removed.length + goneAlive.length > 1
        ? [
            `${added.length} nodes are added, and ${removed.length} nodes and ${goneAlive.length} sites are removed: only one of these can change at a time [LC1]`,
          ]
        : []),
      ...(ordering.length > 1
        ? [`votes or links of ${ordering.join(" and ")} change, expected those of one site at a time [LC1]`]
        : []),
      ...sites.flatMap((site) => [...rivalRefusals(from, to, site), ...pathRefusals(from, to, site)]),
    ],
  }
}

/** From sites that stay. */
export function removedNodes(from: ClusterConfig, to: ClusterConfig): readonly NodeConfig[] {
  const gone = sitesGone(from, to)
  return from.nodes.filter(({ id, site }) => nodeOf(to, id) === undefined && !gone.includes(site))
}

function nodeOf(config: ClusterConfig, id: NodeId): NodeConfig | undefined {
  return config.nodes.find((node) => node.id === id)
}

function versionRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  if (to.checksum === from.checksum) return ["nothing differs from the active configuration"]
  if (to.version === from.version + 1) return []
  return [
    `the file has version ${to.version}, expected ${from.version + 1}: one more than the active version [LC1]`,
  ]
}

/** Differences that no live change can make. */
function fixedRefusals(
  from: ClusterConfig,
  to: ClusterConfig,
  destroyed: readonly SiteId[],
): readonly string[] {
  const renamed =
    "the name of the cluster may not change, because the records of its nodes and the witness know the cluster by it [LC2]"
  return [
    ...(from.name === to.name ? [] : [renamed]),
    ...ticketRefusals(from, to, destroyed),
    ...cloneRefusals(from, to),
    ...witnessRefusals(from, to),
    ...wanRefusals(from, to),
  ]
}

/** Fence devices may lose the node that is removed. */
function fencesOf(from: ClusterConfig, to: ClusterConfig): ClusterConfig["fences"] {
  const staying = new Set(to.nodes.map(({ id }) => id))
  return from.fences?.map((device) => ({
    ...device,
    nodes: device.nodes.filter(({ node }) => staying.has(node)),
  }))
}

/** Each site orders such a change of its votes for itself (SPEC LC6), but proves nothing for others. */
function getsWitness(from: ClusterConfig, to: ClusterConfig): boolean {
  return from.witness === undefined && to.witness !== undefined
}

/** Whether the witness gets another key. */
export function changesWitnessKey(
  { witness: before }: ClusterConfig,
  { witness: after }: ClusterConfig,
): boolean {
  return before !== undefined && after !== undefined && before.publicKey !== after.publicKey
}

/** Whether another witness follows the present one. Behind the same URLs it is the same one (SPEC LC20). */
export function exchangesWitness(from: ClusterConfig, to: ClusterConfig): boolean {
  const staying = to.sites.filter(({ name }) => from.sites.some((site) => site.name === name))
  const isElsewhere = staying.some(({ name }) => urlAt(from, name) !== urlAt(to, name))
  return isElsewhere && changesWitnessKey(from, to)
}

function witnessRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  if (exchangesWitness(from, to))
    return [
      "one witness cannot follow another at once: apply a version without [witness], then one with the new witness [LC14]",
    ]
  if (from.witness === undefined || to.witness !== undefined) return []
  const depending = from.sites.filter(({ name }) => (layoutOf(from, name)?.weight ?? 0) > 0)
  if (from.sites.length === 1 || depending.length === 0) return []
  return [
    `the witness has a vote at ${depending.map(({ name }) => name).join(" and ")}: first give each of these sites an odd number of votes, for example votes = 2 for one of its nodes, and the policy split. Apply one version for each site, at one of its nodes, and then a version without [witness] [LC14]`,
  ]
}

/** Where a site reaches the witness. */
export function urlAt({ sites, witness }: ClusterConfig, site: SiteId): string {
  return sites.find(({ name }) => name === site)?.witnessUrl ?? witness?.url ?? ""
}

function deviceLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  return namedLines("fence device", fencesOf(from, to), to.fences)
}

function cloneLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  return namedLines("clone", from.clones, to.clones)
}

/** A clone needs no right, so on a node that misses the change it runs on beside the one owner. */
function cloneRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const both = (from.clones ?? []).filter(({ name }) => serviceOf(to, name) !== undefined)
  return both.map(
    ({ name }) =>
      `${name} is a clone and may not become a service on one node while agents run: give the service another name [LC8]`,
  )
}

/** What is added, removed or changed. */
function namedLines<Named extends { readonly name: string }>(
  what: string,
  before: readonly Named[] = [],
  after: readonly Named[] = [],
): readonly string[] {
  const added = after.filter(({ name }) => !before.some((each) => each.name === name))
  const others = before.flatMap((each) => {
    const next = after.find(({ name }) => name === each.name)
    if (next === undefined) return [`- ${what} ${each.name}`]
    return isSameData(next, each) ? [] : [`~ ${what} ${each.name}`]
  })
  return [...added.map(({ name }) => `+ ${what} ${name}`), ...others]
}

function keyLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const changed = from.nodes.filter(({ id, publicKey }) => {
    const next = nodeOf(to, id)
    return next !== undefined && next.publicKey !== publicKey
  })
  return changed.map(({ name }) => `~ node ${name}: another public key`)
}

/** Nodes that stay and get another address between sites. */
function wanLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const address = ({ wan, wanBind }: NodeConfig) =>
    [wan, wanBind]
      .map((each) => (each === undefined ? "" : formatUdpAddress(each)))
      .join(" ")
      .trim() || "none"
  return from.nodes.flatMap((node) => {
    const next = nodeOf(to, node.id)
    return next === undefined || address(next) === address(node)
      ? []
      : [`~ node ${node.name}: wan ${address(node)} -> ${address(next)}`]
  })
}

/**
 * Sites that lose each other learn the new addresses from the witness. Its vote keeps the tickets meanwhile.
 */
function wanRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  if (from.sites.length === 1 || wanLines(from, to).length === 0) return []
  if (from.sites.some(({ name }) => urlAt(from, name) !== urlAt(to, name)))
    return [
      "a site that loses the others learns their new addresses from the witness, whose URL may not change at the same time: apply one change after the other [LC13]",
    ]
  const isKept = ({ name }: ClusterConfig["tickets"][number]) =>
    mandateVoters(from, name).some(({ kind }) => kind === "witness")
  if (from.witness !== undefined && from.tickets.every(isKept)) return []
  return [
    "addresses between sites may change while agents run only if the witness has a vote for each ticket: stop all agents, or remove each node and add it with another id [LC13]",
  ]
}

/** The profile, the way to the witness, and its key. */
function wayLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const ways = from.sites.flatMap(({ name }) => {
    const [before, after] = [urlAt(from, name), urlAt(to, name)]
    const isHere = to.sites.some((site) => site.name === name)
    return before === after || !isHere
      ? []
      : [`~ site ${name}: witness ${before || "none"} -> ${after || "none"}`]
  })
  return [
    ...(from.profile === to.profile ? [] : [`~ profile ${from.profile} -> ${to.profile}`]),
    ...ways,
    ...(changesWitnessKey(from, to) ? ["~ witness: another public key"] : []),
  ]
}

/**
 * Whether a service stays the same, apart from a node that the cluster gains or loses. `other_sites` does not
 * matter either, because it only decides which replicas join the in-sync set (SPEC LC8.7).
 */
export function isSameService(from: ClusterConfig, to: ClusterConfig, name: ServiceName): boolean {
  const known = comparisonsOf(from, to)
  const isSame = known.get(name) ?? compareService(from, to, name)
  known.set(name, isSame)
  return isSame
}

/** While a change is under way, the real-time process asks for each service in each step. */
const comparisons = new WeakMap<ClusterConfig, WeakMap<ClusterConfig, Map<ServiceName, boolean>>>()

function comparisonsOf(from: ClusterConfig, to: ClusterConfig): Map<ServiceName, boolean> {
  const ofFrom = comparisons.get(from) ?? new WeakMap()
  const known = ofFrom.get(to) ?? new Map()
  comparisons.set(from, ofFrom.set(to, known))
  return known
}

function compareService(from: ClusterConfig, to: ClusterConfig, name: ServiceName): boolean {
  if (isResetLater(from, to, name)) return false
  const isCommon = (id: NodeId) => nodeOf(from, id) !== undefined && nodeOf(to, id) !== undefined
  const common = (service: ServiceConfig | undefined) =>
    service && { ...service, nodes: service.nodes.filter(isCommon), otherSites: undefined }
  return isSameData(common(serviceOf(from, name)), common(serviceOf(to, name)))
}

/**
 * Services that sites which miss the change could take over by their former ticket, proof or watchdogs. They
 * are removed first, and come back in a later version (SPEC LC8, LC16).
 */
export function servicesOnOtherTerms(from: ClusterConfig, to: ClusterConfig): readonly ServiceName[] {
  if (from.sites.length === 1) return []
  const changed = from.services.filter((service) => {
    const next = serviceOf(to, service.name)
    if (next === undefined) return false
    const isSame = next.ticket === service.ticket && text(next.proof) === text(service.proof)
    return !isSame || isResetLater(from, to, service.name)
  })
  return changed.map(({ name }) => name)
}

function serviceOf({ services }: ClusterConfig, name: ServiceName): ServiceConfig | undefined {
  return services.find((service) => service.name === name)
}

export function replacedServices(from: ClusterConfig, to: ClusterConfig): readonly ServiceName[] {
  return from.services.map(({ name }) => name).filter((name) => !isSameService(from, to, name))
}

function serviceLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const added = to.services.filter(({ name }) => serviceOf(from, name) === undefined)
  const replaced = replacedServices(from, to).map((name) =>
    serviceOf(to, name) === undefined ? `- service ${name}` : `~ service ${name}`,
  )
  return [...added.map(({ name }) => `+ service ${name}`), ...replaced, ...otherSitesLines(from, to)]
}

function otherSitesLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  return from.services.flatMap(({ name, otherSites: before = "follow" }) => {
    const after = serviceOf(to, name)?.otherSites ?? "follow"
    const isSwitched = before !== after && isSameService(from, to, name)
    return isSwitched ? [`~ service ${name}: other_sites ${before} -> ${after}`] : []
  })
}

/** A node that stays keeps its name and its site. */
function nodeRefusals(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  return from.nodes.flatMap((node) => {
    const next = nodeOf(to, node.id)
    if (next === undefined) return []
    const fixed = (each: NodeConfig) =>
      text({
        ...each,
        votes: 0,
        links: [],
        spares: undefined,
        publicKey: "",
        wan: undefined,
        wanBind: undefined,
        watchdog: undefined,
      })
    const same = fixed(node) === fixed(next)
    return same
      ? []
      : [
          `node ${node.name}: its name and site may not change while agents run; for that remove the node and add it with another id [LC2]`,
        ]
  })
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

/** Whether the site gets or loses a node, or its links change. */
function changesNodes(from: ClusterConfig, to: ClusterConfig, site: SiteId): boolean {
  const nodes = ({ nodes }: ClusterConfig) =>
    nodes.filter((node) => node.site === site).map(({ id, links, spares }) => ({ id, links, spares }))
  return text(nodes(from)) !== text(nodes(to))
}

/** 0.1.0 follows only what its core handles, and nothing that its other parts took at their start. */
function needsUpgrade(from: ClusterConfig, to: ClusterConfig): boolean {
  return (
    serviceLines(from, to).length > 0 ||
    cloneLines(from, to).length > 0 ||
    from.nodes.some((node) => changesLinks(node, nodeOf(to, node.id))) ||
    keyLines(from, to).length > 0 ||
    wanLines(from, to).length > 0 ||
    watchdogLines(from, to).length > 0 ||
    !isSameData(fencesOf(from, to), to.fences) ||
    wayLines(from, to).length > 0 ||
    ticketLines(from, to).length > 0 ||
    siteLines(from, to).length > 0
  )
}

function pathRefusals(from: ClusterConfig, to: ClusterConfig, site: SiteId): readonly string[] {
  const [pair] = severedPairs(from, to, site)
  if (pair === undefined) return []
  const names = pair.map(({ name }) => name).join(" and ")
  return [
    `${names} would keep none of their links: add the new link first, and remove the old one when the new one works [LC9]`,
  ]
}

function nodeLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const described = ({ name, id, site, links, votes }: NodeConfig) =>
    `${name} (id ${id}, site ${site}, ${links.map(({ host }) => host).join(" ")}, votes ${votes})`
  const added = to.nodes.filter((node) => nodeOf(from, node.id) === undefined)
  const removed = from.nodes.filter((node) => nodeOf(to, node.id) === undefined)
  const votes = from.nodes.flatMap((node) => {
    const next = nodeOf(to, node.id)
    return next === undefined || next.votes === node.votes
      ? []
      : [`~ node ${node.name}: votes ${node.votes} -> ${next.votes}`]
  })
  const addresses = (node: NodeConfig) => linksOf(node).map(formatLink).join(" ")
  const links = from.nodes.flatMap((node) => {
    const next = nodeOf(to, node.id)
    return next === undefined || !changesLinks(node, next)
      ? []
      : [`~ node ${node.name}: links ${addresses(node)} -> ${addresses(next)}`]
  })
  return [
    ...added.map((node) => `+ node ${described(node)}`),
    ...removed.map((node) => `- node ${described(node)}`),
    ...votes,
    ...links,
  ]
}

function figureLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const next = figuresOf(to)
  return [...figuresOf(from)].flatMap(([table, before]) => {
    const after = next.get(table) ?? {}
    const keys = Object.keys({ ...before, ...after }).filter((key) => before[key] !== after[key])
    return keys.map((key) => `~ ${table} ${key}: ${before[key] ?? "default"} -> ${after[key] ?? "default"}`)
  })
}

function text(value: unknown): string {
  return canonicalJson(value ?? null)
}
