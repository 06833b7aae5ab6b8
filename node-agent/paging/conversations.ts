/** What a node's pager remembers of the notifications that were delivered. Pure. */
import { reportedPageLimits } from "../../protocol/witness/reported-pages.ts"
import type { Notification, Outcome } from "../../worker/portable/alerts/notification.ts"
import { conversationOf, type Outbox } from "../../worker/portable/alerts/outbox/state.ts"
import type { Pager } from "./pager.ts"
import { merged, type SharedPage } from "./shared/pages.ts"

export function without(outbox: Outbox, ids: readonly string[]): Outbox {
  return { ...outbox, pending: new Map([...outbox.pending].filter(([id]) => !ids.includes(id))) }
}

/**
 * Whether a notification ends an incident that was announced here. The witness may not know the incident, or
 * lack the receiver. Nor can it finish a mail that only some recipients got from here.
 */
export function isOwnEnd({ announced }: Pager, notification: Notification): boolean {
  if (notification.copy !== undefined) return true
  return (
    notification.action === "resolve" &&
    (isRelayed(notification) || announced.has(conversationOf(notification)))
  )
}

/** Whether this node delivers a notification even if the witness is reachable (SPEC A14.3, A31.5). */
export function staysHere(pager: Pager, notification: Notification): boolean {
  const isAdopted = isRelayed(notification) && pager.watches.get(notification.dedupKey)?.wasAdopted === true
  return isAdopted || isOwnEnd(pager, notification)
}

export function remembered(pager: Pager, notification: Notification): Pager {
  if (notification.copy !== undefined) return pager
  const key = conversationOf(notification)
  if (notification.action !== "resolve")
    return { ...pager, announced: new Map(pager.announced).set(key, notification) }
  const announced = new Map([...pager.announced].filter(([each]) => each !== key))
  const references = new Map([...pager.references].filter(([each]) => each !== key))
  return { ...pager, announced, references }
}

export function referenced(pager: Pager, notification: Notification, outcome: Outcome): Pager {
  if (!("reference" in outcome) || outcome.reference === undefined) return pager
  const references = new Map(pager.references)
  // An empty id hides that of the shared page, which the service has refused.
  references.set(conversationOf(notification), outcome.reference ?? "")
  return { ...pager, references }
}

/** What a node delivers for another one has a conversation of its own, named after the page. */
export function isRelayed({ dedupKey, page }: Notification): boolean {
  return dedupKey === page?.id
}

export function withPage(pager: Pager, page: SharedPage): Pager {
  return { ...pager, pages: merged(pager.pages, [page]) }
}

/** Moves the shared page on, after its notification was delivered. */
export function withDelivery(pager: Pager, notification: Notification, now: number): Pager {
  const page = pager.pages.find(({ id }) => id === notification.page?.id)
  if (page === undefined || notification.copy !== undefined) return pager
  if (notification.action === "resolve") return withPage(pager, { ...page, stage: "resolved" })
  const given = pager.references.get(conversationOf(notification))
  const reference = (given?.length ?? 0) <= reportedPageLimits.characters ? given : undefined
  return withPage(pager, { ...page, stage: "open", reference, notification, delivered_ms: now })
}

/** The receiving service's id for the conversation, which later notifications refer to. */
export function referenceOf({ references, pages }: Pager, notification: Notification): string | undefined {
  const shared = pages.find(({ id }) => id === notification.page?.id)
  return (references.get(conversationOf(notification)) ?? shared?.reference) || undefined
}
