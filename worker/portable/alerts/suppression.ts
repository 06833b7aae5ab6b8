/**
 * Decides whether a firing incident is held back: by a silence or maintenance window, by another incident
 * that explains it, because it is planned, or by the time of the week. Pure. The reasons are texts for
 * `quorumbeat alerts explain`.
 *
 * Some incidents inhibit others without a rule, because they are the cause: those that the catalogue names in
 * `explainedBy`, and a silent site for the other incidents of that site.
 */

import { catalogue, entryOfKind, knownEntry, knownKind } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { wallTime } from "../../../protocol/units.ts"
import { type Incident, isMomentary } from "./incident.ts"
import { type Labels, type Matcher, matchesAll } from "./rules/matchers.ts"
import type { AlertRules, NamedTime, Route } from "./rules/rules.ts"
import { isoTime } from "./text.ts"

/** Set by an operator for a limited time. A maintenance window is a planned silence. */
export interface Silence {
  readonly id: string
  readonly kind: "silence" | "maintenance"
  readonly match: readonly Matcher[]
  readonly author: string
  readonly reason: string
  readonly startsAt: WallTime
  readonly endsAt: WallTime
}

export interface Suppression {
  readonly reason: string
  /** When to check again; `undefined` if only a change of another incident can end the suppression. */
  readonly until: WallTime | undefined
}

export function suppression(
  incident: Incident,
  others: Iterable<Incident>,
  { rules, silences }: { readonly rules: AlertRules; readonly silences: readonly Silence[] },
  now: WallTime,
): Suppression | undefined {
  return (
    bySilence(incident.labels, silences, now) ?? byIncident(incident, others, rules) ?? byPlan(incident, now)
  )
}

function byPlan({ plannedUntil }: Incident, now: WallTime): Suppression | undefined {
  if (plannedUntil === undefined || plannedUntil <= now) return undefined
  return { reason: `planned: sent only if it lasts until ${isoTime(plannedUntil)}`, until: plannedUntil }
}

/** Why a route sends nothing at `now`; `undefined` if it may send. */
export function mutedByTime(
  route: Route,
  times: readonly NamedTime[],
  now: WallTime,
): Suppression | undefined {
  const within = (name: string): boolean => times.some((time) => time.name === name && isWithin(time, now))
  const until = wallTime(now + recheckMs)
  const muted = route.muted?.find(within)
  if (muted !== undefined) return { reason: `muted by time ${muted}`, until }
  if (route.active === undefined || route.active.some(within)) return undefined
  return { reason: `outside the route's active times (${route.active.join(", ")})`, until }
}

/** Maximum extra delay of a notification that waited for its time range. */
const recheckMs = 300_000

export function bySilence(
  labels: Labels,
  silences: readonly Silence[],
  now: WallTime,
): Suppression | undefined {
  const silence = silences.find(
    ({ match, startsAt, endsAt }) => startsAt <= now && now < endsAt && matchesAll(match, labels),
  )
  if (silence === undefined) return undefined
  const { kind, id, author, reason, endsAt } = silence
  return { reason: `${kind} ${id} by ${author}: ${reason}`, until: endsAt }
}

function byIncident(
  target: Incident,
  others: Iterable<Incident>,
  rules: AlertRules,
): Suppression | undefined {
  for (const source of others) {
    if (!holdsBack(source, target, rules)) continue
    return { reason: `inhibited by ${source.id.slice(0, 8)}: ${source.title}`, until: undefined }
  }
  return undefined
}

/** Only a condition that is present inhibits (SPEC A10.5). A `clearing` incident has ended. */
export function holdsBack(source: Incident, target: Incident, rules: AlertRules): boolean {
  if (source.id === target.id || source.phase !== "open") return false
  if (isMomentary(source) && !(isMomentary(target) && areSimultaneous(source, target))) return false
  return explains(source, target) || inhibits(source.labels, target.labels, rules)
}

/** One-off events that are reported within this time of each other belong to the same occasion. */
const occasionMs = 60_000

function areSimultaneous(a: Incident, b: Incident): boolean {
  return Math.abs(lastHappened(a) - lastHappened(b)) <= occasionMs
}

/** Each repetition of a one-off event postpones its `dueAt`. */
function lastHappened({ kind, severity, dueAt, since }: Incident): number {
  const entry = entryOfKind(kind, severity)
  return entry.effect === "happens" && dueAt !== undefined ? dueAt - entry.lastsMs : since
}

/** Whether one incident inhibits another without a rule. */
function explains({ labels: source }: Incident, { labels: target }: Incident): boolean {
  const { explainedBy = [], despiteSilentSite = false } = knownEntry(target.kind) ?? {}
  const cause = knownKind(source.kind)
  if (cause === "site-silent" && target.site === source.site && !despiteSilentSite) return true
  if (cause === undefined || !explainedBy.includes(cause)) return false
  switch (catalogue[cause].noun) {
    case "node":
      return source.node !== "" && [target.node, target.peer].includes(source.node)
    case "site":
      return [target.site, target.peer].includes(source.site)
    case "cluster":
      return [target.site, target.peer].every((site) => site === source.site || site === source.peer)
    default:
      return target.subject === source.subject
  }
}

function inhibits(source: Labels, target: Labels, { inhibit }: AlertRules): boolean {
  return inhibit.some(
    (rule) =>
      matchesAll(rule.source, source) &&
      matchesAll(rule.target, target) &&
      rule.equal.every((label) => source[label] === target[label]),
  )
}

const dayNames: readonly string[] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"]

/** If `from` is after `to`, the range spans midnight and belongs to the day on which it starts. */
function isWithin({ days, from, to, zone }: NamedTime, now: WallTime): boolean {
  const { day, minute } = localTime(zone, now)
  const on = (index: number): boolean => days.some((name) => name === dayNames[(index + 7) % 7])
  if (from <= to) return on(day) && from <= minute && minute < to
  return (on(day) && minute >= from) || (on(day - 1) && minute < to)
}

function localTime(zone: string, now: WallTime): { readonly day: number; readonly minute: number } {
  const parts = formatOf(zone).formatToParts(now)
  const part = (type: string): string => parts.find((each) => each.type === type)?.value ?? ""
  const day = dayNames.indexOf(part("weekday").toLowerCase())
  return { day, minute: Number(part("hour")) * 60 + Number(part("minute")) }
}

// Cached by time zone for the life of the isolate, because creating a formatter takes longer than everything
// else. There are about 600 zones, but their names are case-insensitive.
const formats = new Map<string, Intl.DateTimeFormat>()
const formatsMax = 1_000

function formatOf(zone: string): Intl.DateTimeFormat {
  const known = formats.get(zone)
  if (known !== undefined) return known
  const made = new Intl.DateTimeFormat("en-US", {
    timeZone: zone,
    weekday: "short",
    hour: "2-digit",
    minute: "2-digit",
    hourCycle: "h23",
  })
  if (formats.size >= formatsMax) formats.clear()
  formats.set(zone, made)
  return made
}
