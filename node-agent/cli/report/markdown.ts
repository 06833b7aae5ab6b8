/** Writes the report of an incident as Markdown. Text from users and nodes is escaped. */

import { oneLine } from "../../../protocol/printable.ts"
import type { HistoryLine } from "../history/merge.ts"
import { secondText } from "../time.ts"

/** An incident as the witness's API returns it. */
export interface ReportedIncident {
  readonly id: string
  readonly state: string
  readonly severity: string
  readonly title: string
  readonly detail: string
  readonly since_ms: number
  readonly resolved_at_ms?: number
  readonly acknowledged_by?: string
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

export interface Report {
  readonly cluster: string
  readonly incident: ReportedIncident
  /** The events around the incident, in order. */
  readonly timeline: readonly HistoryLine[]
  /** Messages about sources that are missing or incomplete. */
  readonly gaps: readonly string[]
}

/** A fault up to this long before an incident is listed as a possible cause. */
const leadMs = 60_000

export function reportText({ cluster, incident, timeline, gaps }: Report): string {
  const { title, state, severity, detail, since_ms, now, history, deliveries } = incident
  const causes = timeline.filter(
    ({ at_ms, severity: weight }) => weight !== "info" && at_ms <= since_ms && at_ms >= since_ms - leadMs,
  )
  const said = ({ receiver, text: words }: { readonly receiver?: string; readonly text: string }): string =>
    receiver === undefined ? text(words) : `${text(receiver)}: ${text(words)}`
  return [
    `# ${text(title)}`,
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
    ...chapter("Causes", [
      ...causes.map((each) => `${time(each.at_ms)}: ${text(each.text)}`),
      ...(causes.length === 0 ? ["Nothing else went wrong in the minute before."] : []),
    ]),
    ...chapter(
      "Timeline",
      timeline.map((each) => `${time(each.at_ms)}: ${text(each.text)} (${each.by.map(text).join(", ")})`),
    ),
    ...chapter("Alerts sent", [
      ...deliveries.map(
        (each) =>
          `${time(each.posted_at_ms)}: ${each.action} to ${text(each.receiver)}: ${each.state}` +
          ` after ${each.attempts} attempts${each.reason === "" ? "" : ` (${text(each.reason)})`}`,
      ),
      ...(deliveries.length === 0 ? ["None."] : []),
    ]),
    ...chapter("Why others were not sent", [
      ...history.map((each) => `${time(each.at_ms)}: ${said(each)}`),
      ...now.map((each) => `now: ${said(each)}`),
    ]),
    ...(gaps.length === 0 ? [] : chapter("Missing data", gaps.map(text))),
    "",
  ].join("\n")
}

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
