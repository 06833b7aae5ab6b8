/**
 * Compares a first notification with the pages that other senders have delivered (SPEC A31, A32). Pure.
 * Senders may give one problem different ids, so pages are matched by kind and subject. In doubt, it is sent.
 */
import type { ReportedPage } from "../../../../protocol/witness/reported-pages.ts"
import { incidentId } from "../incident.ts"
import type { Notification, NotifiedIncident } from "../notification.ts"
import { destinationOf, type Receiver } from "../receivers/receiver.ts"
import { kindsThatCover } from "../same-outage.ts"

/** Only 32 bits, because a destination contains secrets. */
export function destinationDigest(cluster: string, receiver: Receiver): string {
  return incidentId(cluster, "destination", destinationOf(receiver), "").slice(0, 8)
}

export function symptomDigest({ cluster, escalation }: Notification, kind: string, subject: string): string {
  return incidentId(cluster, kind, subject, `step ${escalation}`).slice(0, 12)
}

/** The key for a cut between a site and the witness. Both ends must know it without talking. */
export function keyOfCut(cluster: string, site: string): string {
  return `${cluster}:${incidentId(cluster, "witness-cut", site, "")}`
}

/** The notification as it leaves, with the key that its receiver knows. */
export function addressed(notification: Notification): Notification {
  return { ...notification, dedupKey: notification.page?.key ?? notification.dedupKey }
}

type Comparison =
  | { readonly kind: "told"; readonly page: ReportedPage }
  /** Only the incidents that are news, and a key that no open page has. */
  | { readonly kind: "news"; readonly incidents: Notification["incidents"]; readonly key: string }

/** `pages` are those at the notification's destination. */
export function compareWithPages(notification: Notification, pages: readonly ReportedPage[]): Comparison {
  const { incidents, omitted, cluster, dedupKey, id } = notification
  const found = incidents.map((incident) => pages.find((page) => tells(page, incident, notification)))
  const [lead, ...others] = incidents.filter((_, index) => found[index] === undefined)
  if (lead === undefined && omitted === 0 && found[0] !== undefined) return { kind: "told", page: found[0] }
  // A pager would add the news to an alert that somebody may have acknowledged.
  const isTaken = found.some((page) => page?.key === dedupKey)
  const key = isTaken ? `${cluster}:${incidentId(cluster, "group", id, "")}` : dedupKey
  return { kind: "news", incidents: lead === undefined ? incidents : [lead, ...others], key }
}

/** A page is queued within this time of the outage that it is about. */
const queuedWithinMs = 90_000

function tells(page: ReportedPage, incident: NotifiedIncident, notification: Notification): boolean {
  const { kind, subject, site, severity, eventAt = Infinity } = incident
  if (page.stage === "queued" || page.stage === "withdrawn") return false
  if (eventAt > page.until_ms || (severity === "critical" && !page.critical)) return false
  const names = (...symptom: [kind: string, subject: string]): boolean =>
    page.symptoms.includes(symptomDigest(notification, ...symptom))
  if (!incident.isClearing && !incident.isOneOff) return page.stage === "open" && names(kind, subject)
  const isPart = kindsThatCover(kind).some((other) => names(other, subject) || names(other, `site ${site}`))
  return names(kind, subject) || (isPart && eventAt >= page.queued_ms - queuedWithinMs)
}
