/**
 * Derives evidence about incidents from the sites' latest reports (`alerts/evidence.ts`). Pure. This covers
 * only conditions that a post describes. All others are evaluated from events, and from restarts of the nodes
 * that reported them.
 *
 * A site may take over a service or a ticket from another one. Any site's report can therefore resolve an
 * incident about them, but only if it arrived with the event or later, because an older report may come from
 * the site that was lost.
 */

import { knownEntry, knownKind } from "../../../protocol/events/catalogue.ts"
import { linkNumberIn } from "../../../protocol/released-texts.ts"
import type { NodeId, SiteId, WallTime } from "../../../protocol/units.ts"
import type { ReportedVerdict } from "../../../protocol/witness/reported-verdict.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import {
  type Condition,
  type ConditionState,
  type Evidence,
  originOf,
} from "../../portable/alerts/evidence.ts"
import { nameOfNode } from "../../portable/alerts/places.ts"
import { withProblems } from "../../portable/alerts/problems.ts"
import type { WitnessConfiguration } from "../../portable/arbiter/configuration.ts"
import { type CopyWatch, copiedNodes, noCopies } from "../../portable/arbiter/copies.ts"
import { currentLists } from "./problems.ts"
import type { Watch } from "./sites.ts"

/** The part of a site's latest report that is kept for incidents and the overview. */
export interface SiteReport {
  /** The node that sent it, and when it arrived. */
  readonly node: NodeId
  readonly at: WallTime
  /** Missing if the node runs an older version. */
  readonly hears?: readonly SiteId[] | undefined
  /** The tickets that the site holds, and the services that it runs. */
  readonly tickets: readonly string[]
  readonly services: readonly string[]
  /** All services of its configuration. Missing in records from older versions. */
  readonly configured?: readonly string[] | undefined
  /** By node: whether it reaches the witness, as far as the site knows. */
  readonly uplinks: Readonly<Record<number, "ok" | "failing">>
  /** Missing from agents before version 0.3.0. */
  readonly answered?: readonly SiteId[] | undefined
  readonly verdict?: ReportedVerdict | undefined
  /** Set by quorum devices of Corosync, which have no verdict. */
  readonly posting?: "each" | undefined
}

export function siteReport({ node, state, verdict }: Summary, now: WallTime): SiteReport {
  const held = state.tickets.filter((each) => each.held)
  const uplinks = state.nodes.flatMap(({ node: member, uplink }) =>
    uplink === "ok" || uplink === "failing" ? [[member, uplink] as const] : [],
  )
  return {
    node,
    at: now,
    hears: state.hears,
    tickets: held.map(({ ticket }) => ticket),
    services: state.services.filter((each) => each.state === "running").map((each) => each.name),
    configured: state.services.map((each) => each.name),
    uplinks: Object.fromEntries(uplinks),
    answered: state.answered,
    verdict,
    posting: state.posting,
  }
}

/** All that the witness knows about conditions. `ofEvents` is the part that needs its stored events. */
export function evidenceOf(
  { watch, copies = noCopies }: { readonly watch: Watch; readonly copies?: CopyWatch | undefined },
  configuration: WitnessConfiguration,
  ofEvents: Omit<Evidence, "standing">,
): Evidence {
  // The nodes learn of a copy from the witness, and forget it with each view, so their lists cannot end it.
  const copied = copiedNodes(copies).map((node) => nameOfNode(configuration, node))
  const standing = (condition: Condition): ConditionState => {
    const state = conditionStateOf(condition, watch, configuration)
    const isCopied = condition.kind === "node-copied" && copied.includes(condition.labels.node)
    return isCopied && state !== "removed" ? "lasts" : state
  }
  const accuserOf: Evidence["accuserOf"] = ({ id, subject, cause }) => {
    const sender = configuration.nodes.find(({ node }) => node === originOf(id)?.node)
    const lost = configuration.nodes.find(({ node }) => nameOfNode(configuration, node) === subject)
    const known = lost && watch.nodes[lost.node]
    const hasKeptRunning = known?.state === "alive" && cause === `i${known.incarnation}`
    return sender && hasKeptRunning ? nameOfNode(configuration, sender.node) : undefined
  }
  const reports = Object.values(watch.reports ?? {})
  const idleServices = reports
    .flatMap(({ configured = [] }) => configured)
    .filter((name) => !reports.some(({ services }) => services.includes(name)))
  const other = { ...ofEvents, standing, accuserOf, idleServices }
  return withProblems(other, currentLists(watch, configuration), configuration)
}

export function conditionStateOf(
  condition: Condition,
  watch: Watch,
  configuration: WitnessConfiguration,
): ConditionState {
  const { kind, subject, labels, reported, beginnings } = condition
  const reports = watch.reports ?? {}
  const later = Object.values(reports).filter(({ at }) => at >= (beginnings.at(-1) ?? 0))
  const node = configuration.nodes.find((each) => nameOfNode(configuration, each.node) === labels.node)
  if (isRemoved(condition, watch, configuration)) return "removed"
  const state = node && watch.nodes[node.node]?.state
  const name = subject.slice(subject.indexOf(" ") + 1)
  switch (knownKind(kind)) {
    case "node-down":
      return state === "alive" ? "ended" : state === "down" ? "lasts" : "unknown"
    case "fence-needed":
    case "fence-failed":
      return state === "alive" ? "ended" : "unknown"
    case "site-silent":
      return watch.sites[labels.site]?.kind === "silent" ? "lasts" : "ended"
    case "site-unreachable": {
      const hears = reports[labels.site]?.hears
      return hears === undefined ? "unknown" : hears.some((site) => site === labels.peer) ? "ended" : "lasts"
    }
    case "voice-lost": {
      const voice = watch.sites[labels.site]?.voice?.kind
      return voice === "held" ? "ended" : voice === "lost" ? "lasts" : "unknown"
    }
    case "mandate-lost": {
      const [ticket = ""] = name.split("/")
      return later.some(({ tickets }) => tickets.includes(ticket)) ? "ended" : "unknown"
    }
    case "service-down":
    case "service-failed":
    case "service-stop-failed":
    case "service-lapsed":
    case "service-blocked":
      return later.some(({ services }) => services.includes(name)) ? "ended" : "unknown"
    case "service-stalled": {
      // A primary that waits is running too, so only its successor shows that the wait is over.
      const runsOn = watch.services?.[name]?.ranOn?.node
      const isReplaced = reported !== undefined && runsOn !== undefined && runsOn !== reported.node
      return isReplaced && later.some(({ services }) => services.includes(name)) ? "ended" : "unknown"
    }
    case "link-down":
    case "link-suspect": {
      const standing = linkConditionState(condition, reports[labels.site], configuration)
      if (standing !== undefined) return standing
      break
    }
    case "witness-unreachable": {
      const report = node && reports[node.site]
      if (node === undefined || report?.node === node.node) return "ended"
      const uplink = state === "alive" ? report?.uplinks[node.node] : undefined
      if (uplink !== undefined) return uplink === "ok" ? "ended" : "lasts"
      break
    }
  }
  // After a restart, a node reports ongoing conditions of itself, its links or its witness again.
  const isAboutItself = reported?.node === node?.node || kind === "witness-quarantined"
  if (reported === undefined || !isAboutItself) return "unknown"
  return (watch.nodes[reported.node]?.incarnation ?? 0) > reported.incarnation ? "restarted" : "unknown"
}

/** An earlier report may come from a node that does not know of the link or its fault yet. */
const linkKnownAfterMs = 10_000

/** A link incident names a number, which a live change may remove or give to another link. */
function linkConditionState(
  { kind, subject, labels, beginnings }: Condition,
  report: SiteReport | undefined,
  configuration: WitnessConfiguration,
): ConditionState | undefined {
  const links = report?.verdict?.links
  if (report === undefined || links === undefined) return undefined
  if (report.at < (beginnings.at(-1) ?? 0) + linkKnownAfterMs) return undefined
  const number = linkNumberIn(subject)
  const sender = nameOfNode(configuration, report.node)
  const other = sender === labels.node ? labels.peer : sender === labels.peer ? labels.node : undefined
  const { up = [], impaired = [] } = links.peers.find(({ name }) => name === other) ?? {}
  // The fault may live on under a lower number, for which no event comes.
  if (number > links.count) return impaired.length === 0 ? "removed" : undefined
  // The other end may rate a working link better than the node that reported it.
  return up.includes(number) && (kind === "link-down" || sender === labels.node) ? "ended" : undefined
}

/** Whether the incident is about a site, node, ticket or service that has left the configuration. */
function isRemoved(
  { kind, subject, labels, beginnings }: Condition,
  { services }: Watch,
  configuration: WitnessConfiguration,
): boolean {
  const isGone = (name: string, known: readonly string[]): boolean => name !== "" && !known.includes(name)
  const nodes = configuration.nodes.map(({ node }) => nameOfNode(configuration, node))
  if (isGone(labels.node, nodes) || isGone(labels.site, configuration.sites)) return true
  const name = subject.slice(subject.indexOf(" ") + 1)
  switch (knownEntry(kind)?.noun) {
    case "link":
      return isGone(labels.peer, nodes)
    case "site":
    case "cluster":
      return isGone(labels.peer, configuration.sites)
    case "ticket":
      return isGone(name.split("/")[0] ?? "", configuration.tickets)
    case "service":
      // A later incident is about something that the service left behind, or about a clone with its name.
      return (beginnings.at(-1) ?? 0) <= (services?.[name]?.removedAt ?? -1)
    default:
      return false
  }
}
