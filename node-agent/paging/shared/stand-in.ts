/**
 * Finishes the pages that their sender cannot (SPEC A31). Pure. The members take turns to deliver what stays
 * undelivered, and end the page of a lost sender when their own status shows that the problem is over.
 */
import type { WallTime } from "../../../protocol/units.ts"
import { isAboutIdleService, meansNotRunning } from "../../../worker/portable/alerts/evidence.ts"
import { symptomOf } from "../../../worker/portable/alerts/incident.ts"
import type { Notification, NotifiedIncident } from "../../../worker/portable/alerts/notification.ts"
import { post } from "../../../worker/portable/alerts/outbox/outbox.ts"
import { mayKeepDown } from "../../../worker/portable/alerts/problems.ts"
import { kindsThatCover } from "../../../worker/portable/alerts/same-outage.ts"
import { isRelayed, withPage } from "../conversations.ts"
import { type DirectListing, evidenceOf } from "../listing.ts"
import { type Pager, pagedByWitnessMs } from "../pager.ts"
import { cutKeyOf, type Membership } from "./own-queue.ts"
import type { SharedPage } from "./pages.ts"

/** What this node has seen of a page in its current stage. */
export interface PageWatch {
  readonly stage: SharedPage["stage"]
  /** Since when its notification has waited. For an open page: since when its problems have been gone. */
  readonly since: WallTime
  readonly wasRelayed?: boolean
  /** This node keeps trying to deliver it, even if the witness is reachable. */
  readonly wasAdopted?: boolean
  /** This node has queued it for a problem without an event, so the witness may never hear of it. */
  readonly lacksEvent?: boolean
  /** This node's status has shown the problem, so its absence means a repair. */
  readonly wasListed?: boolean
}

/** Longer than one attempt of the sender can take. */
const relayAfterMs = 22_000
const turnMs = 5_000
const clearMs = 30_000
/** Within this time of its return or of an agent's start, the witness has paged the problems that last. */
const witnessPagesWithinMs = 120_000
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
        : relay([pager, watch], page, membership, listing)
    pager = next
    watches.set(id, watched)
  }
  return { ...pager, watches }
}

function relay(
  [pager, watch]: Step,
  page: Unfinished,
  membership: Membership,
  listing: DirectListing | undefined,
): Step {
  const { self, members, destinations, now } = membership
  const { id, stage, sender } = page
  if (stage === "ended" && (isReopened(page, pager.pages) || now - watch.since > abandonedAfterMs))
    return [withPage(pager, { ...page, stage: "resolved" }), watch]
  if ([...pager.outbox.pending.values()].some((queued) => queued.notification.page?.id === id))
    return [pager, { ...watch, lacksEvent: watch.lacksEvent ?? (sender === self && lacksEvent(page, pager)) }]
  const [receiver] = [...destinations].find(([, destination]) => destination === page.destination) ?? []
  const isUnreported = stage === "queued" && watch.lacksEvent === true && pager.mode === "reachable"
  if (receiver !== undefined && !watch.wasAdopted && (isUnreported || isOrphan(page, pager, members)))
    return adopt([pager, watch], page, { ...membership, receiver }, listing)
  // The sender has dropped it from its queue, or the witness takes over.
  if (stage === "queued" && (sender === self || (pager.mode === "reachable" && !members.includes(sender))))
    return [withPage(pager, { ...page, stage: "withdrawn" }), watch]
  const isLeftToWitness = stage === "queued" && pager.mode === "reachable"
  if (
    receiver === undefined ||
    watch.wasRelayed ||
    isLeftToWitness ||
    !isTurn([pager, watch], page, membership)
  )
    return [pager, watch]
  return [withRelayed(pager, page, receiver, now), { ...watch, wasRelayed: true }]
}

/**
 * Several members may have queued the same news. Those pages take their turns one after the other, so that
 * the first delivery withdraws the rest.
 */
function isTurn([{ pages }, { since }]: Step, page: SharedPage, { self, members, now }: Membership): boolean {
  const earlier = pages.filter((other) => other.id < page.id && haveSameNews(other, page))
  const turn = earlier.length * members.length + members.filter((name) => name !== page.sender).indexOf(self)
  return now - since >= relayAfterMs + turn * turnMs
}

function haveSameNews(a: SharedPage, b: SharedPage): boolean {
  const areQueued = a.stage === "queued" && b.stage === "queued"
  return (
    areQueued &&
    a.destination === b.destination &&
    a.critical === b.critical &&
    a.symptoms.join() === b.symptoms.join()
  )
}

function withRelayed(pager: Pager, page: Unfinished, receiver: string, now: WallTime): Pager {
  const { id, key, notification } = page
  const { outbox } = post(pager.outbox, { ...notification, receiver, dedupKey: id, page: { id, key } }, now)
  return { ...pager, outbox }
}

/**
 * Whether the page is undelivered, and its events may have been lost with an agent before the witness got
 * them. That does not matter for a cut uplink, which the witness notices by itself.
 */
function isOrphan(page: Unfinished, { startedAt }: Pager, members: readonly string[]): boolean {
  const { stage, sender, queued_ms, notification } = page
  const isCut = cutKeyOf(notification, sender) !== undefined
  return stage === "queued" && !isCut && (queued_ms < startedAt || !members.includes(sender))
}

/** Whether one of the page's incidents was opened from this node's status alone (SPEC A23.2). */
function lacksEvent({ notification }: Unfinished, { alerts }: Pager): boolean {
  const known = [...alerts.incidents.values()]
  return notification.incidents.some(({ id }) => known.find((each) => each.id === id)?.reported === undefined)
}

/** Sends a page whose events the witness may lack, unless it pages the problems itself (SPEC A31.5). */
function adopt(
  [pager, watch]: Step,
  page: Unfinished,
  membership: Membership & { readonly receiver: string },
  listing: DirectListing | undefined,
): Step {
  const { members, receiver, now } = membership
  const isOver = listing !== undefined && hasEnded(page, listing, members, now)
  if (pager.mode === "reachable" && !isOver) {
    if (now - pager.awayAt >= pagedByWitnessMs && isPagedByWitness(page, listing, now))
      return [withPage(pager, { ...page, stage: "withdrawn" }), watch]
    if (now - pager.awayAt < witnessPagesWithinMs) return [pager, { ...watch, since: now }]
  }
  if (!isTurn([pager, watch], page, membership)) return [pager, watch]
  const notification = isOver ? asOver(page.notification, listing) : page.notification
  const next = withRelayed(pager, { ...page, notification }, receiver, now)
  return [next, { ...watch, wasRelayed: true, wasAdopted: true }]
}

/** Whether the page's problems have been listed for long enough for a reachable witness to page them. */
function isPagedByWitness(
  { notification }: Unfinished,
  listing: DirectListing | undefined,
  now: WallTime,
): boolean {
  const listed = evidenceOf(listing, "atWitness", now).problems?.open
  return notification.incidents.every(({ kind, subject }) =>
    [kind, ...kindsThatCover(kind)].some((other) => listed?.get(symptomOf(other, subject))?.isLasting),
  )
}

/** Words a late page for the present. Every member's status would show a lost node or a down service. */
function asOver(notification: Notification, { toPage }: DirectListing): Notification {
  const over = (incident: NotifiedIncident): NotifiedIncident => {
    const isProven = incident.kind === "node-down" || meansNotRunning(incident.kind)
    const current = { ...incident, impact: toPage.impact || undefined }
    return isProven ? { ...current, isClearing: true, remedy: undefined } : current
  }
  const [lead, ...others] = notification.incidents
  return { ...notification, incidents: [over(lead), ...others.map(over)] }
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
  const isCut = cutKeyOf(notification, sender) !== undefined
  const watch = { ...before, wasListed: before.wasListed || isListed(page, listing, now) || isCut }
  const isOver = isCut ? pager.mode === "reachable" : hasEnded(page, listing, members, now)
  const hasSender = sender === self ? isFollowed(pager, page) : members.includes(sender)
  if (hasSender || !isOver) return [pager, { ...watch, since: now }]
  if (now - watch.since < clearMs) return [pager, watch]
  const resolution = resolutionOf(page, watch, listing, now)
  return [withPage(pager, { ...page, stage: "ended", until_ms: now, notification: resolution }), watch]
}

function hasEnded(
  page: Unfinished,
  listing: DirectListing,
  members: readonly string[],
  now: WallTime,
): boolean {
  const absent = listing.places.nodes.filter(
    ({ site, name = "" }) => site === listing.site && !members.includes(name),
  )
  const isUnknown = page.notification.incidents.some(
    ({ node, isOneOff, isClearing }) => !isOneOff && !isClearing && absent.some(({ name }) => name === node),
  )
  return listing.toPage.complete && !isListed(page, listing, now) && !isUnknown
}

function isListed({ notification }: Unfinished, listing: DirectListing, now: WallTime): boolean {
  const listed = evidenceOf(listing, "toPage", now).problems?.open
  return notification.incidents.some(
    (incident) =>
      listed?.has(symptomOf(incident.kind, incident.subject)) ||
      // A service that does not run is listed in turn as failed, as down and as starting.
      (isAboutIdleService(incident, listing) &&
        listing.toPage.open.some((problem) => mayKeepDown(problem, incident.subject))),
  )
}

/** A sender forgets its page if it restarts before the delivery, or loses its disk. */
function isFollowed({ announced, outbox }: Pager, { id }: SharedPage): boolean {
  const queued = [...outbox.pending.values()].map(({ notification }) => notification)
  return [...announced.values(), ...queued].some((own) => own.page?.id === id && !isRelayed(own))
}

function resolutionOf(
  { id, notification }: Unfinished,
  { wasListed }: PageWatch,
  listing: DirectListing,
  now: WallTime,
): Notification {
  const { places, toPage } = listing
  const resolved = ({ isClearing, ...incident }: NotifiedIncident): NotifiedIncident => {
    const isRemoved = incident.node !== undefined && !places.nodes.some(({ name }) => name === incident.node)
    const unconfirmed = wasListed || isClearing ? undefined : "expired"
    const ending = isAboutIdleService(incident, listing) ? "idle" : unconfirmed
    const closure = isRemoved ? "removed" : ending
    return { ...incident, phase: "resolved", resolvedAt: now, closure, impact: toPage.impact || undefined }
  }
  const [lead, ...others] = notification.incidents
  const incidents = [resolved(lead), ...others.map(resolved)] as const
  return { ...notification, id: `${id}-resolve`, action: "resolve", incidents, at: now }
}
