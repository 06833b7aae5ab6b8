/**
 * The direct pages of a site, of which each member keeps a copy (SPEC A31). Pure. A page only moves to later
 * stages, so copies can be merged in any order.
 */

import * as v from "valibot"
import {
  progressOf,
  type ReportedPage,
  reportedPageLimits,
  reportedPageSchema,
} from "../../../protocol/witness/reported-pages.ts"
import { incidentId } from "../../../worker/portable/alerts/incident.ts"
import type { Notification } from "../../../worker/portable/alerts/notification.ts"

const notificationOutline = v.object({ id: v.string(), incidents: v.looseTuple([v.object({})]) })

export const sharedPageSchema = v.object({
  ...reportedPageSchema.entries,
  /** The node that has raised the page. While it is a member, it decides when the page ends. */
  sender: v.string(),
  delivered_ms: v.optional(v.number()),
  /** The first notification, and from `ended` on the resolution. A finished page has none. */
  notification: v.optional(v.custom<Notification>((value) => v.is(notificationOutline, value))),
})

export type SharedPage = v.InferOutput<typeof sharedPageSchema>

/** The `until_ms` of a page that has not ended. */
export const noEnd = Number.MAX_SAFE_INTEGER
/** Finished pages tell a member or witness that was away what it need not send. */
const finishedMax = 64

export function isFinished({ stage }: SharedPage): boolean {
  return stage === "resolved" || stage === "withdrawn"
}

/** Unfinished pages come first, then new ones. Returns `known` itself if nothing has changed. */
export function merged(known: readonly SharedPage[], offered: readonly SharedPage[]): readonly SharedPage[] {
  const byId = new Map(known.map((page) => [page.id, page]))
  for (const page of offered) {
    const own = byId.get(page.id)
    const late = own && (reopened(own, page) ?? reopened(page, own))
    if (late !== undefined && !byId.has(late.id)) byId.set(late.id, late)
    if (own === undefined || progressOf(page) > progressOf(own))
      byId.set(page.id, isFinished(page) ? { ...page, notification: undefined } : page)
  }
  const timeOf = ({ until_ms, queued_ms }: SharedPage): number => (until_ms === noEnd ? queued_ms : until_ms)
  const all = [...byId.values()].toSorted((a, b) => timeOf(b) - timeOf(a) || (a.id < b.id ? -1 : 1))
  const next = [...all.filter((page) => !isFinished(page)), ...all.filter(isFinished).slice(0, finishedMax)]
  return next.every((page, index) => page === known[index]) ? known : next
}

/** A member that was cut off may deliver a page after its resolution. That needs a resolution of its own. */
function reopened(done: SharedPage, copy: SharedPage): SharedPage | undefined {
  const { stage, delivered_ms: at = 0 } = copy
  if (done.stage !== "resolved" || stage !== "open" || at === done.delivered_ms || at < done.until_ms)
    return undefined
  return { ...copy, id: incidentId("", "reopened", copy.id, String(at)).slice(0, 16), until_ms: noEnd }
}

/** The witness raises some events itself, when the first post after its absence arrives. */
const handoverMs = 10_000
/** By then, a witness that is back has compared its incidents with a page. */
const reportedForMs = 3_600_000

/** The delivered pages for the witness, which was last away at `awayAt`. What begins later is its to page. */
export function pagesToReport(pages: readonly SharedPage[], awayAt: number, now: number): ReportedPage[] {
  return pages
    .filter(({ stage }) => stage !== "queued" && stage !== "withdrawn")
    .filter(({ until_ms }) => now - Math.max(until_ms, awayAt) < reportedForMs)
    .slice(0, reportedPageLimits.pages)
    .map(({ sender: _sender, delivered_ms: _at, notification: _notification, ...page }) => ({
      ...page,
      until_ms: Math.min(page.until_ms, awayAt + handoverMs),
    }))
}
