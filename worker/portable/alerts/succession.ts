/**
 * Gives incidents that come after a group's first notification a group of their own, so that they page (SPEC
 * A9). Pure. Of the groups with the same labels, at most one has not been notified, and only that one takes
 * new incidents.
 */

import { knownEntry } from "../../../protocol/events/catalogue.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import { type Group, newGroup } from "./groups.ts"
import { type Incident, type Incidents, incidentId, isFiring } from "./incident.ts"
import { isSameStep, type Target, timingsOf } from "./rules/routes.ts"
import type { AlertRules } from "./rules/rules.ts"
import { isBlackout } from "./same-outage.ts"

interface Joining {
  readonly key: string
  readonly target: Target
  readonly incident: Incident
  readonly incidents: ReadonlyMap<string, Incident>
  readonly rules: AlertRules
  readonly now: WallTime
}

/** The groups to store when an incident joins `group`, which has its key. */
export function joined(group: Group | undefined, joining: Joining): readonly Group[] {
  const { key, target, incident } = joining
  if (group === undefined) return [newGroup(key, target, incident)]
  const members: Group["members"] = { ...group.members, [incident.id]: "nothing" }
  if (group.toldAt === undefined) return [{ ...group, members, ...sharedStart(group, joining) }]
  const from = wallTime(Math.max(target.from, quietUntil(group, group.toldAt, joining)))
  return separated({ ...group, members, from })
}

/** When a group that was not notified yet may send, and with which key, once an incident has joined it. */
function sharedStart(
  group: Group,
  { target, incident, incidents, now }: Joining,
): Pick<Group, "from" | "lead"> {
  const { from, lead, lookAt, escalation, members } = group
  const areOthersSuppressed = from <= now && (lookAt === undefined || lookAt > now)
  const awaitsEscalation = Object.keys(members)
    .flatMap((id) => incidents.get(id) ?? [])
    .some(({ phase, isMissed, acknowledged }) => (phase === "open" || isMissed) && !acknowledged)
  if (areOthersSuppressed || (escalation > 0 && !awaitsEscalation))
    return { from: target.from, lead: incident.id }
  // The escalation of a planned incident starts late, which must not delay that of others.
  return { from: escalation > 0 ? wallTime(Math.min(from, target.from)) : from, lead }
}

/** `group_interval` limits the pages of one outage. An outage that is over does not delay the next one. */
function quietUntil({ members, route }: Group, toldAt: WallTime, joining: Joining): number {
  const { incident, incidents, rules } = joining
  // A blackout is over when it is reported, and would be resolved before the wait is.
  if (isBlackout(incident)) return 0
  const told = Object.keys(members).flatMap((id) => incidents.get(id) ?? [])
  const lasts = told.some((each) => each.phase === "open" && !isBlackout(each))
  if (!lasts) return 0
  const isDefault = (rules.route[route]?.group_interval ?? rules.group_interval) === undefined
  const isUnrelated = ["check", "service"].includes(knownEntry(incident.kind)?.noun ?? "")
  return toldAt + (isDefault && isUnrelated ? unrelatedIntervalMs : timingsOf(route, rules).group_interval)
}

/**
 * The groups that wait for `group_interval` behind a group that is now resolved, with `group_wait` instead.
 * Otherwise the receiver would have no open page for minutes, although a node is still down.
 */
export function noLongerBehind(
  groups: readonly Group[],
  incidents: Incidents,
  rules: AlertRules,
  now: WallTime,
): readonly Group[] {
  return groups.flatMap((group) => {
    if (group.toldAt !== undefined || group.escalation > 0) return []
    const from = wallTime(now + timingsOf(group.route, rules).group_wait)
    if (group.from <= from) return []
    const earlier = groups.filter(({ key }) => key.startsWith(`${group.key} `))
    const isBehind = [...incidents.values()].some(
      (incident) => isFiring(incident) && earlier.some(({ members }) => incident.id in members),
    )
    return isBehind ? [] : [{ ...group, from, lookAt: from }]
  })
}

/** A second check or service usually fails for a reason of its own, and must not wait behind the first. */
const unrelatedIntervalMs = 30_000

/** Moves the members that a notified group has not sent to the next group, which takes over the key. */
export function separated(group: Group): readonly Group[] {
  if (group.toldAt === undefined) return [group]
  const entries = Object.entries(group.members)
  const sent = entries.filter(([, reported]) => reported === "firing" || reported === "acknowledged")
  const unsent = entries.filter((entry) => !sent.includes(entry))
  const [[lead] = []] = unsent
  if (lead === undefined) return [group]
  return [
    { ...group, key: `${group.key} ${group.lead}`, members: Object.fromEntries(sent) },
    { ...group, lead, members: Object.fromEntries(unsent), lookAt: group.from, toldAt: undefined, repeat: 0 },
  ]
}

/**
 * Whether `group` must not have the dedup key of `other`. Two receivers may be one account at a pager, where
 * the resolution of `group` would also close the page about the further incidents of `other`.
 */
export function needsOwnKey(group: Group, other: Group): boolean {
  if (other.receiver === group.receiver) return isSameStep(other, group)
  return other.toldAt !== undefined && Object.keys(other.members).some((id) => !(id in group.members))
}

/**
 * Changes the lead of a group that was not notified yet, if its dedup key is in use. That happens when the
 * first incident of an open group ends and recurs.
 */
export function withFreeLead(group: Group, isTaken: (lead: string) => boolean): Group {
  if (group.toldAt !== undefined || !isTaken(group.lead)) return group
  return withFreeLead({ ...group, lead: incidentId("", "group", group.lead, "") }, isTaken)
}
