/**
 * A node's verdict as it travels with a post (SPEC A2). It is only displayed, and must never cost a vote: the
 * sender shortens it to fit, and the witness ignores one that it cannot read.
 */
import * as v from "valibot"
import { listOf } from "../list.ts"
import { oneLine } from "../printable.ts"
import { outcomes, verdictStates } from "../verdict.ts"
import { entriesMax, lineCharactersMax, linesMax, reportedOverviewSchema } from "./reported-overview.ts"

const line = v.pipe(v.string(), v.maxLength(lineCharactersMax), v.transform(oneLine))
const outcome = v.picklist(outcomes)

export const reportedVerdictSchema = v.object({
  state: v.picklist(verdictStates),
  problems: listOf(v.object({ text: line, fix: v.optional(line) }), linesMax),
  next_failure: v.object({
    outcome,
    text: line,
    details: listOf(line, linesMax),
  }),
  standby_site: listOf(line, linesMax),
  /** As in the status. */
  virtual_ips: v.optional(
    listOf(v.object({ service: line, addresses: listOf(line, entriesMax) }), entriesMax),
  ),
  /** The verdict stays readable if a later version extends this. */
  overview: v.optional(v.fallback(v.optional(reportedOverviewSchema), undefined)),
})

export type ReportedVerdict = v.InferOutput<typeof reportedVerdictSchema>
