/** What the nodes of a site have paged themselves, so that the witness does not repeat it (SPEC A32). */
import * as v from "valibot"
import { listOf } from "../list.ts"

export const reportedPageLimits = { pages: 32, destinations: 64, symptoms: 50, characters: 600 } as const

/**
 * A page only moves forward. `withdrawn`: its sender no longer wants it delivered. `open`: delivered.
 * `ended`: its resolution is due. `resolved`: that is delivered too.
 */
const pageStages = ["queued", "withdrawn", "open", "ended", "resolved"] as const

const text = v.pipe(v.string(), v.maxLength(reportedPageLimits.characters))
const digest = v.pipe(v.string(), v.maxLength(16))
const time = v.pipe(v.number(), v.finite())

export const reportedPageSchema = v.object({
  id: digest,
  stage: v.picklist(pageStages),
  /** Identifies the receiver, whatever its name. */
  destination: digest,
  /** The dedup key, and the receiving service's own id. */
  key: v.pipe(v.string(), v.regex(/^[\w.:-]{1,128}$/)),
  reference: v.optional(text),
  symptoms: listOf(digest, reportedPageLimits.symptoms),
  critical: v.boolean(),
  queued_ms: time,
  /** The page says nothing about what began after this time. */
  until_ms: time,
})

export const pageReportSchema = v.object({
  /** The receivers of the reporting node. */
  destinations: listOf(digest, reportedPageLimits.destinations),
  pages: listOf(reportedPageSchema, reportedPageLimits.pages),
})

export type ReportedPage = v.InferOutput<typeof reportedPageSchema>
export type PageReport = v.InferOutput<typeof pageReportSchema>

export function progressOf({ stage }: ReportedPage): number {
  return pageStages.indexOf(stage)
}

/** The parts of a report that are worth a post and a write. */
export function pageFacts(report: PageReport | undefined): readonly string[] {
  return [...(report?.destinations ?? []), ...(report?.pages ?? []).map(({ id, stage }) => `${id} ${stage}`)]
}
