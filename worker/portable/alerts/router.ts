/**
 * The alert router: takes events and the time, returns the new state and the notifications to send. Pure. The
 * caller stores what changed and queues the notifications in one transaction. Agents use the same code to
 * page while the witness is unreachable, and `rehearsal.ts` uses it to test rules against recorded events.
 */

import { earliest, type WallTime } from "../../../protocol/units.ts"
import {
  atUnsilencedSuccessor,
  fromUnsilencedEnd,
  handedOver,
  type Returns,
  withListedSites,
  withoutMember,
  withSiteOf,
  withTwinsMoved,
} from "./between-sites.ts"
import {
  afterPages,
  nextLasting,
  withAcknowledgedReturns,
  withBriefOutages,
  withEarlierPages,
} from "./brief.ts"
import { type Evidence, noEvidence } from "./evidence.ts"
import {
  checkGroup,
  type Group,
  groupKey,
  type Releases,
  type Remark,
  type RoutingContext,
  released,
} from "./groups.ts"
import {
  type Incident,
  type Incidents,
  isMomentary,
  type KindRule,
  noted,
  type PlacedEvent,
  routedAt,
  type Signal,
} from "./incident.ts"
import {
  contradicted,
  corrected,
  expireIncidents,
  type IncidentContext,
  isRelapse,
  nextExpiry,
  recovered,
  relapse,
  takeSignal,
} from "./incidents.ts"
import { missingEvents, withListings } from "./listed.ts"
import { newEvent } from "./new-event.ts"
import { symptomIn } from "./new-incident.ts"
import type { Notification } from "./notification.ts"
import { failingKind, failingReceivers, isSameStep, targetsOf } from "./rules/routes.ts"
import type { AlertRules } from "./rules/rules.ts"
import { isPast } from "./same-outage.ts"
import { joined, needsOwnKey, noLongerBehind, separated, withFreeLead } from "./succession.ts"

export interface AlertState {
  readonly incidents: Incidents
  readonly groups: ReadonlyMap<string, Group>
}

export interface Advanced {
  readonly state: AlertState
  readonly notifications: readonly Notification[]
}

export const noAlerts: AlertState = { incidents: new Map(), groups: new Map() }

/** Applies events and everything that is due at `now`. */
export function advance(
  state: AlertState,
  signals: readonly Signal[],
  circumstances: RoutingContext,
  now: WallTime,
): Advanced {
  const { rules, cluster, evidence = noEvidence } = circumstances
  const judgement = { rules: kindRules(rules), evidence }
  const withWan = (incidents: Incidents, signal: Signal): Incidents => {
    const derived = wanSignal(incidents, signal)
    if (derived === undefined) return incidents
    const event = fromUnsilencedEnd(derived.event, circumstances, now)
    return takeSignal(incidents, { ...derived, event }, judgement, now)
  }
  const correct = (before: Incidents, coming: readonly Signal[] = []): Incidents =>
    contradicted(before, evidence).reduce((incidents, [symptom, incident, standing]) => {
      // A condition that returns with an event is reopened by that event, which counts the return.
      if (standing === "lasts" && coming.some((signal) => symptomIn(signal.event) === symptom))
        return incidents
      const next = new Map(incidents).set(symptom, corrected(incident, standing, judgement, now))
      return withWan(next, { cluster, event: eventOf(incident, now) })
    }, before)
  let incidents = expireIncidents(correct(state.incidents, signals), now)
  for (const given of signals) {
    const signal = { ...given, event: atUnsilencedSuccessor(given.event, incidents, circumstances, now) }
    incidents = withSiteOf(signal.event, incidents, circumstances, now)
    incidents = withWan(takeSignal(incidents, signal, judgement, now), signal)
  }
  for (const event of missingEvents(incidents, evidence))
    incidents = withWan(takeSignal(incidents, { event, cluster }, judgement, now), { event, cluster })
  incidents = withListings(withListedSites(correct(incidents), circumstances, now), judgement)
  incidents = withBriefOutages(incidents, [...state.groups.values()], judgement.rules, now)
  incidents = withTwinsMoved(state.incidents, withAcknowledgedReturns(incidents, now), circumstances, now)
  const moved = handedOver(state, incidents, circumstances, now)
  return settleWithRelapses({ ...state, groups: moved.groups }, moved, { circumstances, judgement }, now)
}

/**
 * An incident that has returned after a recovery is first resolved at its receivers, and then sent again.
 * If it has only returned to a site, that applies to the receivers of this site, and the incident stays open.
 */
function settleWithRelapses(
  { incidents: before, groups }: AlertState,
  { incidents, returned }: { readonly incidents: Incidents; readonly returned: Returns },
  {
    circumstances,
    judgement,
  }: { readonly circumstances: RoutingContext; readonly judgement: IncidentContext },
  now: WallTime,
): Advanced {
  const ended = [...before].flatMap(([symptom, was]) => {
    const is = incidents.get(symptom) ?? was
    const hasRelapsed = isRelapse(was, is, now)
    const own = hasRelapsed
      ? [...groups.values()].filter(({ members }) => was.id in members)
      : returned.get(symptom)
    if (own === undefined) return []
    const over = hasRelapsed ? recovered(was, now) : { ...recovered(was, now), notes: is.notes }
    return [{ symptom, is, over, own, hasRelapsed }]
  })
  if (ended.length === 0) return settle({ incidents, groups }, before, circumstances, now)
  const between = new Map([...before, ...ended.map(({ symptom, over }) => [symptom, over] as const)])
  // Other groups are left alone, because the returning incidents still inhibit what they explain.
  const closed = settle({ incidents: between, groups }, before, circumstances, now, {
    only: (group) =>
      ended.some(({ over, own }) => over.id in group.members && own.some((each) => isSameStep(each, group))),
  })
  const next = new Map(incidents)
  let left = closed.state.groups
  for (const { symptom, is, over, own, hasRelapsed } of ended) {
    const closedOne = closed.state.incidents.get(symptom) ?? over
    next.set(
      symptom,
      hasRelapsed ? relapse(closedOne, is, judgement, now) : { ...is, notes: closedOne.notes },
    )
    if (hasRelapsed) continue
    // A page that other incidents keep open does not ring, so the incident leaves it for a page of its own.
    for (const group of left.values())
      if (group.toldAt !== undefined && is.id in group.members && own.some((each) => isSameStep(each, group)))
        left = withoutMember(left, { ...group, lookAt: now }, is.id)
  }
  const { state, notifications } = settle({ incidents: next, groups: left }, between, circumstances, now)
  return { state, notifications: [...closed.notifications, ...notifications] }
}

/** Applies an operator's change to one incident. */
export function withIncident(
  state: AlertState,
  change: (incident: Incident) => Incident,
  id: string,
  circumstances: RoutingContext,
  now: WallTime,
): Advanced {
  const changed = [...state.incidents].map(([symptom, incident]) => {
    return [symptom, incident.id === id ? change(incident) : incident] as const
  })
  return settle({ incidents: new Map(changed), groups: state.groups }, state.incidents, circumstances, now)
}

/**
 * Applies new rules. Incidents that were not reported yet are routed again, as are those of a group for which
 * `carried` returns `undefined`. These get new dedup keys, because the old ones are being resolved, possibly
 * at the same service.
 */
export function reroute(
  state: AlertState,
  circumstances: RoutingContext,
  now: WallTime,
  carried: (group: Group) => Group | undefined = (group) => group,
): Advanced {
  const receivers = circumstances.rules.receiver.map(({ name }) => name)
  const groups = new Map<string, Group>()
  const closing: string[] = []
  for (const group of state.groups.values()) {
    if (group.toldAt === undefined) continue
    const kept = receivers.includes(group.receiver) ? carried(group) : undefined
    if (kept === undefined) closing.push(group.lead)
    else groups.set(kept.key, kept)
  }
  return settle({ incidents: state.incidents, groups }, new Map(), circumstances, now, { closing })
}

/** Checks all groups again, after a silence was created or ended. */
export function recheckGroups(state: AlertState, circumstances: RoutingContext, now: WallTime): Advanced {
  return settle(state, new Map(), circumstances, now)
}

/** Whether the evidence gives `advance` work to do without a new event. */
export function isContradicted({ incidents }: AlertState, evidence: Evidence): boolean {
  return (
    contradicted(incidents, evidence).length > 0 ||
    missingEvents(incidents, evidence).length > 0 ||
    withListings(incidents, { evidence, rules: {} }) !== incidents
  )
}

/** An incident that changed without an event, as an event for `wanSignal`. */
function eventOf({ id, kind, severity, subject, detail, labels }: Incident, now: WallTime): PlacedEvent {
  const { site, peer } = labels
  const places = { site: site === "" ? undefined : site, peer: peer === "" ? undefined : peer }
  return { id: `evidence:${id}`, kind, subject, severity, detail, at: now, ...places }
}

/** When `advance` next has work to do without a new event. */
export function nextAdvance(state: AlertState): WallTime | undefined {
  return earliest(
    nextExpiry(state.incidents),
    nextLasting(state.incidents),
    ...[...state.groups.values()].map(({ lookAt }) => lookAt),
  )
}

function kindRules({ kind }: AlertRules): Readonly<Record<string, KindRule>> {
  return Object.fromEntries(
    Object.entries(kind).map(([name, each]) => {
      return [
        name,
        { severity: each.severity, forMs: each.for, clearMs: each.clear, plannedMs: each.planned },
      ]
    }),
  )
}

/**
 * Adds firing incidents to their groups, then checks all groups that are due or have changed. No new group
 * gets a lead in `closing`. `only` limits which groups are checked.
 */
function settle(
  state: AlertState,
  before: Incidents,
  circumstances: RoutingContext,
  now: WallTime,
  {
    closing = [],
    only,
  }: { readonly closing?: readonly string[]; readonly only?: (group: Group) => boolean } = {},
): Advanced {
  const changed = [...state.incidents].filter(([symptom, incident]) => before.get(symptom) !== incident)
  const changedIds = new Set(changed.map(([, { id }]) => id))
  // An incident that began or ended can change which others are suppressed, in any group.
  const shifted = changed.some(([symptom, { phase }]) => (before.get(symptom)?.phase ?? "resolved") !== phase)
  const byId = new Map([...state.incidents.values()].map((incident) => [incident.id, incident]))
  const releases = releasesIn(changed, before)
  const known = { incidents: byId, rules: circumstances.rules }
  const freed = new Map([...state.groups].map(([key, group]) => [key, released(group, releases, known, now)]))
  const { groups: enrolled, remarks: unrouted } = enrol(
    { ...state, groups: freed },
    changed,
    byId,
    circumstances,
    now,
  )
  const groups = new Map(enrolled)
  const notifications: Notification[] = []
  const remarks: Remark[] = [...unrouted]
  for (const [key, group] of enrolled) {
    if (only !== undefined && !only(group)) continue
    const due = group.lookAt !== undefined && group.lookAt <= now
    if (!due && !shifted && !Object.keys(group.members).some((id) => changedIds.has(id))) continue
    const isTaken = (lead: string): boolean =>
      closing.includes(lead) ||
      [...groups.values()].some(
        (other) => other.lead === lead && other.key !== key && needsOwnKey(group, other),
      )
    const beside = [...groups.values()].filter((other) => other.key !== key && isSameStep(other, group))
    const checked = checkGroup(withFreeLead(group, isTaken), { incidents: byId, beside }, circumstances, now)
    if (checked.group === undefined) groups.delete(key)
    else if (!sameGroup(checked.group, group))
      for (const each of separated(checked.group)) groups.set(each.key, each)
    if (checked.notification !== undefined) notifications.push(checked.notification)
    remarks.push(...checked.remarks)
  }
  const incidents = withRemarks(afterPages(state.incidents, notifications), remarks, now)
  // The resolution that begins a relapse does not end the wait of the next group.
  const sooner = only === undefined ? noLongerBehind([...groups.values()], incidents, known.rules, now) : []
  if (sooner.length === 0) return { state: { incidents, groups }, notifications }
  for (const group of sooner) groups.set(group.key, group)
  const held = withEarlierPages(incidents, { sooner, all: [...groups.values()] }, kindRules(known.rules), now)
  return { state: { incidents: held, groups }, notifications }
}

function releasesIn(changed: readonly (readonly [string, Incident])[], before: Incidents): Releases {
  const pairs = changed.flatMap(([symptom, is]) => {
    const was = before.get(symptom)
    return was === undefined ? [] : [{ was, is }]
  })
  return {
    ended: pairs.flatMap(({ was, is }) => (was.phase === "open" && is.phase !== "open" ? [was] : [])),
    repeated: pairs.flatMap(({ was, is }) =>
      (isPast(was) && is.phase === "open" && is.dueAt !== was.dueAt) || (isMomentary(is) && !isPast(was))
        ? [is]
        : [],
    ),
  }
}

function enrol(
  { groups, incidents }: AlertState,
  changed: readonly (readonly [string, Incident])[],
  byId: ReadonlyMap<string, Incident>,
  { rules }: RoutingContext,
  now: WallTime,
): { readonly groups: ReadonlyMap<string, Group>; readonly remarks: readonly Remark[] } {
  // A group that an older version has stored may have members that it has not sent.
  const next = new Map([...groups.values()].flatMap(separated).map((group) => [group.key, group]))
  const remarks: Remark[] = []
  const failing = failingReceivers(incidents.values())
  for (const incident of toEnrol(incidents, changed, now)) {
    const isToSend =
      incident.phase === "open" || (incident.phase === "clearing" && (incident.isMissed || incident.isBrief))
    if (!isToSend || !incidents.has(`${incident.kind} ${incident.subject}`)) continue
    const routed = targetsOf(incident, rules, failing, now)
    if (routed.kind === "no-receiver") {
      remarks.push({ incident: incident.id, receiver: "", text: `not sent: ${routed.reason}` })
      continue
    }
    for (const target of routed.targets) {
      const own = [...next.values()].find(
        (group) => isSameStep(group, target) && group.members[incident.id] !== undefined,
      )
      if (own !== undefined) {
        const { [incident.id]: _, ...others } = own.members
        // It was resolved and has recurred, but the others have kept its group open.
        const isBack = own.toldAt !== undefined && (incident.openedAt ?? 0) > own.toldAt
        if (!isBack || Object.keys(others).length === 0) continue
        next.set(own.key, { ...own, members: others, lookAt: now })
      }
      const key = groupKey(target, incident, rules)
      const joining = { key, target, incident, incidents: byId, rules, now }
      for (const group of joined(next.get(key), joining)) next.set(group.key, group)
    }
  }
  return { groups: next, remarks }
}

/**
 * The incidents that changed. If a receiver has started failing, this includes the incidents that it probably
 * missed, which may now be sent to other receivers.
 */
function toEnrol(
  incidents: Incidents,
  changed: readonly (readonly [string, Incident])[],
  now: WallTime,
): readonly Incident[] {
  const own = changed.map(([, incident]) => incident)
  if (!own.some(({ kind, phase }) => kind === failingKind && phase === "open")) return own
  const missed = [...incidents.values()].filter((each) => now - (routedAt(each) ?? 0) < missedMs)
  return [...new Set([...own, ...missed])]
}

/** A failing receiver is detected after three minutes, or later if the witness itself was down. */
const missedMs = 900_000

function withRemarks(incidents: Incidents, remarks: readonly Remark[], now: WallTime): Incidents {
  if (remarks.length === 0) return incidents
  const about = Map.groupBy(remarks, ({ incident }) => incident)
  return new Map(
    [...incidents].map(([symptom, incident]) => {
      const own = about.get(incident.id) ?? []
      const annotated = own.reduce(
        (each, { receiver, text }) => noted(each, text, now, receiver || undefined),
        incident,
      )
      return [symptom, annotated]
    }),
  )
}

function sameGroup(a: Group, b: Group): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

/** If two sites both report the other as unreachable, both are up and only their connection is down. */
function wanSignal(incidents: Incidents, { event, cluster }: Signal): Signal | undefined {
  const { site, peer } = event
  if (site === undefined || peer === undefined) return undefined
  const isFiringFrom = (from: string, to: string): Incident | undefined => {
    const found = incidents.get(`site-unreachable site ${to} from ${from}`)
    return found !== undefined && found.phase !== "resolved" && found.phase !== "clearing" ? found : undefined
  }
  const there = isFiringFrom(site, peer)
  const back = isFiringFrom(peer, site)
  const ends = [site, peer].toSorted()
  const subject = ends.join(" - ")
  const known = incidents.get(`wan-cut cluster ${subject}`)
  const isCut = known !== undefined && (known.phase === "open" || known.phase === "pending")
  const kind = there !== undefined && back !== undefined ? "wan-cut" : "wan-healed"
  if ((kind === "wan-cut") === isCut) return undefined
  const derived = newEvent(kind, event.id, {
    subject,
    at: event.at,
    detail: `reported by site ${site}: ${event.detail}`.slice(0, 512),
    cause: [there?.id, back?.id].toSorted().join("-"),
    site: ends[0],
    peer: ends[1],
  })
  return { event: derived, cluster }
}
