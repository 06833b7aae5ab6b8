/**
 * Why a service is not running or not placed on a node: the codes with their data, and the sentence for each.
 *
 * Code decides by `code` and the data, never by a sentence, so a sentence can be reworded here. The
 * exceptions are marked: commands of release 0.2.0 look for those words in the status.
 */
import { asides, leads } from "../../../../protocol/public-phrases.ts"
import type { ServiceName, SiteId } from "../../../../protocol/units.ts"

/** The state of a service's placement. Nodes are given by name. */
export type Reason =
  | { readonly code: keyof typeof fixedReasons | RevokeReason }
  | {
      readonly code: "stopping" | "stop-unconfirmed" | "starting" | "awaiting-lease-expiry" | "fencing-owner"
      readonly node: string
    }
  /** `toConfirm`: the service, if it has a resource without a monitor. */
  | {
      readonly code: "stop-failed"
      readonly node: string
      readonly detail: string
      readonly toConfirm?: ServiceName
    }
  | { readonly code: "fencing" | "needs-confirmation"; readonly nodes: readonly string[] }
  /** `forcedOn` may have acknowledged writes under a force, which `nodes` lack (SPEC FQ8.2, FQ10.2). */
  | { readonly code: "data-elsewhere"; readonly nodes: readonly string[]; readonly forcedOn?: string }
  | { readonly code: "starts-after" | "stops-after"; readonly service: ServiceName }
  | { readonly code: "active-elsewhere" | "awaiting-replica"; readonly site: SiteId }
  | { readonly code: "awaiting-sites" | "newer-data-possible"; readonly sites: readonly SiteId[] }
  | {
      readonly code: "no-eligible-node" | "conflicting-data" | "no-successor"
      readonly excluded: readonly ExcludedNode[]
    }

/** Why an owner has to stop the service. The status shows these codes as they are. */
export type RevokeReason =
  | "ticket-moves"
  | "mandate-changed"
  | "active-at-another-site"
  | "owner-lacks-writes"
  | "owner-departs"
  | "stop-ordered"
  | "configuration-changes"
  | "owner-standby"
  | "owner-lacks-companion"
  | "owner-fails-check"
  | "owner-unreachable"
  | "owner-lacks-resource"
  | "owner-is-turned-off"
  | "owner-cannot-start"
  | "move-ordered"
  | "failback"

/** Why a node is not eligible to run a service. */
export type Exclusion =
  | { readonly code: keyof typeof fixedExclusions }
  | { readonly code: "backing-off"; readonly failures: number; readonly seconds: number }
  | {
      readonly code: "anti-affinity" | "colocation" | "at-threshold" | "lacks-resource"
      readonly service: ServiceName
    }
  | { readonly code: "unable"; readonly detail: string }
  | CheckExclusion
  | DataFlaw
  | { readonly code: "awaiting-sites"; readonly sites: readonly SiteId[] }
  | { readonly code: "awaiting-nodes" | "conflicting-data"; readonly nodes: readonly string[] }

/** Why a node's data is refused (SPEC RS37). `source` is who remembers the mark. */
export type DataFlaw =
  | { readonly code: "no-data" | "other-database" | "data-lost" }
  | {
      readonly code: "rolled-back"
      /** The mark comes from a force, under which this node may have acknowledged writes (SPEC FQ10.2). */
      readonly forcedOn?: string
      /** The data reaches that mark, but may lack what the other side wrote. */
      readonly hasForcedWrites?: boolean
      readonly position: string
      readonly mark: string
      readonly source: string
    }

export interface CheckExclusion {
  readonly code: "check-fails" | "check-pending"
  readonly check: string
}

export type ExcludedNode = Exclusion & { readonly node: string }

const fixedReasons = {
  unknown: "its state is unknown",
  "configuration-mismatch": "the nodes have different configurations",
  "configuration-outdated": "the node has lost its state, and its configuration is older than the witness's",
  "unknown-to-witness":
    "the witness knows this cluster with other nodes, so this node was probably removed, or restored from a backup",
  "configuration-changing": "its configuration is about to change",
  "configuration-spreading": "its configuration has changed, and not all sites have the new version",
  maintenance: "it is in maintenance",
  manual: `an operator has to start it (${asides.manual})`,
  "stopped-by-operator": "stopped by an operator",
  "no-quorum": "this membership has no quorum",
  "no-ticket": "this site does not hold the ticket",
  "ticket-moving": "the ticket is moving to another site",
  "preparing-switchover": "its primary is preparing for a switchover",
  "awaiting-checks": "waiting for the health checks of its nodes",
  "awaiting-positions": "waiting for its replicas to report their positions",
}

const sentences: Readonly<Partial<Record<Reason["code"], string>>> = fixedReasons

/** Values of `reason` in `status --json` that released agents send as fixed words, and scripts compare. */
export const releasedWords: typeof sentences = {
  unknown: "unknown",
  "configuration-mismatch": "configuration-mismatch",
  maintenance: "in maintenance",
  manual: "manual",
  "stopped-by-operator": "stopped by an operator",
  "no-ticket": "no mandate",
}

export function reasonText(reason: Reason): string {
  switch (reason.code) {
    case "stopping":
      return `stopping on ${reason.node}`
    case "stop-unconfirmed":
      return `not confirmed stopped on ${reason.node}`
    case "starting":
      return `about to start on ${reason.node}`
    case "awaiting-lease-expiry":
      return `waiting for the old owner's lease to expire, then starts on ${reason.node}`
    case "fencing-owner":
      return `${reason.node} cannot stop it and is being fenced`
    case "stop-failed":
      if (reason.toConfirm !== undefined)
        return `${reason.node} cannot stop it (${reason.detail}): make sure that it has stopped, then run on ${reason.node}: quorumbeat service cleanup ${reason.toConfirm}`
      return `${reason.node} cannot stop it (${reason.detail}): stop it there manually, or power ${reason.node} off`
    case "fencing":
      return `waiting for fence devices to power off ${reason.nodes.join(", ")}`
    // Release 0.2.0 looks for the command and the names.
    case "needs-confirmation":
      return `no proof that ${reason.nodes.join(", ")} stopped: quorumbeat fence confirm`
    case "data-elsewhere":
      if (reason.forcedOn !== undefined)
        return `${reason.forcedOn} may have taken writes under a forced quorum, but may lack acknowledged writes of ${reason.nodes.join(" and ")}; ${acceptLoss}`
      return `all acknowledged writes are on ${reason.nodes.join(" and ")} only; ${acceptLoss}`
    case "starts-after":
      return `starts after ${reason.service}`
    case "stops-after":
      return `stops after ${reason.service}`
    case "active-elsewhere":
      return `active at site ${reason.site}`
    case "awaiting-replica":
      return `moves to site ${reason.site} once a replica there is in sync`
    case "awaiting-sites":
      return exclusionText({ code: "awaiting-sites", sites: reason.sites })
    case "newer-data-possible":
      return `${reason.sites.join(" or ")} may have newer data; ${acceptLoss}`
    case "no-eligible-node":
    case "conflicting-data":
      return `${leads.noNode}${reason.excluded.length === 0 ? "" : ": "}${excludedText(reason.excluded)}`
    case "no-successor":
      return excludedText(reason.excluded) || "no other node may run it"
    default:
      return sentences[reason.code] ?? reason.code
  }
}

/** The reason as it follows "because". */
export function reasonClause(reason: Reason): string {
  return reason.code === "starts-after" ? `it ${reasonText(reason)}` : reasonText(reason)
}

const acceptLoss = "to continue without them: service accept-loss"

/** For example `a2 is in standby, a3 is offline`. */
export function excludedText(excluded: readonly ExcludedNode[]): string {
  return excluded.map((each) => `${each.node} ${exclusionText(each)}`).join(", ")
}

const fixedExclusions = {
  "not-allowed": "is not allowed to run it",
  offline: "is offline",
  leaving: "is shutting down",
  "being-removed": "is being removed",
  "being-fenced": "is about to be fenced",
  // Release 0.2.0 looks for this sentence.
  standby: "is in standby",
  "stop-unconfirmed": "has not confirmed that it is stopped",
  "owner-stuck": "cannot take over while a resource fails to stop on the owner",
  "not-in-sync": "may lack acknowledged writes",
  "not-replicating": "is not replicating from the primary",
  "position-unknown": "has not reported its replication position",
  "data-lost": "has lost some of its data",
  "no-data": "has no data",
  "other-database": "has a different database",
  // Only in previews. Placement does not exclude such a node.
  unreachable: "would run it out of its clients' reach",
  behind: "has older data",
}

/** The predicate of a sentence about the node. */
function exclusionText(exclusion: Exclusion): string {
  switch (exclusion.code) {
    case "backing-off": {
      const times = exclusion.failures === 1 ? "once" : `${exclusion.failures} times`
      return `failed ${times} and is tried again in ${exclusion.seconds} s`
    }
    case "lacks-resource":
      return `cannot run a preferred resource (once repaired, run quorumbeat service cleanup ${exclusion.service})`
    case "at-threshold":
      return `has reached the migration threshold (quorumbeat service cleanup ${exclusion.service})`
    case "rolled-back":
      if (exclusion.hasForcedWrites === true)
        return "has the data of a forced quorum that was interrupted, and may lack what others wrote"
      if (exclusion.forcedOn !== undefined)
        return `may lack writes that were made while quorum was forced on ${exclusion.forcedOn}`
      return `has lost some of its data (it ends at ${exclusion.position}; ${exclusion.source} remembers ${exclusion.mark})`
    case "anti-affinity":
      return `has ${exclusion.service} (${asides.apart})`
    case "colocation":
      return `does not run ${exclusion.service}`
    case "check-fails":
      return `fails check ${exclusion.check}`
    case "check-pending":
      return `has not passed check ${exclusion.check} yet`
    case "unable":
      return `is unable: ${exclusion.detail}`
    case "awaiting-sites":
      return `is waiting to learn whether ${exclusion.sites.join(" and ")} has newer data`
    // Release 0.2.0 looks for the first clause.
    case "conflicting-data":
      return `is not the only node with data, and none was a primary (data is on ${exclusion.nodes.join(" and ")})`
    case "awaiting-nodes":
      return `is waiting for the replication position of ${exclusion.nodes.join(" and ")}`
    default:
      return fixedExclusions[exclusion.code]
  }
}
