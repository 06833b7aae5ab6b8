/**
 * Incidents that more than one site reports (SPEC A6.10). Pure. An incident has only one `site` label, which
 * decides about its route, its silences and what explains it.
 */

import { entryOfKind } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { meansNotRunning } from "./evidence.ts"
import { recoveryTime, withBeginning } from "./flapping.ts"
import type { Group, RoutingContext } from "./groups.ts"
import {
  type Incident,
  type Incidents,
  isMomentary,
  noted,
  type PlacedEvent,
  routedAt,
  symptomOf,
} from "./incident.ts"
import { conditionOf, placeOf, symptomIn } from "./new-incident.ts"
import { failingReceivers, isSameStep, type Target, targetsOf } from "./rules/routes.ts"
import { bySilence } from "./suppression.ts"

/** A lasting incident follows its service to the site of `event`. Any other moves only out of a silence. */
export function withSiteOf(
  event: PlacedEvent,
  incidents: Incidents,
  { silences }: RoutingContext,
  now: WallTime,
): Incidents {
  const symptom = symptomIn(event)
  const known = incidents.get(symptom)
  if (!isActive(known)) return incidents
  if (event.site === undefined || event.site === known.labels.site) return incidents
  const labels = { ...known.labels, ...placeOf(event) }
  if (bySilence(labels, silences, now)) return incidents
  const follows = isAboutService(event) && event.at >= (known.eventAt ?? 0)
  if (!follows && !bySilence(known.labels, silences, now)) return incidents
  return new Map(incidents).set(symptom, { ...known, labels })
}

/**
 * Moves a service's incident to the site that lists its problem, once the incident's own site does not. The
 * event that would have moved it may be lost, or may look outdated because that site's clock is behind.
 */
export function withListedSites(
  incidents: Incidents,
  { silences, evidence }: RoutingContext,
  now: WallTime,
): Incidents {
  let next = incidents
  for (const [symptom, { event, isLasting, source, sites }] of evidence?.problems?.open ?? []) {
    const known = incidents.get(symptom)
    if (!isActive(known) || !isLasting || !isAboutService(event) || sites.includes(known.labels.site))
      continue
    const isSiteLost = isActive(incidents.get(symptomOf("site-silent", `site ${known.labels.site}`)))
    // An event is faster than a list, so a list that has not changed must not take the incident back.
    if (known.listedBy === source && !isSiteLost) continue
    const labels = { ...known.labels, ...placeOf(event) }
    if (bySilence(labels, silences, now)) continue
    next = new Map(next).set(symptom, { ...known, labels, detail: event.detail })
  }
  return next
}

/** A service that has failed and is down has one outage, so its two incidents move together. */
export function withTwinsMoved(
  before: Incidents,
  after: Incidents,
  { silences }: RoutingContext,
  now: WallTime,
): Incidents {
  let next = after
  for (const [symptom, is] of after) {
    const twin = twinOf(is, after)
    const { site } = is.labels
    const from = before.get(symptom)?.labels.site ?? site
    if (from === site || !isActive(is) || twin?.labels.site !== from) continue
    const labels = { ...twin.labels, site }
    if (!bySilence(labels, silences, now))
      next = new Map(next).set(symptomOf(twin.kind, twin.subject), { ...twin, labels, detail: is.detail })
  }
  return next
}

function twinOf({ kind, subject }: Incident, all: Incidents): Incident | undefined {
  if (!meansNotRunning(kind)) return undefined
  const twin = all.get(symptomOf(kind === "service-down" ? "service-failed" : "service-down", subject))
  return isActive(twin) ? twin : undefined
}

function isActive(incident: Incident | undefined): incident is Incident {
  return incident?.phase === "open" || incident?.phase === "pending"
}

function isAboutService({ kind, severity }: PlacedEvent): boolean {
  return entryOfKind(kind, severity).noun === "service"
}

/** A partition concerns both its ends. If the first site is silenced as a whole, the second one is paged. */
export function fromUnsilencedEnd(event: PlacedEvent, context: RoutingContext, now: WallTime): PlacedEvent {
  return isSiteSilenced(event, context, now) ? { ...event, site: event.peer, peer: event.site } : event
}

/** A failover concerns both sites too. If the old site is silenced as a whole, the new one is paged. */
export function atUnsilencedSuccessor(
  event: PlacedEvent,
  incidents: Incidents,
  context: RoutingContext,
  now: WallTime,
): PlacedEvent {
  if (event.movedTo === undefined || !isSiteSilenced(event, context, now)) return event
  if (event.kind === "takeover" && !isUnreportedFailover(event, incidents, now)) return event
  // A takeover is otherwise `info`, and explained by its old node, because its cause has a page.
  return { ...event, site: event.movedTo, node: undefined, severity: "warning" }
}

function isSiteSilenced(event: PlacedEvent, { cluster, silences }: RoutingContext, now: WallTime): boolean {
  const ofSite = { ...conditionOf(event, now).labels, cluster, kind: "", subject: "", peer: "", node: "" }
  return bySilence(ofSite, silences, now) !== undefined
}

/** A service usually runs at its new site within this time of the last sign of trouble at the old one. */
const failoverMs = 120_000

/** Whether a fault preceded the takeover, and no `mandate-moved` reports it. A release raises none. */
function isUnreportedFailover(event: PlacedEvent, incidents: Incidents, now: WallTime): boolean {
  const isRecent = (at: WallTime | undefined): boolean => at !== undefined && now - at < failoverMs
  const isCause = (incident: Incident): boolean =>
    incident.labels.site === event.site &&
    (incident.subject === `service ${event.subject}` || incident.labels.node === event.node) &&
    (incident.severity === "critical" || incident.isOutage === true) &&
    incident.plannedUntil === undefined &&
    (isRecent(incident.endedAt) || isActive(incident))
  const isReport = ({ kind, labels, eventAt }: Incident): boolean =>
    kind === "mandate-moved" && labels.site === event.movedTo && isRecent(eventAt)
  const all = [...incidents.values()]
  return all.some(isCause) && !all.some(isReport)
}

interface Routing {
  readonly incidents: Incidents
  readonly groups: ReadonlyMap<string, Group>
}

/** By symptom: the groups that must be resolved first, because a pager rings only once for an open alert. */
export type Returns = ReadonlyMap<string, readonly Group[]>

/**
 * Hands the incidents that have changed their site over to its receivers. The first site's acknowledgement
 * does not count for these. What a silence or that acknowledgement has held back is not sent afterwards.
 */
export function handedOver(
  before: Routing,
  after: Incidents,
  { rules, silences }: RoutingContext,
  now: WallTime,
): Routing & { readonly returned: Returns } {
  let { groups } = before
  let incidents = after
  const returned = new Map<string, readonly Group[]>()
  const route = (incident: Incident): readonly Target[] => {
    const routed = targetsOf(incident, rules, failingReceivers(after.values()), now)
    return routed.kind === "targets" ? routed.targets : []
  }
  for (const [symptom, is] of after) {
    const was = before.incidents.get(symptom) ?? is
    if (was.labels.site === is.labels.site || is.phase !== "open") continue
    const targets = route(is)
    // A one-off event is not opened again, and only leaves what its old site has not sent.
    const added = isMomentary(is) ? [] : targets.filter((target) => !isAmong(route(was), target))
    const own = [...groups.values()].filter(({ members }) => is.id in members)
    // The end of an acknowledgement also concerns the receivers and escalation steps that both sites share.
    const concerned = is.acknowledged && added.length > 0 ? targets : added
    const again = own.filter((group) => isAmong(concerned, group) && mustRingAgain(group, is, now))
    const isAcknowledged = is.acknowledged ?? twinOf(is, after)?.acknowledged
    const reopens = again.length > 0 || added.some((target) => isAcknowledged || !isAmong(own, target))
    if (again.length > 0) returned.set(symptom, again)
    if (reopens) incidents = new Map(incidents).set(symptom, reopened(is, again.length > 0, now))
    const wasAcknowledged = was.acknowledged ?? twinOf(was, before.incidents)?.acknowledged
    if (!wasAcknowledged && !bySilence(was.labels, silences, now)) continue
    const isObsolete = (group: Group): boolean =>
      !isAmong(targets, group) || (reopens && group.escalation > 0)
    for (const group of own.filter((each) => each.toldAt === undefined && isObsolete(each)))
      groups = withoutMember(groups, group, is.id)
  }
  return { incidents, groups, returned }
}

/** An acknowledgement at a pager is not known here, so any return rings, as rarely as a flapping incident. */
function mustRingAgain({ toldAt, members }: Group, incident: Incident, now: WallTime): boolean {
  if (toldAt === undefined) return false
  const { id, acknowledged, relapses = [] } = incident
  if (acknowledged || members[id] === "acknowledged") return true
  return now - Math.min(toldAt, routedAt(incident) ?? toldAt) >= recoveryTime(relapses, 0, now)
}

function reopened(incident: Incident, hasReturned: boolean, now: WallTime): Incident {
  const relapses = hasReturned ? withBeginning(incident.relapses ?? [], now) : incident.relapses
  const text = `opened again: site ${incident.labels.site} has other receivers`
  return noted({ ...incident, acknowledged: undefined, handedOverAt: now, relapses }, text, now)
}

function isAmong(targets: readonly Target[], target: Target): boolean {
  return targets.some((each) => isSameStep(each, target))
}

/** A group that was not notified yet also gives up the incident's dedup key. */
export function withoutMember(groups: Routing["groups"], group: Group, id: string): Routing["groups"] {
  const { [id]: _, ...members } = group.members
  const [first] = Object.keys(members)
  const next = new Map(groups)
  const isLeadFree = group.toldAt === undefined && group.lead === id
  if (first === undefined) next.delete(group.key)
  else next.set(group.key, { ...group, members, lead: isLeadFree ? first : group.lead })
  return next
}
