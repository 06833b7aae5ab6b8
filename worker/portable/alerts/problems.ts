/**
 * Turns the problems that the nodes' statuses show into evidence, so that pages follow the state and not only
 * the events (SPEC A23). Pure. The witness and a node that pages directly both use it.
 *
 * An event is the fast way to open or end an incident, but it can be lost, and some problems raise none. A
 * problem that is listed and has no incident gets one, with the kind and subject that its event would have
 * had. The incident remembers which list named it, and ends when that list no longer does.
 */
import { type EventKind, knownEntry } from "../../../protocol/events/catalogue.ts"
import { type NodeId, type SiteId, type WallTime, wallTime } from "../../../protocol/units.ts"
import type { ProblemReport, ReportedProblem } from "../../../protocol/witness/reported-problems.ts"
import {
  type Condition,
  type ConditionState,
  type Evidence,
  isAboutIdleService,
  type ListedProblem,
  meansNotRunning,
} from "./evidence.ts"
import { flapWindowMs } from "./flapping.ts"
import type { PlacedEvent } from "./incident.ts"
import { conditionOf, symptomIn } from "./new-incident.ts"
import { type Places, placed } from "./places.ts"

/** The latest report about a site, or about what only one node can know. */
export interface ProblemList {
  readonly site: SiteId
  /** Missing in the list of a site. */
  readonly node?: NodeId | undefined
  readonly report: ProblemReport
  /** When the report last arrived, and when its problems last changed. */
  readonly at: WallTime
  readonly changedAt: WallTime
  /** For a site that cannot post: when another site last confirmed its problem (SPEC A23.7). */
  readonly confirmedAt?: WallTime
}

/** Adds the lists to the `other` evidence, which prevails where it has an answer. */
export function withProblems(other: Evidence, lists: readonly ProblemList[], places: Places): Evidence {
  const open = openIn(lists, other, places)
  const outages = lists.flatMap((list) =>
    list.report.outages.map((each) => symptomIn(eventOf({ ...each, text: "", since_ms: 0 }, list, places))),
  )
  const [newest] = lists.filter(({ node }) => node === undefined).toSorted((a, b) => b.at - a.at)
  const standing = (condition: Condition): ConditionState => {
    const found = other.standing(condition)
    if (found !== "unknown" && found !== "restarted") return found
    const listed = open.get(`${condition.kind} ${condition.subject}`)
    if (other.isEachEventNew && isStillDown(condition, listed)) return "lasts"
    // Unrelated problems share this incident, so a new one must not complete the wait of an earlier one.
    const isWaiting = condition.kind === "site-degraded" && condition.phase === "pending"
    if (listed !== undefined) return isWaiting && !listed.isLasting ? "ended" : "unknown"
    // During each retry, a service that is down is listed as failed instead.
    if (condition.kind === "service-down" && open.has(`service-failed ${condition.subject}`)) return "unknown"
    // At the witness, the last report of a lost site may still name the service as running.
    const mayBeDown = other.isEachEventNew || isAboutIdleService(condition, other)
    if (mayBeDown && isInTransit(condition, lists)) return "unknown"
    // After a restart, a check that has not passed yet is no proof of a repair.
    const isNamed = ({ subject }: ReportedProblem): boolean => condition.subject === `check ${subject}`
    if (lists.some(({ report }) => report.open.some(isNamed))) return "unknown"
    if (isLeftToEvents(condition, lists)) return found
    if (isGone(condition, lists)) return "ended"
    // The list decides about what it has named, also across a restart.
    return condition.listedBy === undefined ? found : "unknown"
  }
  return { ...other, standing, problems: { open, outages, impact: newest?.report.impact || undefined } }
}

/** When a ticket moves, the old site stops listing its down service before the new site begins to. */
function isStillDown({ kind, phase, endedAt }: Condition, listed: ListedProblem | undefined): boolean {
  return kind === "service-down" && phase === "clearing" && (listed?.at ?? 0) > (endedAt ?? Infinity)
}

/** While its ticket moves or while it starts, a service is no longer listed as down, but does not run yet. */
function isInTransit({ kind, phase, subject }: Condition, lists: readonly ProblemList[]): boolean {
  if (!meansNotRunning(kind) || phase !== "open") return false
  return lists.some(({ report }) => report.open.some((problem) => mayKeepDown(problem, subject)))
}

/** `service` is the subject of an incident, for example `service web`. */
export function mayKeepDown({ kind, subject, planned }: ReportedProblem, service: string): boolean {
  const isOwn = service === `service ${subject}` && (kind === undefined || meansNotRunning(kind))
  return !planned && (isOwn || kind === "mandate-lost")
}

export function sourceOf({ site, node }: Pick<ProblemList, "site" | "node">): string {
  return node === undefined ? `site ${site}` : `node ${node}`
}

/** The problems by the symptom of their incident. */
function openIn(
  lists: readonly ProblemList[],
  { standing }: Evidence,
  places: Places,
): ReadonlyMap<string, ListedProblem> {
  const open = new Map<string, ListedProblem>()
  const add = (problem: ReportedProblem, list: ProblemList): void => {
    const event = eventOf(problem, list, places)
    const { lasting: isLasting = false, fix: remedy } = problem
    const known = open.get(symptomIn(event))
    const at = list.confirmedAt ?? list.at
    const listed = known?.isLasting ? known : { event, isLasting, remedy, source: sourceOf(list), at }
    open.set(symptomIn(event), { ...listed, sites: [...(known?.sites ?? []), list.site] })
  }
  const hasIncident = (problem: ReportedProblem, list: ProblemList): boolean => {
    const effect = knownEntry(problem.kind ?? "")?.effect
    if (effect !== "opens" && effect !== "happens") return false
    const found = standing(conditionOf(eventOf(problem, list, places), list.changedAt))
    return found !== "ended" && found !== "removed"
  }
  const all = lists.flatMap((list) => list.report.open.map((problem) => ({ problem, list })))
  const named = all.filter(({ problem, list }) => hasIncident(problem, list))
  for (const { problem, list } of named) add(problem, list)
  // The others usually follow from a named problem. If there is none, they must page by themselves.
  // A node that is away for planned work counts too, because it pages if it stays away.
  const isExplained = named.some(
    ({ problem }) => problem.kind === "node-down" || (problem.lasting && !problem.planned),
  )
  // The site that has the problem pages it, or has silenced it.
  const origins = all.filter(({ problem }) => problem.lasting && !problem.planned && !problem.echo)
  for (const { problem, list } of all) {
    if (problem.planned || named.some((each) => each.problem === problem)) continue
    const isLeftToOrigin = problem.echo && origins.some((each) => each.problem.subject === problem.subject)
    const lasting = problem.lasting && !isExplained && !isLeftToOrigin
    add({ ...problem, kind: "site-degraded", subject: list.site, lasting }, list)
  }
  return open
}

function eventOf(problem: ReportedProblem, { site }: ProblemList, places: Places): PlacedEvent {
  const { kind = "", subject, text: detail, since_ms: since } = problem
  // All members see a problem begin within seconds, so they nearly always give its incident the same id.
  const cause = `h${Math.floor(since / flapWindowMs)}`
  const at = wallTime(Math.max(0, Math.round(since)))
  return placed(
    { id: `problem:${cause}`, kind, subject, severity: "warning", at, detail, cause },
    places,
    site,
  )
}

/** The status is not healthy while one of these lasts, so a healthy status ends them without their event. */
const shownByStatus: readonly string[] = [
  ...(["node-down", "node-flapping", "fence-needed", "fence-failed", "link-down"] as const),
  ...(["mandate-lost", "quorum-forced", "witness-quarantined", "witness-certificate-expiring"] as const),
  ...(["service-down", "service-failed", "service-stop-failed", "service-lapsed"] as const),
  ...(["service-blocked", "service-unable", "dual-active", "pointer-wrong", "pointer-unable"] as const),
  ...(["service-alone", "service-waits", "service-stalled", "replica-fault", "writes-missing"] as const),
  ...(["check-failing", "gate-missing", "saved-firewall-has-gate", "configuration-mismatch"] as const),
  ...(["lease-file-failed", "state-file-failed", "service-exposed", "service-incomplete"] as const),
] satisfies readonly EventKind[]

/**
 * Whether an older agent has replaced the sender of the condition's list. That is no repair, and a condition
 * that an event has opened also has an event that ends it (SPEC A23.8).
 */
function isLeftToEvents({ kind, listedBy, reported }: Condition, lists: readonly ProblemList[]): boolean {
  if (listedBy === undefined || lists.some((list) => sourceOf(list) === listedBy)) return false
  return reported !== undefined && knownEntry(kind)?.effect === "opens" && shownByStatus.includes(kind)
}

/** A problem is in the lists within this time of its event. */
const listedWithinMs = 60_000

/** Whether the lists prove the end of a condition that none of them names. */
function isGone(condition: Condition, lists: readonly ProblemList[]): boolean {
  const { kind, subject, labels, listedBy, reported, beginnings } = condition
  // Without the list, for example after a downgrade, nothing else would ever end the incident.
  if (listedBy !== undefined)
    return lists.find((list) => sourceOf(list) === listedBy)?.report.complete ?? true
  if (!shownByStatus.includes(kind)) return false
  // The incident of a service may have returned at another site than the one at which it began.
  const reporter = reported && lists.find(({ node }) => node === reported.node)
  const ofSite = lists.filter(({ site }) => site === labels.site || site === reporter?.site)
  const isLater = ofSite.some(
    ({ at, site }) => site === (reporter ?? labels).site && at >= (beginnings.at(-1) ?? 0) + listedWithinMs,
  )
  // An older agent reports its own conditions by events only.
  const hasReporter = reported === undefined || reporter !== undefined
  const mayBeRelated = (problem: ReportedProblem): boolean =>
    !meansNotRunning(kind) || mayKeepDown(problem, subject)
  const isHealthy = ofSite.every(({ report }) => report.complete && !report.open.some(mayBeRelated))
  return isLater && hasReporter && isHealthy && ofSite.some(({ node }) => node === undefined)
}
