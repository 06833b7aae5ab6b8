/** The data behind `quorumbeat status`: a printable snapshot of one node's state. Decides nothing. */

import { shortLeaseWarning } from "../../../protocol/proof-sheet/lease-advice.ts"
import { elapsed, type Instant, ringKey, type SiteId, type WallTime } from "../../../protocol/units.ts"
import type { ReportedEvent, Shedding } from "../../../protocol/witness/summaries.ts"
import { above } from "../../core/above.ts"
import { knownDifferences } from "../../core/configuration/own-file.ts"
import { type ChangeProgress, changeProgress } from "../../core/configuration/progress.ts"
import type { WitnessPath } from "../../core/link/standby-report.ts"
import { startToPost } from "../../core/quorum/copies.ts"
import { firstContact, isQuarantine } from "../../core/quorum/pin.ts"
import { olderAgents } from "../../core/quorum/sealing.ts"
import { coordinatorUplink } from "../../core/quorum/witness-state.ts"
import { isInMaintenance, isInStandby } from "../../core/replicated/apply.ts"
import { impairmentIn } from "../../core/replicated/cause.ts"
import type { ServiceRecord } from "../../core/replicated/state.ts"
import { type ClockFault, clockProblems, type FileFault, fileProblems } from "../../core/ring/conditions.ts"
import { type CheckStatus, checksStatus } from "../../core/service/checks/status.ts"
import { type CloneStatus, clonesStatus, distantCompanion } from "../../core/service/clones.ts"
import {
  type AtHolder,
  atHolder,
  pendingAt,
  soleHolder,
  unstoppedAt,
} from "../../core/service/coordinator/at-holder.ts"
import { thresholdOf } from "../../core/service/coordinator/candidates.ts"
import { shownReason } from "../../core/service/coordinator/early.ts"
import { blockedDatabaseOf } from "../../core/service/coordinator/failures.ts"
import { configurationAgrees, reasonOf } from "../../core/service/coordinator/placement.ts"
import {
  type ExcludedNode,
  type Reason,
  reasonText,
  releasedWords,
} from "../../core/service/coordinator/reasons.ts"
import { placementOf } from "../../core/service/coordinator/round.ts"
import { isExpectedHere } from "../../core/service/coordinator/sequence.ts"
import { type GateStatus, gateStatus } from "../../core/service/gate/saved-firewall.ts"
import { type Safety, safetyNow } from "../../core/service/grade.ts"
import {
  type StandbySite,
  standbySiteOf,
  type Takeovers,
  takeoversAt,
  takeoversHere,
} from "../../core/service/plan/standby-site.ts"
import { type ReachStatus, reachStatus } from "../../core/service/pointers/faults.ts"
import { type LeftoverStatus, leftoverStatus } from "../../core/service/replace.ts"
import { type ReplicationStatus, replicationStatus } from "../../core/service/replicas/status.ts"
import { type WatchdogStatus, watchdogStatus } from "../../core/service/resets/reports.ts"
import { findingsOf, type ServiceFinding } from "../../core/service/strays/findings.ts"
import type { NodeState } from "../../core/state.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { hasUnreadOrders } from "../../core/step/order-state.ts"
import type { StartHold } from "../../core/step/start-hold.ts"
import { nameOf } from "../../core/step/step.ts"
import { type FaultyDisk, faultyDisks } from "../../core/ticket/reports/disks.ts"
import { witnessPathAt } from "../../core/ticket/reports/standby-reports.ts"
import { holderHeard } from "../../core/ticket/reports/status.ts"
import { holdsTicket } from "../../core/ticket/votes.ts"
import { type AbilityStatus, abilityStatus } from "../forecast/unable-nodes.ts"
import { type ForceStatus, forceStatus } from "./force.ts"
import { type RingKeyStatus, ringKeyStatus } from "./key-rotation.ts"
import {
  healthOf,
  type LinkStatus,
  type PathDoubt,
  type PathFaults,
  pathDoubts,
  peerStatus,
  type SiteAgreement,
  siteAgreement,
} from "./links.ts"
import { type OrderStatus, ordersStatus } from "./orders.ts"
import { forecastStatus, type Outlook, withLazyForecast } from "./outlook.ts"
import { type RightsStatus, rightsStatus } from "./rights.ts"
import { type FlappingNode, flappingNodes, type Unheard } from "./ring-trouble.ts"

export interface NodeHealth {
  readonly cpu_load_percent: number | undefined
  readonly memory_pressure_percent: number | undefined
  readonly clock_deviation_us: number | undefined
  readonly clock_source: string | undefined
  readonly lateness_ms: number | undefined
  /** The state of the node's own connection to the witness. */
  readonly uplink: string | undefined
}

export interface NodeStatus extends GateStatus, LeftoverStatus, ForceStatus, Partial<Outlook> {
  readonly cluster: string
  readonly watchdogs?: WatchdogStatus["watchdogs"]
  readonly node: {
    readonly id: number
    readonly name: string
    readonly site: string
    readonly incarnation: number
    /** An operator has put this node in standby. */
    readonly standby: boolean
    /** Same fields as in `peers`. Older agents do not send it. */
    readonly health?: NodeHealth
  }
  readonly configuration: ChangeProgress & {
    readonly version: number
    readonly checksum: string
    readonly profile: string
    readonly agreed: boolean
    /** Set if `lease_ms` is too short for a site, with the values that it needs (SPEC T21). */
    readonly lease_warning?: string | undefined
    /**
     * Members whose `cluster.toml` has a change that the cluster has not accepted. Older agents do not send
     * it.
     */
    readonly unaccepted?: readonly { readonly node: string; readonly differences: readonly string[] }[]
  }
  /** `booting`, `gather`, `commit`, `recovery`, `operational`, `leaving`. */
  readonly membership: string
  /** Why the node stays in `booting` (SPEC CP1, CP2). Left out if nothing keeps it there. */
  readonly start_hold?: StartHold | undefined
  readonly ring:
    | { readonly id: string; readonly members: readonly string[]; readonly representative: string }
    | undefined
  /** Nodes that keep breaking the ring (SPEC R17). Older agents do not send it. */
  readonly flapping?: readonly FlappingNode[]
  readonly rights: RightsStatus
  readonly witness: {
    readonly state: "none" | "ok" | "unreachable" | "unknown" | "quarantined"
    readonly reporter: string | undefined
    readonly last_reply_ms: number | undefined
    readonly reason: string | undefined
    /** Whether this node itself reaches the witness. Older agents do not send it. */
    readonly uplink?: "ok" | "unreachable" | "unknown"
    /** The start of the id of the quarantined witness, or else of the trusted one. Not from older agents. */
    readonly id?: string | undefined
    /** Which certificate of the witness expires soon, and when. Left out if none does. */
    readonly certificate_warning?: string | undefined
    /** Nodes whose documents the witness refuses, as its last reply says. */
    readonly refused?: readonly string[]
    /** Nodes for which two agents post. Left out if there are none. */
    readonly copies?: readonly string[] | undefined
    /** Nodes for whose agents memos stay clear (SPEC N5). Older agents do not send it. */
    readonly unsealed_for?: readonly string[]
    /** The witness's vote is unusable, because the site's memo does not open (SPEC VL9). */
    readonly memo_refused?: true | undefined
    /** On the coordinator, while the witness sheds load: why, and the site's events without a receipt. */
    readonly shedding?: { readonly level: Shedding; readonly events: NodeStatus["events"] }
  }
  readonly peers: readonly ({
    readonly id: number
    readonly name: string
    readonly site: string
    readonly state: "down" | "init" | "alive"
    /** Like `node.standby`. Known only for nodes of this site. */
    readonly standby: boolean
    readonly heard_ms: number | undefined
    /** Why the node cannot join although it is up. Left out if that is not known. */
    readonly unheard?: Unheard | undefined
    readonly configuration_agrees: boolean | undefined
    /** The ring links to the node; none to nodes of other sites. */
    readonly links: readonly LinkStatus[]
  } & NodeHealth &
    PathFaults)[]
  /**
   * 0 if the node's own event loop runs on time. Otherwise, the number of additional silences that the node
   * tolerates before it suspects a peer.
   */
  readonly local_health: number
  /** Problems with the local clocks that leases depend on. Older agents do not send it. */
  readonly clock_problems?: readonly string[]
  /** Files that this node cannot write. Older agents do not send it. */
  readonly file_problems?: readonly string[]
  /** The codes of these two lists, in the same order. Left out for an empty list, and by older agents. */
  readonly clock_problem_codes?: readonly ClockFault[]
  readonly file_problem_codes?: readonly FileFault[]
  /** Members whose state directory is full or failing. Older agents do not send it. */
  readonly faulty_disks?: readonly FaultyDisk[]
  /** Services of this site are not started, stopped or moved. */
  readonly maintenance: boolean
  /** The standing orders of the cluster, oldest first. Missing if there are none. */
  readonly orders?: readonly OrderStatus[] | undefined
  readonly services: readonly ({
    readonly name: string
    readonly ticket: string
    readonly mode: "automatic" | "manual"
    /** This service or the whole site is in maintenance. */
    readonly maintenance: boolean
    readonly state: string
    readonly owner: string | undefined
    readonly epoch: string | undefined
    /** Failure counts per node. The service avoids nodes that have reached `migration_threshold`. */
    readonly failures: readonly { readonly node: string; readonly count: number }[]
    readonly migration_threshold: number
    /** For operators. Programs read `reason_code`. */
    readonly reason: string | undefined
    /** Older agents do not send it. */
    readonly reason_code?: Reason["code"] | undefined
    /** The nodes that the reason is about, for example those whose fencing has to be confirmed. */
    readonly reason_nodes?: readonly string[] | undefined
    /** Why each node is not eligible, if none is. Agents before 0.4.0 do not send it. */
    readonly excluded?: readonly ExcludedNode[] | undefined
    /** An operator moved the service here, so it returns whenever the node can run it. */
    readonly preferred?: string | undefined
    /** The service should run at this site, as operators and tickets decide. Older agents do not send it. */
    readonly expected?: boolean
    /** Another site whose heartbeats report the service as active. Older agents do not send it. */
    readonly active_site?: string | undefined
    /** Its state at the other site that holds its ticket. Left out while it changes, and by older agents. */
    readonly at_holder?: AtHolder | undefined
    /** The other site that should run it, while it is starting, stopping or waiting there. */
    readonly pending_at?: string | undefined
    /** While another site holds the ticket: whether this one would take over. Not from older agents. */
    readonly standby_site?: StandbySite | undefined
    /** The service should run at this site, and no node is able to run it. */
    readonly down: boolean
    /** Members on which the service is not in the state that was ordered. Left out if there are none. */
    readonly findings?: readonly ServiceFinding[] | undefined
    /** Another site that has lost the ticket, and has not finished stopping the service. */
    readonly unstopped_at?: string | undefined
    /** Two nodes report the service as active (SPEC S22). */
    readonly dual_active?: true | undefined
    /** A problem that the owner reports, and that is no reason to stop the service. */
    readonly impairment?: Obstacle | undefined
    /** A service in its `only_with` that runs on another node, to which it cannot follow. */
    readonly apart_from?: string | undefined
    /** The service has failed, and starts after this database, whose writes are blocked. */
    readonly blocked_database?: string | undefined
    readonly pointer_faults?: ReachStatus["pointer_faults"]
    readonly pointers_confirmed?: ReachStatus["pointers_confirmed"]
    readonly unreachable?: ReachStatus["unreachable"]
    /** Undefined for a service that left the configuration. */
    readonly safety: Safety | undefined
  } & AbilityStatus &
    ReplicationStatus)[]
  /** Services that run on all their nodes at once. Left out if there are none. */
  readonly clones?: readonly CloneStatus[] | undefined
  readonly checks?: readonly CheckStatus[] | undefined
  readonly sites: readonly ({
    readonly name: string
    readonly heard_ms: number | undefined
    readonly state: "own" | "alive" | "silent"
    /** Whether another site could run the services whose ticket this site holds. Not from older agents. */
    readonly takeover?: readonly (StandbySite & { readonly service: string })[]
    /** Whether another site would get the witness's vote. Left out if there is no witness. */
    readonly witness?: WitnessPath | undefined
  } & SiteAgreement)[]
  /** Progress of a ring key rotation. Older agents, and agents with several keys, do not send it. */
  readonly ring_key?: RingKeyStatus | undefined
  /** Why no failure is known to be survived. Left out if the paths to the peers give no reason. */
  readonly path_doubts?: readonly PathDoubt[]
  readonly dropped_datagrams: Readonly<Record<string, number>>
  readonly events: readonly (Omit<ReportedEvent, "at"> & { readonly at_ms: WallTime })[]
}

export function statusOf(node: NodeState, now: Instant): NodeStatus {
  const status = withoutForecast(node, now)
  return { ...status, ...forecastStatus(node, now, status.path_doubts) }
}

/** Like `statusOf`, but computes the forecast when it is first read. `node` must not change any more. */
export function lazyStatusOf(node: NodeState, now: Instant): NodeStatus {
  const status = withoutForecast(node, now)
  return withLazyForecast(status, () => forecastStatus(node, now, status.path_doubts))
}

function withoutForecast(node: NodeState, now: Instant): NodeStatus {
  const status = snapshotOf(node, now)
  const doubts = pathDoubts(node, status)
  return doubts.length === 0 ? status : { ...status, path_doubts: doubts }
}

function snapshotOf(node: NodeState, now: Instant): NodeStatus {
  const { config, self, view } = node
  const takeovers = takeoversHere(node, now)
  return {
    cluster: config.name,
    node: {
      id: self.id,
      name: self.name,
      site: self.site,
      incarnation: node.incarnation,
      standby: isInStandby(node.ordered, self.id),
      health: healthOf(node.health),
    },
    configuration: {
      version: config.version,
      checksum: config.checksum,
      profile: config.profile,
      lease_warning: shortLeaseWarning(config),
      agreed: view === undefined || configurationAgrees(node, view),
      unaccepted: [...knownDifferences(node)].map(([id, differences]) => ({
        node: nameOf(node, id),
        differences,
      })),
      ...changeProgress(node, now),
    },
    membership: node.leaving === "no" ? node.membership.kind : "leaving",
    start_hold: node.startHold,
    ring:
      view === undefined || node.ring === undefined
        ? undefined
        : {
            id: ringKey(view.ring),
            members: view.members.map((id) => nameOf(node, id)),
            representative: nameOf(node, view.ring.representative),
          },
    flapping: flappingNodes({ node, now, above }),
    rights: rightsStatus(node, now),
    witness: witnessStatus(node, now),
    peers: [...node.peers.values()].map((peer) => peerStatus(node, peer, now)),
    ...ownFaults(node),
    faulty_disks: faultyDisks(node),
    ...leftoverStatus(node),
    ...gateStatus(node),
    ...watchdogStatus(node),
    ...forceStatus(node, now),
    maintenance: node.ordered.maintenance === true,
    orders: ordersStatus(node),
    services: node.ordered.services.map((record) => serviceStatus(node, record, takeovers, now)),
    clones: clonesStatus(node),
    checks: checksStatus(node),
    sites: config.sites.map((site) => siteStatus(node, site.name, now)),
    local_health: node.localHealth,
    ring_key: ringKeyStatus(node, now),
    dropped_datagrams: node.dropped,
    events: eventsStatus(node.recent),
  }
}

function ownFaults(node: NodeState): Pick<NodeStatus, `${"clock" | "file"}_problem${"s" | "_codes"}`> {
  const clocks = clockProblems(node)
  const files = fileProblems(node)
  return {
    clock_problems: [...clocks.values()],
    file_problems: [...files.values()],
    ...(clocks.size > 0 && { clock_problem_codes: [...clocks.keys()] }),
    ...(files.size > 0 && { file_problem_codes: [...files.keys()] }),
  }
}

function eventsStatus(events: NodeState["recent"]): NodeStatus["events"] {
  return events.map(({ at, ...event }) => ({ at_ms: at, ...event }))
}

const uplinks = { ok: "ok", failing: "unreachable", unknown: "unknown" } as const

function witnessStatus(node: NodeState, now: Instant): NodeStatus["witness"] {
  const { witness, view } = node
  const state =
    node.config.witness === undefined
      ? "none"
      : witness.quarantine !== undefined
        ? "quarantined"
        : uplinks[coordinatorUplink(node)]
  const level = (view?.coordinator ?? node.self.id) === node.self.id ? witness.shedding?.level : undefined
  return {
    state,
    reporter: view === undefined ? undefined : nameOf(node, view.coordinator),
    last_reply_ms: witness.lastReply === undefined ? undefined : Math.round(elapsed(witness.lastReply, now)),
    reason: reasonNow(node) ?? witness.unreachable,
    uplink: uplinks[node.health.uplink],
    id: (witness.quarantine === undefined ? witness.pin : witness.unknownWitness)?.slice(0, 8),
    certificate_warning: witness.certificateWarning,
    refused: witness.refused.map((id) => nameOf(node, id)),
    unsealed_for: olderAgents(node).map((id) => nameOf(node, id)),
    memo_refused:
      view?.memo.missing !== undefined ||
      (hasUnreadOrders(node) &&
        [...node.sites.values()].some(({ silent, heard }) => silent || heard === undefined)) ||
      undefined,
    copies: view?.copies?.length ? view.copies.map((id) => nameOf(node, id)) : undefined,
    ...(level && { shedding: { level, events: eventsStatus(node.unsent) } }),
  }
}

/** Omits reasons that another member or an operator has resolved since the witness's last reply. */
function reasonNow(node: NodeState): string | undefined {
  const { reason, pin, quarantine } = node.witness
  if (reason === "node-runs-elsewhere" && startToPost(node).alone !== true) return undefined
  if (reason === firstContact) return pin === undefined ? reason : undefined
  return reason !== undefined && isQuarantine(reason) ? quarantine : reason
}

function serviceStatus(
  node: NodeState,
  record: ServiceRecord,
  takeovers: Takeovers,
  now: Instant,
): NodeStatus["services"][number] {
  const service = node.config.services.find((each) => each.name === record.service)
  const { assignment } = record
  const phase =
    assignment === undefined ? undefined : node.view?.phases.get(assignment.owner)?.get(record.service)
  const own = node.activations.get(record.service)
  const placement = service === undefined ? undefined : placementOf(node, service, now)
  const reason = shownReason(node, record, service && placement && reasonOf(node, service, placement), now)
  const ticket = service && node.tickets.get(service.ticket)
  const holder = ticket && !holdsTicket(node, ticket, now) ? holderHeard(node, ticket) : undefined
  const reporter = holder ?? (service && soleHolder(node, service))
  const takeover = takeovers.get(record.service)
  const owned = assignment?.owner === node.self.id && own !== undefined
  const state = placement?.kind === "blocked" ? "blocked" : owned ? own.phase : (phase?.phase ?? "stopped")
  const isStaying = state === "running" && assignment !== undefined && !assignment.revoked
  // Whether a service that is leaving a standby node is expected depends on whether it will start again.
  const isDrained = assignment?.revoked === true && node.ordered.standby?.includes(assignment.owner) === true
  return {
    name: record.service,
    ticket: service?.ticket ?? "",
    mode: record.mode,
    maintenance: isInMaintenance(node.ordered, record.service),
    state: state === "running" && phase?.cause === "left-alone" ? "unknown" : state,
    owner: assignment === undefined ? undefined : nameOf(node, assignment.owner),
    epoch: assignment?.epoch,
    failures: record.failures.map(({ node: on, count }) => ({ node: nameOf(node, on), count })),
    migration_threshold: service === undefined ? 0 : thresholdOf(service),
    reason: reason && (releasedWords[reason.code] ?? reasonText(reason)),
    reason_code: reason?.code,
    reason_nodes: reason && ("nodes" in reason ? reason.nodes : "node" in reason ? [reason.node] : undefined),
    excluded: reason && "excluded" in reason ? reason.excluded : undefined,
    preferred:
      record.preferred === undefined || record.isPreferredOnce === true
        ? undefined
        : nameOf(node, record.preferred),
    expected: isExpectedHere(node, isDrained ? { ...record, assignment: undefined } : record, now),
    active_site: [...node.sites.values()].find(({ silent, active }) => !silent && active.has(record.service))
      ?.site,
    at_holder: reporter && atHolder(node, record.service, reporter),
    pending_at: pendingAt(node, record.service),
    standby_site: service && holder && takeover && standbySiteOf(node, service, { holder, takeover }, now),
    down: placement?.kind === "nowhere" || (placement?.kind === "turn-off" && state !== "running"),
    findings: findingsOf(node, record.service),
    unstopped_at: unstoppedAt(node, record.service),
    dual_active: node.dualActiveServices.has(record.service) || undefined,
    ...abilityStatus(node, record.service),
    impairment: phase && impairmentIn(phase),
    apart_from: service && isStaying ? distantCompanion(node, service, assignment.owner) : undefined,
    blocked_database: record.failures.length > 0 ? blockedDatabaseOf(node, record.service) : undefined,
    ...reachStatus(node, record),
    safety: service === undefined ? undefined : safetyNow(node, service, now),
    ...(service?.replicas === true ? replicationStatus(node, service, record, now) : {}),
  }
}

function siteStatus(node: NodeState, name: SiteId, now: Instant): NodeStatus["sites"][number] {
  if (name === node.self.site) return { name, heard_ms: undefined, state: "own" }
  const heard = node.sites.get(name)?.heard
  const heardMs = heard === undefined ? undefined : Math.round(elapsed(heard, now))
  const alive = heardMs !== undefined && heardMs <= node.config.timings.wanSilent
  const takeover = takeoversAt(node, name, now)
  const witness = node.config.witness && witnessPathAt(node, name)
  return {
    name,
    heard_ms: heardMs,
    state: alive ? "alive" : "silent",
    takeover,
    witness,
    ...siteAgreement(node, name, alive),
  }
}

export type ServiceEntry = NodeStatus["services"][number]
