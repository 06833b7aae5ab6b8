/**
 * Groups incidents and decides when to send a notification. Pure. Works as in Alertmanager: incidents of one
 * route with the same `group_by` labels form one group per receiver and are reported together. The first
 * notification is sent after `group_wait`, changes after `group_interval`, and repeats after
 * `repeat_interval` while an incident is not acknowledged. An acknowledgement and the resolution of all
 * incidents are sent immediately.
 *
 * Unlike in Alertmanager, an incident never joins a group that was already notified. A pager would add it to
 * an alert that a person may have acknowledged there, and a chat would silently edit an old message. It
 * starts the next group instead, which has a dedup key of its own (`succession.ts`).
 *
 * Each escalation step is a separate group that waits for the step's delay. If the incident is acknowledged
 * before then, the step sends nothing. A group exists until all its incidents have ended. If any of them was
 * sent, the resolution is sent too.
 */

import { earliest, type WallTime, wallTime } from "../../../protocol/units.ts"
import { courseOf } from "./course.ts"
import { type Evidence, isAboutIdleService } from "./evidence.ts"
import { type Incident, isFiring, isMomentary, routedAt, symptomOf } from "./incident.ts"
import type { Notification, NotificationAction, NotifiedIncident } from "./notification.ts"
import { groupLabels, type Target, timingsOf } from "./rules/routes.ts"
import type { AlertRules } from "./rules/rules.ts"
import { bySameOutage, isPast, labelsToGroupBy } from "./same-outage.ts"
import { holdsBack, mutedByTime, type Silence, type Suppression, suppression } from "./suppression.ts"

/**
 * The last state of an incident that was sent to the receiver. `explained`: the incident is a one-off event
 * that another incident inhibited at the time, so it is not reported later either.
 */
type Reported = "nothing" | "firing" | "acknowledged" | "explained"

export interface Group extends Target {
  readonly key: string
  /** Id of the first incident, unless another group has it. Part of the dedup key while the group exists. */
  readonly lead: string
  /** By incident id. */
  readonly members: Readonly<Record<string, Reported>>
  /** When to check the group next; `undefined` to check only when an incident changes. */
  readonly lookAt: WallTime | undefined
  /** When the last notification was queued; `undefined` if there was none. */
  readonly toldAt: WallTime | undefined
  readonly repeat: number
}

export interface RoutingContext {
  readonly cluster: string
  readonly rules: AlertRules
  readonly silences: readonly Silence[]
  /** The cluster's page of incidents, for links; `undefined` if the deployment has no public address. */
  readonly publicUrl: string | undefined
  /** Missing where only events are known, for example in a dry run. */
  readonly evidence?: Evidence
}

/** A note for an incident: why a receiver was or was not notified. */
export interface Remark {
  readonly incident: string
  readonly receiver: string
  readonly text: string
}

export interface CheckedGroup {
  /** `undefined` if the group has ended. */
  readonly group: Group | undefined
  readonly notification: Notification | undefined
  readonly remarks: readonly Remark[]
}

const listedMax = 50

export function newGroup(key: string, target: Target, lead: Incident): Group {
  const { receiver, route, escalation, from } = target
  const members: Group["members"] = { [lead.id]: "nothing" }
  return {
    key,
    receiver,
    route,
    escalation,
    lead: lead.id,
    members,
    from,
    lookAt: from,
    toldAt: undefined,
    repeat: 0,
  }
}

export function groupKey(target: Target, incident: Incident, rules: AlertRules): string {
  const values = groupLabels(target.route, rules).map((label) => labelsToGroupBy(incident)[label])
  return JSON.stringify([target.route, target.escalation, target.receiver, ...values])
}

/** Limits the wait after an inhibition, so that a flapping cause cannot postpone a page again and again. */
const releaseWaitMaxMs = 30_000

/** Changes of incidents that end an inhibition (SPEC A10.5). */
export interface Releases {
  /** Incidents that are no longer open, as they were before. */
  readonly ended: readonly Incident[]
  /** One-off events that have happened again. The cause of the last time does not explain that. */
  readonly repeated: readonly Incident[]
}

/** A group that was held back waits `group_wait` again, because symptoms end shortly after their cause. */
export function released(
  group: Group,
  { ended, repeated }: Releases,
  { incidents, rules }: { readonly incidents: ReadonlyMap<string, Incident>; readonly rules: AlertRules },
  now: WallTime,
): Group {
  const again = repeated.filter(({ id }) => group.members[id] === "explained")
  const unsent =
    ended.length === 0 ? [] : Object.keys(group.members).filter((id) => group.members[id] === "nothing")
  const held = unsent
    .flatMap((id) => incidents.get(id) ?? [])
    .filter(
      (member) => !repeated.includes(member) && ended.some((source) => holdsBack(source, member, rules)),
    )
  if (again.length === 0 && held.length === 0) return group
  const members = { ...group.members }
  for (const { id } of again) members[id] = "nothing"
  // These happened while their cause was present, even if it ended within `group_wait`.
  for (const { id } of held.filter(isMomentary)) members[id] = "explained"
  const wait = Math.min(timingsOf(group.route, rules).group_wait, releaseWaitMaxMs)
  // A running wait is not postponed by a repeated event, nor at the cost of an unrelated critical page.
  const isOverdue = unsent
    .flatMap((id) => incidents.get(id) ?? [])
    .filter(({ phase, severity }) => phase === "open" && severity === "critical")
    .filter((member) => now - (routedAt(member) ?? now) > 2 * releaseWaitMaxMs)
    .some(
      (member) =>
        ![...incidents.values()].some((cause) => holdsBack({ ...cause, phase: "open" }, member, rules)),
    )
  const isWaiting = (held.every(isMomentary) || isOverdue) && group.from > now
  return { ...group, members, from: isWaiting ? group.from : wallTime(Math.max(group.from, now + wait)) }
}

/**
 * Checks one group at `now`: what has to be sent, why the rest is not sent, and when to check again. The
 * group must have been through `separated`.
 */
export function checkGroup(
  group: Group,
  { incidents, beside }: Pick<View, "incidents" | "beside">,
  circumstances: RoutingContext,
  now: WallTime,
): CheckedGroup {
  const members = Object.keys(group.members).flatMap((id) => incidents.get(id) ?? [])
  const view: View = {
    group,
    members,
    firing: members.filter(isFiring),
    incidents,
    beside,
    circumstances,
    now,
  }
  return group.toldAt === undefined ? firstNotification(view) : laterNotification(view, group.toldAt)
}

interface View {
  readonly group: Group
  readonly members: readonly Incident[]
  readonly firing: readonly Incident[]
  readonly incidents: ReadonlyMap<string, Incident>
  /** The other groups of the same receiver and escalation step. */
  readonly beside: readonly Group[]
  readonly circumstances: RoutingContext
  readonly now: WallTime
}

function firstNotification(view: View): CheckedGroup {
  const { group, members, firing, now } = view
  if (firing.length === 0) {
    const remarks = members.flatMap((member) => remarksOf(view, [member], whyNeverSent(member, view)))
    return { group: undefined, notification: undefined, remarks }
  }
  if (group.from > now) return unchanged({ ...group, lookAt: group.from })
  const { group: checked, candidates, held, remarks } = withoutSuppressed(view, firing)
  const unacknowledged = candidates.filter(({ acknowledged }) => acknowledged === undefined)
  const muted = mutedNow(view)
  if (muted !== undefined) {
    return {
      group: { ...checked, lookAt: muted.until },
      notification: undefined,
      remarks: [...remarks, ...remarksOf(view, candidates, muted.reason)],
    }
  }
  if (unacknowledged.length === 0) {
    const acknowledged = remarksOf(view, candidates, "not sent: it was already acknowledged")
    const still = { ...checked, lookAt: earliest(...held.map(({ until }) => until)) }
    return { group: still, notification: undefined, remarks: [...remarks, ...acknowledged] }
  }
  return notify({ ...view, group: checked }, "trigger", { about: candidates, repeat: 0, remarks })
}

function whyNeverSent(incident: Incident, { group, circumstances, now }: View): string {
  if (group.escalation > 0) return "not sent: it ended before this escalation step"
  // A one-off event has no end of its own, and a recurring incident may still have its previous end.
  const { endedAt } = incident
  const from = routedAt(incident) ?? now
  const lasted = (endedAt !== undefined && endedAt >= from ? endedAt : now) - from
  return lasted > timingsOf(group.route, circumstances.rules).group_wait
    ? "not sent: it ended while it was held back"
    : "not sent: it ended before `group_wait` had passed"
}

/** All members have been sent, because the others have moved to the next group. */
function laterNotification(view: View, notifiedAt: WallTime): CheckedGroup {
  const { group, members, firing, now } = view
  const send = (action: NotificationAction, about: readonly Incident[], repeat = group.repeat) =>
    notify(view, action, { about, repeat, remarks: [] })
  if (firing.length === 0) return send("resolve", members)
  const isAcknowledged = ({ acknowledged }: Incident): boolean => acknowledged !== undefined
  if (firing.every(isAcknowledged) && firing.some(({ id }) => group.members[id] === "firing"))
    return send("acknowledge", firing)
  // While every condition is gone, there is nothing to say until one returns or all are resolved.
  const present = firing.filter(({ phase }) => phase === "open")
  const { candidates, held } = withoutSuppressed(view, present)
  const timings = timingsOf(group.route, view.circumstances.rules)
  const hasChanged = present.length > 0 && firing.length < members.length
  const changeAt = hasChanged ? wallTime(notifiedAt + timings.group_interval) : undefined
  const repeatAt = candidates.every(isAcknowledged)
    ? undefined
    : wallTime(notifiedAt + timings.repeat_interval)
  const dueAt = earliest(changeAt, repeatAt)
  if (dueAt === undefined || dueAt > now)
    return unchanged({ ...group, lookAt: earliest(dueAt, ...held.map(({ until }) => until)) })
  const muted = mutedNow(view)
  if (muted !== undefined) return unchanged({ ...group, lookAt: muted.until })
  return changeAt !== undefined && changeAt <= now
    ? send("update", members)
    : send("trigger", firing, group.repeat + 1)
}

function notify(
  view: View,
  action: NotificationAction,
  {
    about,
    repeat,
    remarks,
  }: { readonly about: readonly Incident[]; readonly repeat: number; readonly remarks: readonly Remark[] },
): CheckedGroup {
  const { group, firing, circumstances, now } = view
  const ids = new Set(about.map(({ id }) => id))
  const sorted = view.members.filter(({ id }) => ids.has(id)).toSorted(byUrgency)
  const [first] = sorted
  if (first === undefined) return { group: undefined, notification: undefined, remarks }
  const listed = sorted.slice(0, listedMax).map((incident) => withState(incident, circumstances))
  const notification: Notification = {
    id: `${group.lead.slice(0, 16)}-${group.receiver}-${group.escalation}-${action}-${now.toString(36)}`,
    action,
    cluster: circumstances.cluster,
    receiver: group.receiver,
    dedupKey: `${circumstances.cluster}:${group.lead}`,
    incidents: [withState(first, circumstances), ...listed.slice(1)],
    omitted: sorted.length - listed.length,
    repeat,
    escalation: group.escalation,
    at: now,
    link: circumstances.publicUrl === undefined ? undefined : `${circumstances.publicUrl}?id=${first.id}`,
    test: false,
  }
  const sent = remarksOf(view, sorted, `sent: ${action}${repeat > 0 ? `, repeat ${repeat}` : ""}`)
  const members = Object.fromEntries(
    // Ended incidents leave the group. Firing incidents stay, including those that were not part of this
    // notification.
    Object.entries(group.members).flatMap(([id, reported]) => {
      const incident = firing.find((each) => each.id === id)
      if (incident === undefined) return []
      if (!ids.has(id) || reported === "explained") return [[id, reported]]
      return [[id, incident.acknowledged === undefined ? ("firing" as const) : ("acknowledged" as const)]]
    }),
  )
  const lookAt = wallTime(now + timingsOf(group.route, circumstances.rules).repeat_interval)
  const left = action === "resolve" ? undefined : { ...group, members, toldAt: now, lookAt, repeat }
  return { group: left, notification, remarks: [...remarks, ...sent] }
}

interface Selection {
  readonly group: Group
  readonly candidates: readonly Incident[]
  readonly held: readonly Suppression[]
  readonly remarks: readonly Remark[]
}

/** Selects the incidents that may be reported, and notes why the others may not. */
function withoutSuppressed(view: View, of: readonly Incident[]): Selection {
  const candidates: Incident[] = []
  const held: Suppression[] = []
  const remarks: Remark[] = []
  const members = { ...view.group.members }
  const { incidents, circumstances, beside: groups, now } = view
  const suppressionOf = (incident: Incident) => suppression(incident, incidents.values(), circumstances, now)
  const isSuppressed = (incident: Incident): boolean => suppressionOf(incident) !== undefined
  const receiving = { groups, incidents, isSuppressed, now }
  for (const incident of of) {
    if (members[incident.id] === "explained") continue
    // The condition has ended already, so a first notification about it would be misleading.
    const isStillNews =
      incident.isMissed ||
      (incident.isBrief && view.group.escalation === 0) ||
      incident.kind === "dual-active"
    if (incident.phase === "clearing" && members[incident.id] === "nothing" && !isStillNews) continue
    const covered = members[incident.id] === "nothing" ? bySameOutage(incident, receiving) : undefined
    const found = suppressionOf(incident) ?? covered
    if (found === undefined) {
      candidates.push(incident)
      continue
    }
    const isOver = found === covered ? isPast(incident) : isMomentary(incident)
    if (found.until === undefined && isOver) members[incident.id] = "explained"
    held.push(found)
    remarks.push(...remarksOf(view, [incident], found.reason))
  }
  return { group: { ...view.group, members }, candidates, held, remarks }
}

function mutedNow({ group, circumstances: { rules }, now }: View): Suppression | undefined {
  const route = rules.route[group.route]
  return route === undefined ? undefined : mutedByTime(route, rules.time, now)
}

function remarksOf({ group }: View, about: readonly Incident[], text: string): readonly Remark[] {
  const step = group.escalation === 0 ? "" : `escalation step ${group.escalation}: `
  return about.map(({ id }) => ({ incident: id, receiver: group.receiver, text: step + text }))
}

function unchanged(group: Group): CheckedGroup {
  return { group, notification: undefined, remarks: [] }
}

/** Adds what the status says now: where the services run, and the remedy for this very problem. */
function withState(incident: Incident, { evidence }: RoutingContext): NotifiedIncident {
  const { impact, open } = evidence?.problems ?? {}
  const remedy = open?.get(symptomOf(incident.kind, incident.subject))?.remedy
  const { phase, closure } = incident
  const isIdle = evidence !== undefined && isAboutIdleService(incident, evidence)
  const shown: Incident =
    phase === "resolved" && isIdle ? { ...incident, closure: closure ?? "idle" } : incident
  return { ...notifiedIncident(shown), ...(impact && { impact }), ...(remedy && { remedy }) }
}

function notifiedIncident(incident: Incident): NotifiedIncident {
  const { id, kind, severity, subject, title, detail, labels, acknowledged, count } = incident
  const hasEnded = !isFiring(incident)
  return {
    id,
    phase: hasEnded ? "resolved" : acknowledged === undefined ? "open" : "acknowledged",
    kind,
    severity,
    subject,
    title: count > 1 ? `${title} (${count} times)` : title,
    detail,
    site: labels.site === "" ? undefined : labels.site,
    node: labels.node === "" ? undefined : labels.node,
    openedAt: incident.openedAt ?? incident.since,
    resolvedAt: hasEnded ? incident.resolvedAt : undefined,
    ...courseOf(incident),
    acknowledgedBy: acknowledged?.by,
    ...(incident.phase === "clearing" ? { isClearing: true } : {}),
    ...(isMomentary(incident) ? { isOneOff: true } : {}),
    eventAt: incident.eventAt,
  }
}

const severityOrder = ["critical", "warning", "info"]

/** Open incidents come before clearing and ended ones, then severe ones, then old ones. */
function byUrgency(a: Incident, b: Incident): number {
  return (
    Number(b.phase === "open") - Number(a.phase === "open") ||
    Number(isFiring(b)) - Number(isFiring(a)) ||
    severityOrder.indexOf(a.severity) - severityOrder.indexOf(b.severity) ||
    a.since - b.since
  )
}
