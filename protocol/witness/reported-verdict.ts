/**
 * A node's verdict as it travels with a post (SPEC A2). It decides no vote, and must never cost one: the
 * sender shortens it to fit, and the witness ignores one that it cannot read.
 */
import * as v from "valibot"
import { listOf } from "../list.ts"
import { oneLine } from "../printable.ts"
import { outcomes, verdictStates } from "../verdict.ts"
import { entriesMax, lineCharactersMax, linesMax, reportedOverviewSchema } from "./reported-overview.ts"

const line = v.pipe(v.string(), v.maxLength(lineCharactersMax), v.transform(oneLine))
const outcome = v.picklist(outcomes)
const numbers = listOf(v.number(), entriesMax)

export const reportedVerdictSchema = v.object({
  state: v.picklist(verdictStates),
  problems: listOf(
    v.object({
      /** Stays the same while only measurements or free text change. Agents up to 0.4.0 do not send it. */
      id: v.optional(line),
      text: line,
      fix: v.optional(line),
      commands: v.optional(listOf(line, linesMax)),
    }),
    linesMax,
  ),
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
  /** The number of links at the site, and by peer the numbers of the sender's links to it (SPEC A6.6). */
  links: v.optional(
    v.object({
      count: v.number(),
      peers: listOf(v.object({ name: line, up: numbers, impaired: numbers }), entriesMax),
    }),
  ),
  /** The verdict stays readable if a later version extends this. */
  overview: v.optional(v.fallback(v.optional(reportedOverviewSchema), undefined)),
})

export type ReportedVerdict = v.InferOutput<typeof reportedVerdictSchema>
