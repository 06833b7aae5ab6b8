/** Writes the report of an incident as Markdown. Text from users and nodes is escaped. */

import { oneLine } from "../../../protocol/printable.ts"
import type { IncidentRow } from "../../../worker/portable/dashboard/pages/incidents.ts"
import { absenceText, causeText } from "../../../worker/portable/dashboard/timeline/words.ts"
import { secondText } from "../../status/verdict/words.ts"
import type { Related } from "./related.ts"

/** An incident as the witness's API returns it. */
export interface ReportedIncident extends Omit<IncidentRow, "site" | "count"> {
  readonly acknowledged_at_ms?: number
  readonly now: readonly { readonly receiver?: string; readonly text: string }[]
  readonly history: readonly { readonly at_ms: number; readonly receiver?: string; readonly text: string }[]
  readonly deliveries: readonly {
    readonly receiver: string
    readonly action: string
    readonly state: string
    readonly attempts: number
    readonly reason: string
    readonly posted_at_ms: number
  }[]
}

export interface Report extends Related {
  readonly cluster: string
  readonly incident: ReportedIncident
  /** Messages about sources that are missing or incomplete. */
  readonly gaps: readonly string[]
}

export function reportText(report: Report): string {
  const { cluster, incident, timeline, gaps } = report
  const { title, state, severity, detail, since_ms, now, history, deliveries } = incident
  const said = ({ receiver, text: words }: Remark): string =>
    receiver ? `${text(receiver)}: ${text(words)}` : text(words)
  // The notes also record what was sent, and when the incident opened and ended.
  const isOther = ({ receiver }: Remark): boolean =>
    receiver ? deliveries.every((each) => each.receiver !== receiver) : deliveries.length === 0
  const unsent = [
    ...history.filter(isOther).map((each) => `${time(each.at_ms)}: ${said(each)}`),
    ...now.filter(isOther).map((each) => `now: ${said(each)}`),
  ]
  return [
    `# ${text(title)}`,
    ...chapter("Impact", impactLines(report).map(text)),
    "",
    "## Incident",
    "",
    `Cluster ${text(cluster)}, ${severity}, ${state}. Incident ${incident.id}.`,
    ...(detail === "" ? [] : ["", text(detail)]),
    "",
    ...list([
      `began: ${time(since_ms)}`,
      ...(incident.acknowledged_at_ms === undefined
        ? []
        : [`acknowledged: ${time(incident.acknowledged_at_ms)} by ${text(incident.acknowledged_by ?? "")}`]),
      ...(incident.resolved_at_ms === undefined ? [] : [`ended: ${time(incident.resolved_at_ms)}`]),
    ]),
    ...chapter("Timeline", [
      ...timeline.map((each) => `${time(each.at_ms)}: ${text(each.text)} (${each.by.map(text).join(", ")})`),
      ...(timeline.length === 0 ? ["No entry is about this incident."] : []),
    ]),
    ...chapter("Alerts sent", [
      ...deliveries.map(
        (each) =>
          `${time(each.posted_at_ms)}: ${each.action} to ${text(each.receiver)}: ${each.state}` +
          ` after ${each.attempts} attempt${each.attempts === 1 ? "" : "s"}${each.reason === "" ? "" : ` (${text(each.reason)})`}`,
      ),
      ...(deliveries.length === 0 ? ["None."] : []),
    ]),
    ...(unsent.length === 0 ? [] : chapter("Why others were not sent", unsent)),
    ...(gaps.length === 0 ? [] : chapter("Missing data", gaps.map(text))),
    "",
  ].join("\n")
}

function impactLines({ incident, episodes, unknown }: Report): readonly string[] {
  const splits = episodes.flatMap(({ cause, begin }) =>
    cause.kind === "split-brain" ? [`Split brain, found at ${time(begin)}: ${causeText(cause)}.`] : [],
  )
  // The history may lack the event.
  if (incident.kind === "dual-active" && splits.length === 0)
    splits.push(`Split brain, reported at ${time(incident.since_ms)}: ${incident.title}.`)
  const absences = episodes.flatMap((episode) => episode.absences)
  const doubtful = unknown.filter((name) => absences.every(({ service }) => service !== name))
  return [
    ...splits.map((line) => `${line} Check its data.`),
    ...absences.map(
      (each) => `${absenceText(each)}. It began at ${time(each.begin)}: ${causeText(each.cause)}.`,
    ),
    ...(doubtful.length > 0 ? [`The state of ${doubtful.join(", ")} at that time is not known.`] : []),
    ...(splits.length + absences.length + doubtful.length === 0
      ? ["No service was interrupted by this incident."]
      : []),
  ]
}

type Remark = ReportedIncident["now"][number]

function chapter(title: string, lines: readonly string[]): readonly string[] {
  return ["", `## ${title}`, "", ...list(lines)]
}

function list(lines: readonly string[]): readonly string[] {
  return lines.map((line) => `- ${line}`)
}

/** The text on one line, with Markdown and HTML characters escaped. */
function text(words: string): string {
  return oneLine(words).replaceAll(/[\\`*_{}[\]<>#|~&]/g, "\\$&")
}

function time(at: number): string {
  return `${secondText(at)} UTC`
}
