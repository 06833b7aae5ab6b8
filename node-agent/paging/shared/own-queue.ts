/**
 * Makes a node's queued notifications agree with the pages of its site (SPEC A31). Pure.
 *
 * A first notification becomes a shared page, unless the receiver has the news already. Then the node joins
 * that page: it counts its notification as delivered, and leaves the later ones to the page's sender.
 */

import { knownKind } from "../../../protocol/events/catalogue.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import type { Group } from "../../../worker/portable/alerts/groups.ts"
import { incidentId } from "../../../worker/portable/alerts/incident.ts"
import type { Notification } from "../../../worker/portable/alerts/notification.ts"
import {
  compareWithPages,
  keyOfCut,
  symptomDigest,
} from "../../../worker/portable/alerts/outbox/other-senders.ts"
import {
  conversationOf,
  type QueuedNotification,
  withChanges,
} from "../../../worker/portable/alerts/outbox/state.ts"
import { isFirst } from "../../../worker/portable/alerts/supersession.ts"
import { isRelayed, remembered, without, withPage } from "../conversations.ts"
import type { Pager } from "../pager.ts"
import { noEnd, type SharedPage } from "./pages.ts"

/** A node's place in its site. */
export interface Membership {
  readonly self: string
  readonly members: readonly string[]
  /** By the name of each of its receivers: the digest of the destination. */
  readonly destinations: ReadonlyMap<string, string>
  readonly isMachineRefused?: boolean | undefined
  readonly now: WallTime
}

/** After its start, a node has its peers' pages within this time. */
const catchUpMs = 10_000

export function shareQueue(before: Pager, membership: Membership): Pager {
  let pager = before.pages.filter(({ stage }) => stage === "resolved").reduce(forgotten, before)
  const sending = [...pager.outbox.underWay.values()].map(({ id }) => id)
  // What waits behind the beginning or the end of a page does not know its page yet.
  const blocked = new Set<string>()
  for (const queued of pager.outbox.pending.values()) {
    const { id, notification } = queued
    if (notification.copy !== undefined || blocked.has(conversationOf(notification))) continue
    if (!sending.includes(id))
      pager = (isFirst(notification) ? shareFirst : shareLater)(pager, queued, membership)
    if (pager.outbox.pending.has(id) && (isFirst(notification) || notification.action === "resolve"))
      blocked.add(conversationOf(notification))
  }
  return pager
}

function shareFirst(pager: Pager, queued: QueuedNotification, membership: Membership): Pager {
  const { self, destinations, isMachineRefused } = membership
  const { notification } = queued
  const destination = destinations.get(notification.receiver)
  if (destination === undefined) return pager
  const pages = pager.pages.filter((page) => page.destination === destination)
  const own = pages.find(({ id }) => id === notification.page?.id)
  const cutKey = cutKeyOf(notification, own?.sender ?? self, isMachineRefused)
  const found = compareWithPages(notification, pages)
  const told =
    found.kind === "told" ? found.page : pages.find(({ key, stage }) => key === cutKey && stage === "open")
  if (isRelayed(notification)) {
    if (own?.stage === "queued" && told === undefined) return pager
    const rest = { ...pager, outbox: without(pager.outbox, [queued.id]) }
    return own === undefined ? rest : withPage(rest, { ...own, stage: "withdrawn" })
  }
  const joined = own === undefined || own.stage === "queued" || own.stage === "withdrawn" ? told : own
  if (joined !== undefined)
    return skipped(pager, { ...notification, page: { id: joined.id, key: joined.key } })
  if (own !== undefined || found.kind === "told") return pager
  const { incidents } = found
  const id = incidentId(self, destination, notification.id, "").slice(0, 16)
  const key = cutKey ?? found.key
  const first = { ...notification, incidents, page: { id, key } }
  return withPage(requeued(narrowed(pager, notification, first), queued, first), {
    id,
    stage: "queued",
    destination,
    key,
    symptoms: incidents.map(({ kind, subject }) => symptomDigest(notification, kind, subject)),
    critical: incidents.some(({ severity }) => severity === "critical"),
    queued_ms: notification.at,
    until_ms: noEnd,
    sender: self,
    notification: first,
  })
}

function shareLater(pager: Pager, queued: QueuedNotification, { self, members, now }: Membership): Pager {
  const link = queued.notification.page ?? pager.announced.get(conversationOf(queued.notification))?.page
  if (link === undefined || isRelayed(queued.notification)) return pager
  const notification = { ...queued.notification, page: link }
  const page = pager.pages.find(({ id }) => id === link.id)
  const isEnd = notification.action === "resolve"
  if (page === undefined) return requeued(pager, queued, notification)
  if (page.stage === "resolved" || (page.sender !== self && (isEnd || members.includes(page.sender))))
    return skipped(pager, notification)
  // Another member may have resolved the page while this node was down.
  const nextAt =
    page.queued_ms < pager.startedAt ? Math.max(queued.nextAt, pager.startedAt + catchUpMs) : queued.nextAt
  const next = requeued(pager, { ...queued, nextAt: wallTime(nextAt) }, notification)
  return isEnd ? withPage(next, { ...page, stage: "ended", until_ms: now, notification }) : next
}

/** The key of a page which says only that the site of `sender` has lost the witness. */
export function cutKeyOf(
  { cluster, incidents, escalation }: Notification,
  sender: string,
  isMachineRefused = false,
): string | undefined {
  const site = incidents.find(({ node }) => node === sender)?.site
  const isCut = escalation === 0 && incidents.every(({ kind }) => knownKind(kind) === "witness-unreachable")
  if (!isCut || site === undefined) return undefined
  // A refused machine may not be part of the site. Its page must not absorb or resolve `site-silent`.
  return keyOfCut(cluster, isMachineRefused ? `${site} refused` : site)
}

/** Takes what another page has told out of the group, so that its resolution does not wait for that. */
function narrowed(pager: Pager, whole: Notification, news: Notification): Pager {
  const told = whole.incidents.filter((incident) => !news.incidents.includes(incident)).map(({ id }) => id)
  const groups = [...pager.alerts.groups].map(([key, group]) => {
    const members = Object.fromEntries(Object.entries(group.members).filter(([id]) => !told.includes(id)))
    return [
      key,
      isGroupOf(whole, group) && group.toldAt === whole.at ? { ...group, members } : group,
    ] as const
  })
  return { ...pager, alerts: { ...pager.alerts, groups: new Map(groups) } }
}

function isGroupOf({ receiver, cluster, dedupKey }: Notification, group: Group): boolean {
  return group.receiver === receiver && `${cluster}:${group.lead}` === dedupKey
}

function requeued(pager: Pager, queued: QueuedNotification, notification: Notification): Pager {
  return { ...pager, outbox: withChanges(pager.outbox, [{ ...queued, notification }]).outbox }
}

function skipped(pager: Pager, notification: Notification): Pager {
  return remembered({ ...pager, outbox: without(pager.outbox, [notification.id]) }, notification)
}

/** Drops what is left here of a page that another member has resolved. A problem that lasts pages again. */
function forgotten(before: Pager, { id }: SharedPage): Pager {
  const pending = [...before.outbox.pending.values()].map(({ notification }) => notification)
  const obsolete = pending.filter((each) => each.page?.id === id && !each.copy && !isFirst(each))
  let pager = obsolete.reduce(skipped, before)
  for (const [conversation, last] of pager.announced) {
    const waiting = pending.filter((each) => conversationOf(each) === conversation && !each.copy)
    // These are skipped first, because the group may already belong to the next page.
    if (last.page?.id !== id || waiting.length > 0) continue
    const { groups, incidents } = pager.alerts
    const closed = [...groups.values()].filter((group) => isGroupOf(last, group))
    const kept = [...groups].filter(([, group]) => !closed.includes(group))
    const isLeft = (incident: string): boolean =>
      closed.some(({ members }) => incident in members) &&
      !kept.some(([, { members, toldAt }]) => toldAt !== undefined && incident in members)
    const live = [...incidents].filter(([, incident]) => incident.phase !== "open" || !isLeft(incident.id))
    const alerts = { groups: new Map(kept), incidents: new Map(live) }
    pager = remembered({ ...pager, alerts }, { ...last, action: "resolve" })
  }
  return pager
}
