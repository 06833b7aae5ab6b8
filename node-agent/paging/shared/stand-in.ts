/**
 * Finishes the pages that their sender cannot (SPEC A31). Pure. The members take turns to deliver what stays
 * undelivered, and end the page of a lost sender when their own status shows that the problem is over.
 */
import { knownKind } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { symptomOf } from "../../../worker/portable/alerts/incident.ts"
import type { Notification, NotifiedIncident } from "../../../worker/portable/alerts/notification.ts"
import { post } from "../../../worker/portable/alerts/outbox/outbox.ts"
import { isRelayed, withPage } from "../conversations.ts"
import { type DirectListing, evidenceOf } from "../listing.ts"
import type { Pager } from "../pager.ts"
import { cutKeyOf, type Membership } from "./own-queue.ts"
import type { SharedPage } from "./pages.ts"

/** What this node has seen of a page in its current stage. */
export interface PageWatch {
  readonly stage: SharedPage["stage"]
  /** Since when its notification has waited. For an open page: since when its problems have been gone. */
  readonly since: WallTime
  readonly wasRelayed?: boolean
  /** This node's status has shown the problem, so its absence means a repair. */
  readonly wasListed?: boolean
}

/** Longer than one attempt of the sender can take. */
const relayAfterMs = 22_000
const turnMs = 5_000
const clearMs = 30_000
/** A new agent takes the witness for reachable until it has tried it. */
const witnessTriedWithinMs = 60_000
/** Longer than any resolution is retried. */
const abandonedAfterMs = 4 * 86_400_000

type Unfinished = SharedPage & { readonly notification: Notification }
type Step = readonly [Pager, PageWatch]

export function standIn(before: Pager, membership: Membership, listing: DirectListing | undefined): Pager {
  let pager = before
  const watches = new Map<string, PageWatch>()
  for (const shared of before.pages) {
    const { id, stage, notification } = shared
    if (notification === undefined) continue
    const page = { ...shared, notification }
    const known = before.watches.get(id)
    const watch = known?.stage === stage ? known : { stage, since: membership.now }
    const [next, watched] =
      stage === "open"
        ? endIfOver([pager, watch], page, membership, listing)
        : relay([pager, watch], page, membership)
    pager = next
    watches.set(id, watched)
  }
  return { ...pager, watches }
}

function relay(
  [pager, watch]: Step,
  page: Unfinished,
  { self, members, destinations, now }: Membership,
): Step {
  const { id, key, stage, sender, notification } = page
  if (stage === "ended" && (isReopened(page, pager.pages) || now - watch.since > abandonedAfterMs))
    return [withPage(pager, { ...page, stage: "resolved" }), watch]
  if ([...pager.outbox.pending.values()].some((queued) => queued.notification.page?.id === id))
    return [pager, watch]
  const [receiver] = [...destinations].find(([, destination]) => destination === page.destination) ?? []
  const isResumed = receiver !== undefined && !watch.wasRelayed && wasLostInRestart(page, pager, now)
  const isDropped = sender === self && !isResumed
  // The sender has dropped it from its queue, or the witness takes over.
  if (stage === "queued" && (isDropped || (pager.mode === "reachable" && !members.includes(sender))))
    return [withPage(pager, { ...page, stage: "withdrawn" }), watch]
  const turn = members.filter((name) => name !== sender).indexOf(self)
  const isDue = now - watch.since >= relayAfterMs + turn * turnMs && !watch.wasRelayed
  if (receiver === undefined || !isDue || (stage === "queued" && pager.mode === "reachable"))
    return [pager, watch]
  const { outbox } = post(pager.outbox, { ...notification, receiver, dedupKey: id, page: { id, key } }, now)
  return [
    { ...pager, outbox },
    { ...watch, wasRelayed: true },
  ]
}

/** A restart empties the sender's queue. Unless the witness takes over, the sender relays its own page. */
function wasLostInRestart({ queued_ms }: SharedPage, { mode, startedAt }: Pager, now: WallTime): boolean {
  return queued_ms < startedAt && (mode !== "reachable" || now - startedAt < witnessTriedWithinMs)
}

/** A late resolution would close the next page with the same key. */
function isReopened({ key, destination, until_ms }: SharedPage, pages: readonly SharedPage[]): boolean {
  return pages.some(
    (next) =>
      next.stage === "open" &&
      next.key === key &&
      next.destination === destination &&
      next.queued_ms >= until_ms,
  )
}

function endIfOver(
  [pager, before]: Step,
  page: Unfinished,
  { self, members, now }: Membership,
  listing: DirectListing | undefined,
): Step {
  if (listing === undefined) return [pager, { ...before, since: now }]
  const { notification, sender } = page
  const listed = evidenceOf(listing, "toPage", now).problems?.open
  const isListed = notification.incidents.some(
    ({ kind, subject }) =>
      listed?.has(symptomOf(kind, subject)) ||
      // During each retry, a service that is down is listed as failed instead.
      (knownKind(kind) === "service-down" && listed?.has(symptomOf("service-failed", subject))),
  )
  const isCut = cutKeyOf(notification, sender) !== undefined
  const watch = { ...before, wasListed: before.wasListed || isListed || isCut }
  const absent = listing.places.nodes.filter(
    ({ site, name = "" }) => site === listing.site && !members.includes(name),
  )
  const isUnknown = notification.incidents.some(
    ({ node, isOneOff, isClearing }) => !isOneOff && !isClearing && absent.some(({ name }) => name === node),
  )
  const isOver = isCut ? pager.mode === "reachable" : listing.toPage.complete && !isListed && !isUnknown
  const hasSender = sender === self ? isFollowed(pager, page) : members.includes(sender)
  if (hasSender || !isOver) return [pager, { ...watch, since: now }]
  if (now - watch.since < clearMs) return [pager, watch]
  const resolution = resolutionOf(page, watch, listing, now)
  return [withPage(pager, { ...page, stage: "ended", until_ms: now, notification: resolution }), watch]
}

/** A sender forgets its page if it restarts before the delivery, or loses its disk. */
function isFollowed({ announced, outbox }: Pager, { id }: SharedPage): boolean {
  const queued = [...outbox.pending.values()].map(({ notification }) => notification)
  return [...announced.values(), ...queued].some((own) => own.page?.id === id && !isRelayed(own))
}

function resolutionOf(
  { id, notification }: Unfinished,
  { wasListed }: PageWatch,
  { places, toPage }: DirectListing,
  now: WallTime,
): Notification {
  const resolved = ({ isClearing, ...incident }: NotifiedIncident): NotifiedIncident => {
    const isRemoved = incident.node !== undefined && !places.nodes.some(({ name }) => name === incident.node)
    const unconfirmed = wasListed || isClearing ? undefined : "expired"
    const closure = isRemoved ? "removed" : unconfirmed
    return { ...incident, phase: "resolved", resolvedAt: now, closure, impact: toPage.impact || undefined }
  }
  const [lead, ...others] = notification.incidents
  const incidents = [resolved(lead), ...others.map(resolved)] as const
  return { ...notification, id: `${id}-resolve`, action: "resolve", incidents, at: now }
}
