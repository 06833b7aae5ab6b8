/**
 * Builds the part of `quorumbeat status` that describes a service with replicas: each instance's role,
 * whether it is in the in-sync set (the nodes that have every acknowledged write), and why writes or a
 * promotion wait.
 *
 * The cluster takes no decision from this status. But operators use it to choose which data to keep, so it
 * must not claim more than is known. It shows no node as in sync in three cases:
 * - The set was made when the service had other data directories.
 * - An operator has forced quorum, and the absent nodes may know a newer set.
 * - Writes were taken under a forced quorum that has since been undone, so the data has two histories.
 *
 * A *position* is the epoch of the last primary that wrote, and an offset. A *mark* (high-water mark) is a
 * position that all in-sync nodes are known to have had on disk. Data that ends before it was rolled back.
 * Sets and marks carry a `history`, which rises whenever the data may go back on purpose, as when an operator
 * accepts a loss. The field names below are those of the JSON output.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { ticketMajority } from "../../../../protocol/configuration/votes.ts"
import type { Instant, NodeId, SiteId } from "../../../../protocol/units.ts"
import { sharesMarks } from "../../../../protocol/version.ts"
import type { ServiceRecord } from "../../replicated/state.ts"
import { ringVersion } from "../../ring/token.ts"
import type { InSyncSet, InstanceNote, PrimaryReport } from "../../step/replica.ts"
import { nameOf } from "../../step/step.ts"
import { isWithoutTicket, newestSet, primaryElsewhere, siteOf } from "../../ticket/in-sync-sites.ts"
import { unheardSites } from "../../ticket/set-reports.ts"
import { isAtVoters, silentVoters } from "../../ticket/set-voters.ts"
import type { DataFlaw } from "../coordinator/reasons.ts"
import type { ServiceState } from "../state.ts"
import { dataOn, needsAcceptedLoss, obstacleUnderRelearntSet, positionOf } from "./candidates.ts"
import { flawOf, forcedWriter, positionText, sourceOf } from "./data-checks.ts"
import { notesOn } from "./instance-notes.ts"
import { highestMark } from "./marks.ts"
import { isEmpty, isOfOtherData } from "./set-scope.ts"
import { currentAssignment, primaryHere, reportedBy, shortfallOf } from "./sets.ts"
import { type SiteLoss, siteLossOf } from "./site-loss.ts"
import { type Stall, stallOf } from "./site-watch.ts"

export interface ReplicaStatus {
  readonly node: string
  /**
   * `opening`: becomes the primary, and acknowledges nothing yet. `following`: receives from the primary and
   * keeps up with it. `waiting`: does not, or there is no primary. `away`: its node is not in the membership.
   */
  readonly role: "primary" | "opening" | "following" | "waiting" | "away"
  /** Has every acknowledged write, so it may become the primary. */
  readonly in_sync: boolean
  /** It is not in sync, and writes wait for it while it enters or leaves the set. Left out otherwise. */
  readonly transition?: "joining" | "leaving"
  /**
   * How far the primary is ahead, rounded down; for PostgreSQL in bytes that are not replayed. 0 below 2^20.
   * Known for replicas that are connected, at the site of the primary.
   */
  readonly behind?: number
  /** Where its data ends, for people. Known at the node's own site while there is no primary. */
  readonly position?: string
  /** Why its data is refused, whether or not it is listed as in sync. Known like `position`. */
  readonly flaw?: DataFlaw["code"]
  /** PostgreSQL only. Known at the node's own site. */
  readonly timeline?: number
  /** Data that only this node had, kept until an operator removes it. */
  readonly diverged?: { readonly path: string; readonly acknowledged: boolean }
  /** What the node reports about the instance, the worst first. From another site only the worst. */
  readonly notes?: readonly InstanceNote[]
}

/** Status fields that only services with replicas have. */
export interface ReplicationStatus {
  /** The instances, one for each node of the service. Older agents do not send them. */
  readonly replicas?: readonly ReplicaStatus[]
  /** While there is no primary: the highest high-water mark, and who remembers it. */
  readonly acknowledged?:
    | { readonly position: string; readonly at_ms: number; readonly source: string }
    | undefined
  /** Why data that was rolled back could be promoted. Known while there is a primary. */
  readonly rollback_undetected?: "older-agents" | "no-marks" | undefined
  /** A force was undone after a promotion, so an operator has to choose between two histories (SPEC FQ8). */
  readonly forked_on?: string | undefined
  /** The node that is the primary, or was last. Left out before the first start. */
  readonly last_primary?: string | undefined
  /**
   * Replicas that have to be in sync before the primary takes writes (`alone = "wait"`). Left out for none.
   */
  readonly writes_wait_for?: number | undefined
  /** Writes wait for nodes that do not confirm them and cannot leave the set. Known at the primary's site. */
  readonly stalled?: Stall | undefined
  /** This site has the ticket, and promotes no node before it knows that these sites have no newer data. */
  readonly awaited_sites?: readonly string[] | undefined
  /** These sites are reachable, but too many voters lost their state. Only an operator can end the wait. */
  readonly needs_decision?: true | undefined
  /** The effect of losing the primary's site. Omitted if the replicas are meant for one site. */
  readonly site_loss?: SiteLoss | undefined
}

export function replicationStatus(
  node: ServiceState,
  service: ServiceConfig,
  record: ServiceRecord,
  now: Instant,
): ReplicationStatus {
  const newest = newestSet(node, service)
  // A set that was made for other data directories says nothing about the present data.
  const set = isOfOtherData(node, service, newest) ? undefined : newest
  const missing = set === undefined ? 0 : shortfallOf(service, set)
  // The primary is otherwise ready for writes (`isOpen`), but the configuration demands more in-sync
  // replicas.
  const isWaiting = missing > 0 && primaryHere(node, service, record)?.isOpen === true
  // Only the ticket's holder promotes, so only the holder waits for sites that may know a newer set.
  const awaited = isWithoutTicket(node, service) ? [] : unheardSites(node, service)
  const marks = markStatus(node, service, record)
  const replicas = replicasOf(node, service, record, set)
  const loss = siteLossOf(node, service, now)
  const isForked = marks.forked_on !== undefined
  return {
    replicas: isForked ? replicas.map(afterFork) : replicas,
    ...marks,
    last_primary: set?.nodes[0] && nameOf(node, set.nodes[0]),
    writes_wait_for: isWaiting ? missing : undefined,
    stalled: stallOf(node, service),
    awaited_sites: awaited.length > 0 ? awaited : undefined,
    needs_decision: awaited.length > 0 && hasTooFewSetReports(node, service, awaited) ? true : undefined,
    site_loss: isForked && loss ? undecided(loss) : loss,
  }
}

/**
 * After an undone force there are two histories. Neither has all writes, and neither was rolled back. So no
 * node is shown as in sync, and the only flaw that is still true is that of having no data at all.
 */
function afterFork({ flaw, ...replica }: ReplicaStatus): ReplicaStatus {
  return { ...replica, in_sync: false, ...(flaw === "no-data" && { flaw }) }
}

/** The forecast for the loss of a site, while there are two histories and no primary. */
function undecided({ site, synchronous }: SiteLoss): SiteLoss {
  const reason = "an operator has to choose the data to keep"
  return {
    site,
    synchronous,
    commits_cross_sites: false,
    outcome: "not-survived",
    cause: "no-primary",
    reason,
  }
}

/** With a primary: whether a rollback would be noticed. Without one: how far writes were acknowledged. */
function markStatus(
  node: ServiceState,
  service: ServiceConfig,
  record: ServiceRecord,
): Pick<ReplicationStatus, "acknowledged" | "rollback_undetected" | "forked_on"> {
  const mark = highestMark(node, service)
  if (service.nodes.some((id) => roleOf(node, service, record, id) === "primary")) {
    // A member is too old to pass marks on.
    if (ringVersion(node) < sharesMarks) return { rollback_undetected: "older-agents" }
    // The set's `floor` has the epoch of the current primary. A mark of that epoch shows that it makes marks.
    return mark?.epoch === newestSet(node, service)?.floor.epoch ? {} : { rollback_undetected: "no-marks" }
  }
  // No figure is better than one that may be too low.
  if (mark === undefined || isSetInDoubt(node, service, record)) return {}
  const writer = forcedWriter(node, service, mark)
  if (mark.lostAnchor !== undefined) return { forked_on: writer }
  return {
    ...(writer !== undefined && { forked_on: writer }),
    acknowledged: {
      position: positionText(node, service, mark),
      at_ms: mark.time,
      source: sourceOf(node, mark),
    },
  }
}

/** Under a forced quorum, absent nodes may know a newer set and later marks (SPEC FQ10). */
function isSetInDoubt(node: ServiceState, service: ServiceConfig, record: ServiceRecord): boolean {
  return node.view !== undefined && needsAcceptedLoss(node, { service, record, view: node.view })
}

/** Where the data of a waiting replica ends, and why it is refused. Empty unless it has given a position. */
function dataOf(
  node: ServiceState,
  service: ServiceConfig,
  record: ServiceRecord,
  id: NodeId,
): Pick<ReplicaStatus, "position" | "flaw"> {
  const situation = node.view && { service, record, view: node.view }
  const position = situation && positionOf(node, situation, id)
  if (!situation || !position || roleOf(node, service, record, id) !== "waiting") return {}
  if (isEmpty(position)) return { flaw: "no-data" }
  // `lost`: the node is listed as in sync, but its position fails the checks for a promotion.
  const isLost = dataOn(node, situation, id) === "lost" && !isSetInDoubt(node, service, record)
  const flaw = isLost ? flawOf(node, service, position)?.code : undefined
  return { position: positionText(node, service, position), ...(flaw && { flaw }) }
}

/**
 * Whether waiting is pointless: all awaited sites answer, but a majority of the ticket's voters cannot name
 * the newest in-sync set, because they have lost their state or never stored one.
 */
function hasTooFewSetReports(
  node: ServiceState,
  service: ServiceConfig,
  awaited: readonly SiteId[],
): boolean {
  const areHeard = awaited.every(
    (site) => node.sites.get(site)?.reported === true && node.sites.get(site)?.silent === false,
  )
  // `silentVoters` are those that cannot name a set, whether or not they are reachable. One that is merely
  // too old is left out, because it has lost nothing.
  const forgetful = silentVoters(node, service).filter(({ reason }) => reason !== "older")
  return (
    areHeard &&
    // The voters are asked only about a set that was made under them.
    isAtVoters(node, newestSet(node, service)) &&
    forgetful.length >= ticketMajority(node.config, service.ticket)
  )
}

function replicasOf(
  node: ServiceState,
  service: ServiceConfig,
  record: ServiceRecord,
  set: InSyncSet | undefined,
): readonly ReplicaStatus[] {
  const { view } = node
  const isUnproven = (id: NodeId): boolean =>
    view !== undefined &&
    primaryHere(node, service, record) === undefined &&
    obstacleUnderRelearntSet(node, { service, record, view }, id) !== undefined
  return service.nodes.map((id) => ({
    node: nameOf(node, id),
    role: roleOf(node, service, record, id),
    in_sync: set?.nodes.includes(id) === true && !isSetInDoubt(node, service, record) && !isUnproven(id),
    ...(set?.joining.includes(id) ? ({ transition: "joining" } as const) : {}),
    ...(set?.leaving?.includes(id) ? ({ transition: "leaving" } as const) : {}),
    ...detailsOf(node, service, record, id),
    ...dataOf(node, service, record, id),
    ...notesOf(node, service, id),
  }))
}

function notesOf(node: ServiceState, { name }: ServiceConfig, id: NodeId): Pick<ReplicaStatus, "notes"> {
  const notes = notesOn(node, name, id)
  return notes.length === 0 ? {} : { notes }
}

function detailsOf(
  { view }: ServiceState,
  service: ServiceConfig,
  { assignment }: ServiceRecord,
  id: NodeId,
): Pick<ReplicaStatus, "behind" | "timeline" | "diverged"> {
  if (view === undefined) return {}
  const { timeline, diverged } = reportedBy(view, service, id)?.details ?? {}
  const primary = assignment && reportedBy(view, service, assignment.owner)?.primary
  const isFollowing = primary?.epoch === assignment?.epoch && primary !== undefined && follows(primary, id)
  // The primary lists only the replicas that lag, so a follower that is not listed is up to date.
  const lags = primary?.behind
  const behind = lags?.find(([member]) => member === id)?.[1] ?? (lags && isFollowing ? 0 : undefined)
  return {
    ...(behind === undefined ? {} : { behind }),
    ...(timeline === undefined ? {} : { timeline }),
    ...(diverged && { diverged: { path: diverged.path, acknowledged: diverged.isAcknowledged } }),
  }
}

function roleOf(
  node: ServiceState,
  service: ServiceConfig,
  record: ServiceRecord,
  id: NodeId,
): ReplicaStatus["role"] {
  if (!isHeard(node, id)) return "away"
  const primary = primaryElsewhere(node, service) ?? primaryHere(node, service, record)
  const reported = node.sites.get(siteOf(node, primary?.node) ?? node.self.site)?.replicas.get(service.name)
  // `isPrimaryGone`: the primary's site has named none in its latest report.
  if (primary === undefined || reported?.isPrimaryGone === true) return "waiting"
  const { view } = node
  // The assignment still names an owner that has restarted, and now answers as a replica.
  const isFormerOwner = view?.members.includes(id) === true && currentAssignment(record, view) === undefined
  if (id === primary.node && isFormerOwner && positionOf(node, { service, record, view }, id))
    return "waiting"
  if (id === primary.node) return primary.isOpen ? "primary" : "opening"
  // The primary is out of reach, and this replica has given its position, for which it stops receiving. So it
  // does not follow, whatever the primary's site reported last.
  if (view && !isHeard(node, primary.node) && positionOf(node, { service, record, view }, id))
    return "waiting"
  return follows(primary, id) ? "following" : "waiting"
}

/**
 * A new primary counts every replica as `confirming` while it gives it time to connect, also one whose data
 * has diverged. So a replica is shown as following only once it is connected too.
 */
function follows(
  { confirming, unconnected }: Pick<PrimaryReport, "confirming" | "unconnected">,
  id: NodeId,
): boolean {
  return confirming.includes(id) && unconnected?.includes(id) !== true
}

/** Whether the node is a member here, or by the last heartbeat of another site that has not fallen silent. */
function isHeard({ config, self, sites, view }: ServiceState, id: NodeId): boolean {
  const site = siteOf({ config }, id) ?? self.site
  const { silent = false, members = view?.members ?? [] } = sites.get(site) ?? {}
  return !silent && members.includes(id)
}
