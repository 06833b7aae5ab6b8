/** The API's view of incidents, silences and deliveries. Pure. None of these objects contains a secret. */
import type { WallTime } from "../../protocol/units.ts"
import { isFlapping } from "../portable/alerts/flapping.ts"
import type { Group } from "../portable/alerts/groups.ts"
import { type Incident, isFiring } from "../portable/alerts/incident.ts"
import type { Notification } from "../portable/alerts/notification.ts"
import type { QueuedNotification } from "../portable/alerts/outbox/state.ts"
import { formatMatcher } from "../portable/alerts/rules/matchers.ts"
import { failingReceivers, isSameStep, targetsOf } from "../portable/alerts/rules/routes.ts"
import type { AlertRules } from "../portable/alerts/rules/rules.ts"
import { bySameOutage, type Receiving } from "../portable/alerts/same-outage.ts"
import { mutedByTime, type Silence, suppression } from "../portable/alerts/suppression.ts"

export function describeIncident(incident: Incident): object {
  const { id, kind, severity, subject, title, detail, labels, phase, acknowledged, count } = incident
  return {
    id,
    state: phase === "open" && acknowledged !== undefined ? "acknowledged" : phase,
    kind,
    severity,
    subject,
    title,
    detail,
    site: labels.site,
    node: labels.node,
    count,
    since_ms: incident.since,
    opened_at_ms: incident.openedAt,
    resolved_at_ms: incident.resolvedAt,
    acknowledged_by: acknowledged?.by,
    acknowledged_at_ms: acknowledged?.at,
  }
}

/** Open incidents first, then the most severe, the unacknowledged and the newest. */
export function byUrgency(a: Incident, b: Incident): number {
  const phase = (each: Incident): number => ["open", "pending", "clearing", "resolved"].indexOf(each.phase)
  const severity = (each: Incident): number => ["critical", "warning", "info"].indexOf(each.severity)
  const seen = (each: Incident): number => Number(each.acknowledged !== undefined)
  return phase(a) - phase(b) || severity(a) - severity(b) || seen(a) - seen(b) || b.since - a.since
}

/** All inputs that determine which receivers are notified of an incident. */
export interface Context {
  readonly rules: AlertRules
  readonly silences: readonly Silence[]
  readonly incidents: readonly Incident[]
  readonly groups: readonly Group[]
  readonly notifications: readonly QueuedNotification[]
  readonly now: WallTime
}

/** An incident with the reasons why each receiver was or was not notified, up to this moment. */
export function explain(incident: Incident, context: Context): object {
  const { groups, notifications, now } = context
  const own = groups.filter(({ members }) => members[incident.id] !== undefined)
  return {
    ...describeIncident(incident),
    flapping: isFlapping(incident, now),
    now:
      own.length === 0
        ? [explainUngrouped(incident, context)]
        : own.map((group) => explainGroup(incident, group, context)),
    history: incident.notes.map(({ at, receiver, text }) => ({ at_ms: at, receiver, text })),
    deliveries: notifications.map(describeDelivery),
  }
}

function explainUngrouped(incident: Incident, { rules, incidents, now }: Context): object {
  if (incident.phase === "pending")
    return { text: "not sent: it has not lasted long enough yet", look_again_at_ms: incident.dueAt }
  if (!isFiring(incident)) return { text: "it is resolved" }
  const routed = targetsOf(incident, rules, failingReceivers(incidents), now)
  return {
    text:
      routed.kind === "no-receiver"
        ? `not sent: ${routed.reason}`
        : "already sent, or inhibited by another incident",
  }
}

/** Why nothing is being sent to the group's receiver at the moment. */
function explainGroup(
  incident: Incident,
  group: Group,
  { rules, silences, incidents, groups, now }: Context,
): object {
  const { receiver, escalation, lead, lookAt: next, toldAt } = group
  const sent = group.members[incident.id]
  const suppressionOf = (each: Incident) => suppression(each, incidents, { rules, silences }, now)
  const receiving: Receiving = {
    groups: groups.filter((other) => other.key !== group.key && isSameStep(other, group)),
    incidents: new Map(incidents.map((each) => [each.id, each])),
    isSuppressed: (each) => suppressionOf(each) !== undefined,
    now,
  }
  const held = suppressionOf(incident) ?? (sent === "nothing" ? bySameOutage(incident, receiving) : undefined)
  const route = rules.route[group.route]
  const muted = route === undefined ? undefined : mutedByTime(route, rules.time, now)
  const isAcknowledged = incident.acknowledged !== undefined
  const step = isAcknowledged
    ? "not escalated, because it is acknowledged"
    : "waiting for its escalation step"
  const wait = escalation === 0 ? "waiting for `group_wait` or `group_interval`" : step
  const text =
    held?.reason ??
    muted?.reason ??
    (sent === "acknowledged" || (sent === "firing" && isAcknowledged)
      ? "sent; no repeats, because it is acknowledged"
      : sent === "explained"
        ? "not sent: inhibited by another incident when it began"
        : sent === "firing"
          ? "sent; the next repeat is not due yet"
          : wait)
  return { receiver, escalation, group: lead, text, look_again_at_ms: next, told_at_ms: toldAt }
}

export function describeSilence({ match, startsAt, endsAt, ...silence }: Silence, now: WallTime): object {
  return {
    ...silence,
    match: match.map(formatMatcher),
    state: endsAt <= now ? "over" : startsAt > now ? "planned" : "active",
    starts_at_ms: startsAt,
    ends_at_ms: endsAt,
  }
}

export function describeDelivery(queued: QueuedNotification): object {
  const { id, state, attempts, reason, log, postedAt, nextAt, notification } = queued
  return {
    id,
    state,
    ...describeNotification(notification),
    attempts,
    reason,
    posted_at_ms: postedAt,
    next_at_ms: state === "pending" ? nextAt : undefined,
    log: log.map(({ at, ...attempt }) => ({ at_ms: at, ...attempt })),
  }
}

function describeNotification(notification: Notification): object {
  const { receiver, action, incidents, repeat, escalation, at, omitted } = notification
  return {
    receiver,
    action,
    repeat,
    escalation,
    at_ms: at,
    incidents: incidents.map(({ id, title, phase }) => ({ id, title, state: phase })),
    omitted,
  }
}
