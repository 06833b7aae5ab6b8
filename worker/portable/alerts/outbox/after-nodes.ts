/**
 * Decides what the witness does with a notification, given what the nodes have paged (SPEC A32). Pure.
 * The witness joins a page that a node has delivered: it skips its own, and continues under the node's key.
 */
import { knownKind } from "../../../../protocol/events/catalogue.ts"
import { type WallTime, wallTime } from "../../../../protocol/units.ts"
import { progressOf, type ReportedPage } from "../../../../protocol/witness/reported-pages.ts"
import type { Notification } from "../notification.ts"
import type { ProblemList } from "../problems.ts"
import { type Receiver, traitsOf } from "../receivers/receiver.ts"
import { isFirst } from "../supersession.ts"
import { compareWithPages, destinationDigest, keyOfCut } from "./other-senders.ts"
import { type Attempt, released } from "./outbox.ts"
import { type Changed, conversationOf, type Outbox, type QueuedNotification, withChanges } from "./state.ts"

interface Circumstances {
  readonly receiver: Receiver
  readonly lists: readonly ProblemList[]
  /** The last notification of the same conversation that was delivered. */
  readonly previous: Notification | undefined
  readonly now: WallTime
}

type Decision =
  { readonly kind: "send"; readonly attempt: Attempt } | { readonly kind: "skip"; readonly change: Changed }

/** How long the nodes get to resolve their page, and how often the witness looks meanwhile. */
const resolutionMs = { wait: 90_000, look: 15_000 } as const

export function afterNodes(outbox: Outbox, attempt: Attempt, circumstances: Circumstances): Decision {
  const { receiver, lists, previous, now } = circumstances
  const { queued } = attempt
  const { notification } = queued
  const { action, cluster, incidents } = notification
  // A service that needs reminders merges them itself, and would end an alert without them.
  const needsReminders = traitsOf(receiver).reminderEvery !== undefined
  // A notification that has its page already is a retry or an operator's replay.
  if (needsReminders || notification.copy || notification.page || !outbox.pending.has(queued.id))
    return { kind: "send", attempt }
  const send = (changes: Partial<Notification>): Decision => ({
    kind: "send",
    attempt: { ...attempt, queued: { ...queued, notification: { ...notification, ...changes } } },
  })
  const skip = (changes: Partial<QueuedNotification>): Decision => ({
    kind: "skip",
    change: withChanges(released(outbox, receiver.name), [{ ...queued, ...changes }]),
  })
  const byNode = ({ id, key, reference }: ReportedPage): Decision =>
    skip({
      state: "delivered",
      reason: "a node has delivered it",
      notification: { ...notification, page: { id, key } },
      reference,
    })
  const destination = destinationDigest(cluster, receiver)
  const pages = pagesAt(destination, lists)
  if (isFirst(notification)) {
    const site = silentSiteOf(notification)
    const isShared = lists.some(
      (list) => list.site === site && list.report.direct?.destinations.includes(destination),
    )
    if (site !== undefined && isShared) return send({ page: { key: keyOfCut(cluster, site) } })
    // An incident that returns after a resolution is news, even if a node has not noticed its end yet.
    const later = pages.filter(({ queued_ms }) => previous?.action !== "resolve" || queued_ms > previous.at)
    const found = compareWithPages(notification, later)
    if (found.kind === "told") return byNode(found.page)
    const isRenamed = found.key !== notification.dedupKey
    return send({ incidents: found.incidents, ...(isRenamed && { page: { key: found.key } }) })
  }
  if (previous?.page === undefined) return { kind: "send", attempt }
  if (action === "acknowledge") return send({ page: previous.page })
  const joined = action === "resolve" ? pages.find(({ id }) => id === previous.page?.id) : undefined
  if (joined?.stage === "resolved") return byNode(joined)
  const isUrgent = hasSuccessor(outbox, queued) || incidents.some(({ closure }) => closure === "manual")
  if (joined !== undefined && !isUrgent && now - queued.postedAt < resolutionMs.wait)
    return skip({ nextAt: wallTime(now + resolutionMs.look), reason: "left to the node that has paged" })
  // Without the id, the witness resolves the page itself, because a repeat may have opened it again.
  return send({ page: { key: previous.page.key } })
}

/** The most advanced report of each page. */
function pagesAt(destination: string, lists: readonly ProblemList[]): readonly ReportedPage[] {
  const reported = lists
    .flatMap(({ report }) => report.direct?.pages ?? [])
    .filter((page) => page.destination === destination)
    .toSorted((a, b) => progressOf(a) - progressOf(b) || a.until_ms - b.until_ms)
  return [...new Map(reported.map((page) => [page.id, page])).values()]
}

function silentSiteOf({ incidents: [lead, ...others] }: Notification): string | undefined {
  return knownKind(lead.kind) === "site-silent" && others.length === 0 ? lead.site : undefined
}

function hasSuccessor({ pending }: Outbox, { id, notification }: QueuedNotification): boolean {
  return [...pending.values()].some(
    (other) => other.id !== id && conversationOf(other.notification) === conversationOf(notification),
  )
}
