/**
 * What the witness knows about the sites and nodes of a cluster, for alerts and the overview: when each was
 * last heard, which nodes are down, and the events that follow from a change. Pure. No lease depends on
 * anything here (SPEC W3).
 *
 * A site that is silent for `dead_man_ms` raises `site-silent` once, and `site-back` when it is heard again.
 * An object that restarts does not know what it missed, so a site read from storage gets one more period
 * before it is treated as silent. This extension is stored (`assumed`), because an object that wakes only for
 * its alarm would otherwise grant it again each time.
 *
 *   heard, recalled, assumed, silent  -- post --------------------> heard      (from silent: site-back)
 *   heard                             -- object restarts ---------> recalled
 *   heard, assumed                    -- dead_man_ms without post -> silent     (site-silent)
 *   recalled                          -- dead_man_ms without post -> assumed
 */

import { knownKind } from "../../../protocol/events/catalogue.ts"
import {
  type Incarnation,
  type NodeId,
  ringKey,
  type SiteId,
  sameRing,
  type WallTime,
} from "../../../protocol/units.ts"
import type { LeaseHolder } from "../../../protocol/witness/lease.ts"
import type { PeerState, Summary } from "../../../protocol/witness/summaries.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"
import { nameOfNode } from "../../portable/alerts/places.ts"
import type { ProblemList } from "../../portable/alerts/problems.ts"
import { siteOf, type WitnessConfiguration } from "../../portable/arbiter/configuration.ts"
import { type SiteReport, siteReport } from "./evidence.ts"
import { type MemberWatches, noteMembers } from "./members.ts"
import { configuredLists, noteProblems, steadyList } from "./problems.ts"
import { noteRemovals, noteServices, type ServiceWatches } from "./services.ts"

export interface SiteWatch {
  readonly kind: "heard" | "recalled" | "assumed" | "silent"
  /** When the site was last heard. For `assumed`: when the additional period began. */
  readonly at: WallTime
  /** Set while `at` is only assumed: the last time at which the site is known to have been heard. */
  readonly knownAt?: WallTime | undefined
  /** Ring sequence of the membership that reports for the site. In a split site, only one half does. */
  readonly speaker: number
  readonly speakerAt: WallTime
  /** The ring itself, because two halves may have the same sequence. Missing in older records. */
  readonly speakerRing?: string | undefined
  /** Whether that membership had quorum at `speakerAt`. Missing in older records. */
  readonly speakerHasQuorum?: boolean | undefined
  /**
   * Whether the site has quorum. `heldAt` is when a membership last reported it, and `missedAt` is when it
   * went missing. `lost` means that an event was raised.
   */
  readonly voice?:
    | {
        readonly kind: "held" | "lost"
        readonly heldAt: WallTime
        readonly missedAt?: WallTime | undefined
        /** The ring that last reported `held` together with a verdict of no rights. */
        readonly refusedRing?: string | undefined
      }
    | undefined
}

export interface NodeWatch {
  /** The state that the node's site reported last. */
  readonly state: PeerState | undefined
  /** When the node's own last document arrived. */
  readonly heardAt: WallTime | undefined
  /** The node's last known incarnation; `undefined` if its site does not report it. */
  readonly incarnation?: Incarnation | undefined
}

export interface Watch {
  readonly sites: Readonly<Record<string, SiteWatch>>
  readonly nodes: Readonly<Record<string, NodeWatch>>
  /** Missing in records from older versions. */
  readonly services?: ServiceWatches | undefined
  /** By site. Missing in records from older versions. */
  readonly reports?: Readonly<Record<string, SiteReport>> | undefined
  /** By node. Only for Corosync clusters. */
  readonly members?: MemberWatches | undefined
  /** Missing in records from older versions. */
  readonly problems?: readonly ProblemList[] | undefined
}

export interface Watched {
  readonly watch: Watch
  readonly events: readonly PlacedEvent[]
}

export const emptyWatch: Watch = { sites: {}, nodes: {} }

/** The watch of an object that restarted. Sites may have posted while the object was down. */
export function recalled(watch: Watch): Watch {
  const sites = Object.entries(watch.sites).map(([site, each]) => {
    return [site, each.kind === "heard" ? { ...each, kind: "recalled" as const } : each] as const
  })
  return { ...watch, sites: Object.fromEntries(sites) }
}

/** Applies a verified summary, which must be its node's latest. `votedFor` has the site's quorum lease. */
export function noteSummary(
  watch: Watch,
  configuration: WitnessConfiguration,
  summary: Summary,
  now: WallTime,
  votedFor?: LeaseHolder,
): Watched {
  const known = watch.sites[summary.site]
  const { sites: others, events } = noteHeard(watch, summary, now)
  if (known?.kind === "silent") events.push(siteBack(summary.site, known.at, now))
  const isReporting = isReporter(watch, configuration, summary, now, votedFor)
  const { voice, events: quorumEvents } = noteQuorum(known?.voice, configuration, summary, now)
  const { members, events: memberEvents } = noteMembers(watch, configuration, summary, now)
  events.push(...quorumEvents, ...memberEvents)
  const site: SiteWatch = {
    kind: "heard",
    at: now,
    speaker: isReporting ? (summary.view?.ring.sequence ?? 0) : (known?.speaker ?? 0),
    speakerAt: isReporting || known === undefined ? now : known.speakerAt,
    speakerRing: isReporting && summary.view !== undefined ? ringKey(summary.view.ring) : known?.speakerRing,
    speakerHasQuorum: isReporting ? reportsQuorum(summary) : known?.speakerHasQuorum,
    voice,
  }
  let nodes: Watch["nodes"] = {
    ...watch.nodes,
    [summary.node]: { ...watch.nodes[summary.node], state: watch.nodes[summary.node]?.state, heardAt: now },
  }
  if (isReporting)
    for (const { node, state, incarnation } of summary.state.nodes) {
      if (siteOf(configuration, node) !== summary.site) continue
      const before = nodes[node]
      const change = { node, before, after: state, name: nameOfNode(configuration, node) }
      events.push(...nodeEvents(change, summary, now))
      const alive = state === "alive" ? incarnation : undefined
      nodes = {
        ...nodes,
        [node]: { state, heardAt: before?.heardAt, incarnation: alive ?? before?.incarnation },
      }
    }
  const noted = noteServices(
    watch.services ?? {},
    isReporting ? summary : { ...summary, state: { ...summary.state, services: [] } },
    (node) => nameOfNode(configuration, node),
    now,
  )
  events.push(...noted.events)
  const reports = isReporting ? { ...watch.reports, [summary.site]: siteReport(summary, now) } : watch.reports
  const configured = configuration.sites
    .flatMap((each) => reports?.[each] ?? [])
    .map((each) => each.configured)
  const services = noteRemovals(noted.services, configured, now)
  const problems = noteProblems(configuredLists(watch, configuration), summary, { isReporting, now })
  return {
    watch: { sites: { ...others, [summary.site]: site }, nodes, services, reports, members, problems },
    events,
  }
}

/** Marks the sites that the posting site hears as heard too, so that only one of them has to post. */
function noteHeard(
  { sites }: Watch,
  { site, state }: Summary,
  now: WallTime,
): { readonly sites: Watch["sites"]; readonly events: PlacedEvent[] } {
  const events: PlacedEvent[] = []
  const heard = (state.hears ?? []).flatMap((other) => {
    const known = sites[other]
    if (known === undefined || other === site) return []
    if (known.kind === "silent") events.push(siteBack(other, known.at, now))
    return [[other, { ...known, kind: "heard" as const, at: now, knownAt: undefined }] as const]
  })
  return { sites: { ...sites, ...Object.fromEntries(heard) }, events }
}

/** Marks the sites that have been silent for too long at `now`. */
export function checkSilence(watch: Watch, configuration: WitnessConfiguration, now: WallTime): Watched {
  const events: PlacedEvent[] = []
  const sites = { ...watch.sites }
  for (const site of configuration.sites) {
    const known = sites[site]
    if (known === undefined || known.kind === "silent" || now - known.at < configuration.dead_man_ms) continue
    if (known.kind === "recalled") {
      sites[site] = { ...known, kind: "assumed", at: now, knownAt: known.at }
      continue
    }
    sites[site] = { ...known, kind: "silent" }
    events.push(siteSilent(site, configuration, known.at, now))
  }
  return { watch: { ...watch, sites }, events }
}

/**
 * The operator-visible part of the watch, without timestamps. A post that changes none of it is a keepalive
 * and is not stored. Where nodes take turns posting, the reporting node changes with each post, so the object
 * does store when it last heard from each node.
 */
export function fingerprintOf({ sites, nodes, services, reports, members, problems = [] }: Watch): string {
  return JSON.stringify([
    Object.entries(sites).map(([site, { kind, speaker, voice }]) => {
      return [site, kind === "recalled" ? "heard" : kind, speaker, voice?.kind]
    }),
    Object.entries(nodes).flatMap(([node, { state, incarnation }]) =>
      state === undefined && incarnation === undefined ? [] : [[node, state, incarnation]],
    ),
    services,
    members,
    problems.map(steadyList),
    Object.values(reports ?? {}).map(({ at: _, verdict, ...report }) => [report, steadyPart(verdict)]),
  ])
}

/** For sentences without an id. A measurement may differ in each post, which is not worth a write. */
export function withoutFigures(text: string): string {
  return text.replace(/ [\d.]+/g, "")
}

function steadyPart(verdict: SiteReport["verdict"]): unknown {
  if (verdict === undefined) return undefined
  const { problems, overview } = verdict
  const { rehearsal, ...words } = overview?.verdict ?? {}
  // The overview words the same problems, so their ids stand for its sentences.
  const { condition, answers } = overview?.verdict ?? {}
  const hasIds = problems[0]?.id !== undefined
  return {
    ...verdict,
    problems: problems.map(({ id, text }) => id ?? withoutFigures(text)),
    overview: overview && {
      ...overview,
      verdict: [hasIds ? [condition, answers] : withoutFigures(JSON.stringify(words)), typeof rehearsal],
      services: overview.services.map((each) => ({ ...each, remarks: each.remarks?.map(withoutFigures) })),
    },
  }
}

/** A half that needs the witness's vote reports `held` even if it is refused. Only its verdict tells. */
function reportsQuorum({ state, verdict }: Summary): boolean {
  return state.voice === "held" && verdict?.state !== "no-rights"
}

/**
 * Whether this membership reports for its site. Of two halves without a common member, the one with quorum
 * wins. Otherwise the highest ring sequence wins, and quorum breaks a tie. The winner has to keep posting.
 */
function isReporter(
  { sites, nodes }: Watch,
  configuration: WitnessConfiguration,
  summary: Summary,
  now: WallTime,
  votedFor: LeaseHolder | undefined,
): boolean {
  const { site, view } = summary
  if (view === undefined) return false
  const known = sites[site]
  if (known === undefined) return true
  const hasQuorum = reportsQuorum(summary)
  const isOtherHalf = view.members.every((member) => nodes[member]?.state !== "alive")
  const isSpeakerRecent = now - known.speakerAt < configuration.dead_man_ms / 2
  // The first post of a half has no verdict, so it claims quorum even if the other half has the vote.
  const isOutvoted =
    votedFor?.kind === "view" && votedFor.members.every((member) => nodes[member]?.state === "alive")
  if (isOtherHalf && isOutvoted && isSpeakerRecent) return false
  // The two halves count their rings separately, so the one that has just won the vote may be behind.
  if (isOtherHalf && hasQuorum && votedFor?.kind === "view" && sameRing(votedFor.ring, view.ring)) return true
  // A restored machine may have quorum in its old configuration.
  const isOutdated = summary.configuration.version < configuration.version
  if (isOtherHalf && isOutdated && known.speakerHasQuorum === true && isSpeakerRecent) return false
  if (isOtherHalf && known.speakerHasQuorum === !hasQuorum) {
    if (hasQuorum) return true
    if (isSpeakerRecent) return false
  }
  if (view.ring.sequence > known.speaker) return true
  if (view.ring.sequence === known.speaker) {
    const isSpeaking = known.speakerRing === undefined || known.speakerRing === ringKey(view.ring)
    if (isSpeaking || hasQuorum) return true
  }
  return now - known.speakerAt > configuration.dead_man_ms
}

interface NodeChange {
  readonly node: NodeId
  readonly name: string
  readonly before: NodeWatch | undefined
  readonly after: PeerState
}

function nodeEvents(
  { node, name, before, after }: NodeChange,
  summary: Summary,
  now: WallTime,
): readonly PlacedEvent[] {
  const wentDown = after === "down" && before?.state !== "down" && before?.state !== undefined
  const cameUp = after === "alive" && before?.state === "down"
  if (!wentDown && !cameUp) return []
  const kind = wentDown ? "node-down" : "node-up"
  const sequence = summary.view?.ring.sequence ?? 0
  return [
    // Includes the time, because two rings can have the same sequence, for example after Corosync restarts.
    newEvent(kind, `${node}:${sequence}-${now}`, {
      subject: name,
      at: now,
      detail: `the rest of site ${summary.site} ${wentDown ? "no longer hears it" : "hears it again"}`,
      // The same cause as in the events of the node's neighbours, so that all of them are one incident.
      cause: before?.incarnation === undefined ? undefined : `i${before.incarnation}`,
      site: summary.site,
      node: name,
    }),
  ]
}

const quorumGraceMs = 10_000

/** Loss of quorum is not reported if another membership of the site reports quorum within this time. */
function quorumGraceOf(configuration: WitnessConfiguration, { problems }: Summary): number {
  const { voice_ttl_ms: ttl, dead_man_ms: deadMan, sites } = configuration
  // An outdated node knows nothing of the site's real members, which may send only keepalives. Beside other
  // sites, they may send only every tenth (SPEC LC32.6, W16.4).
  if (problems?.open.some(({ kind = "" }) => knownKind(kind) === "node-outdated"))
    return sites.length > 1 ? 4 * deadMan : deadMan
  // The half that has the quorum lease renews it more often than this.
  return Math.max(quorumGraceMs, ttl / 2)
}

function noteQuorum(
  known: SiteWatch["voice"],
  configuration: WitnessConfiguration,
  summary: Summary,
  now: WallTime,
): { readonly voice: SiteWatch["voice"]; readonly events: readonly PlacedEvent[] } {
  const { site, view, state, verdict } = summary
  const ring = view && ringKey(view.ring)
  // Without corosync-qdevice a node knows nothing about quorum. Nor does a refused half without a verdict.
  const isBlind = state.posting === "each" && view === undefined
  const isRefused = known?.refusedRing !== undefined && (ring ?? known.refusedRing) === known.refusedRing
  if (isBlind || (isRefused && verdict === undefined)) return { voice: known, events: [] }
  const sequence = view?.ring.sequence ?? 0
  const event = (kind: "voice-lost" | "voice-gained"): PlacedEvent =>
    newEvent(kind, `${site}:${sequence}-${now}`, {
      subject: site,
      at: now,
      detail: kind === "voice-lost" ? "too few of its nodes are connected to each other" : "",
      site,
    })
  if (reportsQuorum(summary)) {
    const events = known?.kind === "lost" ? [event("voice-gained")] : []
    return { voice: { kind: "held", heldAt: now }, events }
  }
  const refusedRing = state.voice === "held" ? ring : known?.refusedRing
  if (known?.kind !== "held") return { voice: known && { ...known, refusedRing }, events: [] }
  const grace = quorumGraceOf(configuration, summary)
  // A healthy site posts rarely, so its last report with quorum may be older than the grace period.
  const { missedAt = now - known.heldAt < grace ? known.heldAt : now } = known
  if (now - missedAt < grace) return { voice: { ...known, missedAt, refusedRing }, events: [] }
  return {
    voice: { kind: "lost", heldAt: known.heldAt, refusedRing },
    events: [{ ...event("voice-lost"), beganAt: missedAt }],
  }
}

function siteSilent(
  site: SiteId,
  configuration: WitnessConfiguration,
  heardAt: WallTime,
  now: WallTime,
): PlacedEvent {
  const names = configuration.nodes.flatMap((each) => (each.site === site ? (each.name ?? []) : []))
  const silent = names.length === 0 || names.length > 3 ? "the site" : names.join(" or ")
  return newEvent("site-silent", `${site}:${heardAt}`, {
    subject: site,
    at: now,
    beganAt: heardAt,
    detail:
      `nothing was heard from ${silent} for ${Math.round((now - heardAt) / 1_000)} s. ` +
      "To the witness, a power failure and a lost uplink look the same.",
    site,
    ...(names.length === 1 && { onlyNode: names[0] }),
  })
}

function siteBack(site: SiteId, heardAt: WallTime, now: WallTime): PlacedEvent {
  return newEvent("site-back", `${site}:${heardAt}`, {
    subject: site,
    at: now,
    detail: `reporting again after ${Math.round((now - heardAt) / 1_000)} s`,
    site,
  })
}
