/**
 * The overview of a node's dashboard as it travels with its verdict, so that the witness shows the same. The
 * fields are those of `worker/portable/dashboard/overview.ts`, without controls and without what changes
 * with time, because each change costs the witness a written row.
 */
import * as v from "valibot"
import { listOf } from "../list.ts"
import { answers, conditions } from "../losses.ts"
import { printable } from "../printable.ts"

export const linesMax = 8
export const lineCharactersMax = 400
/** More than a configuration has nodes or services, or a service resources. */
export const entriesMax = 128
/** The sender leaves out details until it fits. */
export const overviewBytesMax = 16_384

const line = v.pipe(v.string(), v.maxLength(lineCharactersMax), v.transform(printable))
const optionalLine = v.optional(line)
const entries = <Entry extends v.GenericSchema>(entry: Entry) => listOf(entry, entriesMax)
const flag = v.optional(v.boolean())
const answer = v.picklist(answers)
const ifLost = v.optional(v.object({ answer, text: line }))

const remedy = { fix: optionalLine, commands: v.optional(listOf(line, linesMax)) }
const severity = v.optional(v.picklist(["outage", "fault", "threat", "limit", "doubt"]))
const verdict = v.object({
  condition: v.picklist(conditions),
  sentence: line,
  why: optionalLine,
  ...remedy,
  problems: listOf(v.object({ text: line, ...remedy, severity }), linesMax),
  answers: listOf(v.object({ about: line, answer }), linesMax),
  rehearsal: v.optional(v.union([v.pipe(v.number(), v.finite()), v.literal("never")])),
})

const site = v.object({
  name: line,
  state: v.picklist(["active", "ready", "not-ready", "up", "no-quorum", "silent", "never-heard", "unknown"]),
  ifLost,
})

const service = v.object({
  name: line,
  state: line,
  owner: optionalLine,
  site: optionalLine,
  maintenance: flag,
  addresses: v.optional(entries(line)),
  resources: v.optional(entries(line)),
  remarks: v.optional(listOf(line, linesMax)),
  successors: v.optional(entries(v.object({ node: optionalLine, site: optionalLine, answer, text: line }))),
  replicas: v.optional(entries(v.object({ node: line, role: line, inSync: v.boolean() }))),
  instances: v.optional(entries(v.object({ node: line, runs: v.boolean() }))),
})

const vote = v.object({
  voter: line,
  site: optionalLine,
  state: v.picklist(["given", "deciding", "rests", "missing", "unknown"]),
  word: optionalLine,
})

const path = v.object({
  between: v.tuple([line, line]),
  state: v.picklist(["up", "deciding", "impaired", "cut", "unknown"]),
})

export const reportedOverviewSchema = v.object({
  verdict,
  /** Its sentences name the node and its site. Those of 0.3.0 say "this site". */
  isNamed: flag,
  maintenance: flag,
  ifWitnessLost: ifLost,
  sites: entries(site),
  nodes: entries(v.object({ name: line, standby: flag, ifLost })),
  services: entries(service),
  paths: entries(path),
  ballots: entries(v.object({ title: line, ticket: optionalLine, votes: entries(vote) })),
})

export type ReportedOverview = v.InferOutput<typeof reportedOverviewSchema>
