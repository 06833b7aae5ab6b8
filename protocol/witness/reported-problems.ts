/**
 * The problems that a node's status shows, as they travel with each post (SPEC A23). The alert router makes
 * its incidents agree with them. They decide no vote, so the witness ignores a report that it cannot read.
 */

import * as v from "valibot"
import { listOf } from "../list.ts"
import { oneLine } from "../printable.ts"
import { lineCharactersMax } from "./reported-overview.ts"
import { pageReportSchema } from "./reported-pages.ts"

/** More than a site has nodes or services, so that one fault of all of them fits. */
export const problemsMax = 64

const line = v.pipe(v.string(), v.maxLength(lineCharactersMax), v.transform(oneLine))
const flag = v.optional(v.boolean())

const problemSchema = v.object({
  /** The kind of its incident. Missing if the problem usually follows from another one. */
  kind: v.optional(line),
  /** As in an event of that kind. */
  subject: line,
  text: line,
  fix: v.optional(line),
  /** When the sender first saw it, by its wall clock. */
  since_ms: v.pipe(v.number(), v.finite()),
  /** It has lasted long enough to open an incident. Before that, it only keeps one open. */
  lasting: flag,
  /** Only the sender can know of it. */
  own: flag,
  /** An operator has caused it, for example by a standby. */
  planned: flag,
  /** It only repeats a problem that another site lists under the same subject. */
  echo: flag,
})

export const problemReportSchema = v.object({
  open: listOf(problemSchema, problemsMax),
  /** False if the absence of a problem proves nothing, for example because the agent has just started. */
  complete: v.boolean(),
  /** The incidents that have recently interrupted a service, even if they are over. */
  outages: listOf(v.object({ kind: line, subject: line }), problemsMax),
  /** Where the services run, for example `web now runs on a2.` */
  impact: line,
  /** Missing if the node has no receivers. */
  direct: v.optional(pageReportSchema),
})

export type ReportedProblem = v.InferOutput<typeof problemSchema>
export type ProblemReport = v.InferOutput<typeof problemReportSchema>

/** What identifies a problem. Its sentence does not, because that may contain a measurement. */
export function problemKey({ kind = "", subject }: Pick<ReportedProblem, "kind" | "subject">): string {
  return `${kind} ${subject}`
}

/** The part of a report that no other member can give. */
export function ownPart({ open, complete, direct }: ProblemReport): ProblemReport {
  return { open: open.filter(({ own }) => own), complete, outages: [], impact: "", ...(direct && { direct }) }
}
