/**
 * Incidents that more than one site reports (SPEC A6.10). Pure. An incident has only one `site` label, which
 * decides about its route, its silences and what explains it.
 */

import { entryOfKind } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { Group, RoutingContext } from "./groups.ts"
import { type Incident, type Incidents, isMomentary, noted, type PlacedEvent, symptomOf } from "./incident.ts"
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

function isActive(incident: Incident | undefined): incident is Incident {
  return incident?.phase === "open" || incident?.phase === "pending"
}

function isAboutService({ kind, severity }: PlacedEvent): boolean {
  return entryOfKind(kind, severity).noun === "service"
}

/** A partition concerns both its ends. If the first site is silenced as a whole, the second one is paged. */
export function fromUnsilencedEnd(
  event: PlacedEvent,
  { cluster, silences }: RoutingContext,
  now: WallTime,
): PlacedEvent {
  const ofSite = { ...conditionOf(event, now).labels, cluster, kind: "", subject: "", peer: "" }
  return bySilence(ofSite, silences, now) ? { ...event, site: event.peer, peer: event.site } : event
}

interface Routing {
  readonly incidents: Incidents
  readonly groups: ReadonlyMap<string, Group>
}

/**
 * Hands the incidents that have changed their site over to its receivers. The first site's acknowledgement
 * does not count for these. What a silence or that acknowledgement has held back is not sent afterwards.
 * `returned` has the symptoms that these receivers know as acknowledged. Only a relapse pages them again.
 */
export function handedOver(
  before: Routing,
  after: Incidents,
  { rules, silences }: RoutingContext,
  now: WallTime,
): Routing & { readonly returned: readonly string[] } {
  let { groups } = before
  let incidents = after
  const returned: string[] = []
  const route = (incident: Incident): readonly Target[] => {
    const routed = targetsOf(incident, rules, failingReceivers(after.values()), now)
    return routed.kind === "targets" ? routed.targets : []
  }
  for (const [symptom, is] of after) {
    const was = before.incidents.get(symptom) ?? is
    if (was.labels.site === is.labels.site || is.phase !== "open" || isMomentary(is)) continue
    const targets = route(is)
    const added = targets.filter((target) => !isAmong(route(was), target))
    const own = [...groups.values()].filter(({ members }) => is.id in members)
    if (added.some((target) => is.acknowledged || !isAmong(own, target))) {
      const reopened = { ...is, acknowledged: undefined, openedAt: now }
      const text = `opened again: site ${is.labels.site} has other receivers`
      incidents = new Map(incidents).set(symptom, noted(reopened, text, now))
    }
    if (is.acknowledged && own.some((group) => group.toldAt !== undefined && isAmong(added, group)))
      returned.push(symptom)
    if (!was.acknowledged && !bySilence(was.labels, silences, now)) continue
    for (const group of own.filter((each) => each.toldAt === undefined && !isAmong(targets, each)))
      groups = withoutMember(groups, group, is.id)
  }
  return { incidents, groups, returned }
}

function isAmong(targets: readonly Target[], target: Target): boolean {
  return targets.some((each) => isSameStep(each, target))
}

function withoutMember(groups: Routing["groups"], group: Group, id: string): Routing["groups"] {
  const { [id]: _, ...members } = group.members
  const next = new Map(groups).set(group.key, { ...group, members })
  if (Object.keys(members).length === 0) next.delete(group.key)
  return next
}
