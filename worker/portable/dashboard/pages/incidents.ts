/** Incidents, with who acknowledged them and who was notified. */
import { type Child, type Element, h } from "../element.ts"
import { time } from "../time.ts"
import { agoText, countText, durationText } from "../words.ts"
import { type DeliveryRow, deliveryTable } from "./deliveries.ts"
import { badge, button, empty, facts, heading, note, section, table, withCode } from "./parts.ts"

/** In the format of the witness API. */
export interface IncidentRow {
  readonly id: string
  readonly state: string
  readonly kind: string
  readonly subject: string
  readonly severity: string
  readonly title: string
  readonly detail: string
  readonly site?: string
  readonly count: number
  readonly since_ms: number
  readonly resolved_at_ms?: number
  readonly acknowledged_by?: string
}

export interface IncidentList {
  /** Most severe first. */
  readonly rows: readonly IncidentRow[]
  /** The number of unresolved incidents that did not fit. */
  readonly omitted: number
}

export interface IncidentsOptions {
  readonly now: number
  readonly canOperate: boolean
}

const isOpen = ({ state }: IncidentRow): boolean => state === "open" || state === "acknowledged"

export function incidents({ rows, omitted }: IncidentList, options: IncidentsOptions): Element {
  const open = rows.filter(isOpen)
  const group = (title: string, state: string, remark: string): Child => {
    const found = rows.filter((row) => row.state === state)
    return found.length === 0 ? undefined : section(title, list(title, found, options), note(remark))
  }
  const overview = h("a", { href: "./" }, "overview")
  return h(
    "div",
    { class: "lists incidents" },
    heading("Incidents", open.length === 0 ? undefined : summaryOf(open, omitted)),
    section(
      "Open",
      open.length === 0
        ? empty("bell", "No open incidents", "The ", overview, " shows the state of the cluster.")
        : list("Open", open, options),
      omitted === 0
        ? undefined
        : note(
            `Not shown: ${omitted} more, none of them more urgent. \`quorumbeat alerts list\` lists them.`,
          ),
    ),
    group("Just begun", "pending", "An incident opens only if its problem lasts. Nobody is notified before."),
    group("Recovered", "clearing", "The problem has ended. The incident is resolved if it does not return."),
    group("Resolved", "resolved", "Only recent ones are shown. `quorumbeat alerts list --all` lists more."),
  )
}

function summaryOf(open: readonly IncidentRow[], omitted: number): string {
  if (omitted > 0) return "The most severe come first."
  const critical = open.filter(({ severity }) => severity === "critical").length
  const waiting = open.filter(({ state }) => state === "open").length
  return `${open.length} open: ${critical} critical, ${waiting} not acknowledged. The most severe come first.`
}

function list(label: string, rows: readonly IncidentRow[], options: IncidentsOptions): Element {
  const hasActions = options.canOperate && rows.some(isOpen)
  return table(
    label,
    ["Incident", "Severity", "Began", "State", ...(hasActions ? ["Actions"] : [])],
    rows.map((row) => ({
      key: `${row.id} ${row.since_ms}`,
      class: row.state === "open" && row.severity === "critical" ? "urgent" : "",
      cells: [
        h(
          "div",
          null,
          h("a", { href: `incidents?id=${row.id}` }, row.title),
          row.detail === "" ? undefined : h("small", null, ...withCode(row.detail)),
        ),
        severityBadge(row),
        h(
          "div",
          null,
          agoText(row.since_ms, options.now),
          h("small", null, time(row.since_ms, "date-minute")),
        ),
        stateText(row),
        ...(hasActions ? [h("div", { class: "actions" }, ...actions(row))] : []),
      ],
    })),
  )
}

/** Only a problem that is present has a colour. */
function severityBadge(row: IncidentRow): Element {
  if (row.severity === "critical") return badge("Critical", isOpen(row) ? "bad" : "plain", "down")
  if (row.severity === "warning") return badge("Warning", isOpen(row) ? "warn" : "plain", "risk")
  return badge("Info", "plain", "info")
}

function stateText({ state, acknowledged_by, since_ms, resolved_at_ms }: IncidentRow): string {
  if (state === "open") return "Not acknowledged"
  if (state === "acknowledged") return `Acknowledged by ${acknowledged_by}`
  if (state === "pending") return "Not open yet"
  if (state === "clearing") return "Recovered"
  return resolved_at_ms === undefined
    ? "Resolved"
    : `Resolved after ${durationText(resolved_at_ms - since_ms)}`
}

function actions(row: IncidentRow): readonly Child[] {
  const { id, state, title: about } = row
  const request = (verb: string) => ({ method: "POST", path: `incidents/${id}/${verb}` })
  const confirm = `Resolve \u201c${about}\u201d? It reopens only if the problem occurs again, not while it lasts.`
  return [
    state === "open" ? button({ label: "Acknowledge", about, request: request("acknowledge") }) : undefined,
    isOpen(row) ? button({ label: "Resolve", about, request: request("resolve"), confirm }) : undefined,
  ]
}

interface Explanation {
  readonly receiver?: string
  readonly escalation?: number
  readonly text: string
}

const nouns = { trigger: "alert", update: "update", acknowledge: "acknowledgement", resolve: "resolution" }

/** `alert sent` for `sent: trigger`. */
function noteText(text: string): string {
  return Object.entries(nouns).reduce(
    (all, [action, noun]) => all.replace(new RegExp(`^sent: ${action}\\b`), `${noun} sent`),
    text,
  )
}

function recipient({ receiver = "All receivers", escalation = 0 }: Explanation): string {
  return escalation === 0 ? receiver : `${receiver}, step ${escalation}`
}

export interface ExplainedIncident extends IncidentRow {
  readonly now: readonly Explanation[]
  readonly history: readonly (Explanation & { readonly at_ms: number })[]
  readonly deliveries: readonly DeliveryRow[]
}

/** One incident with everything that was sent or not sent. */
export function incident(row: ExplainedIncident, { now, canOperate }: IncidentsOptions): Element {
  const { id, kind, subject, site, count, since_ms, detail, history, deliveries } = row
  const match = `kind="${kind}" subject="${subject}"`
  const silence = h(
    "a",
    { class: "button needs-script", href: `silences?${new URLSearchParams({ match })}` },
    "Silence\u2026",
  )
  const said = ({ text }: Explanation): Element => h("span", null, ...withCode(noteText(text)))
  return h(
    "div",
    { class: "lists" },
    heading(
      row.title,
      detail === "" ? undefined : h("span", null, ...withCode(detail)),
      canOperate && isOpen(row) ? h("div", { class: "actions" }, ...actions(row), silence) : undefined,
    ),
    h(
      "div",
      { class: "columns" },
      section(
        "Incident",
        facts([
          ["Severity", severityBadge(row)],
          ["State", stateText(row)],
          ["Began", h("div", null, agoText(since_ms, now), h("small", null, time(since_ms)))],
          ["Occurred", count > 1 ? countText(count, "time") : undefined],
          ["Site", site],
          ["Kind", h("code", null, kind)],
          ["Full report", h("code", null, `quorumbeat report ${id.slice(0, 8)}`)],
        ]),
      ),
      section("Who is notified", facts(row.now.map((each) => [recipient(each), said(each)]))),
    ),
    history.length === 0
      ? undefined
      : section(
          "History",
          table(
            "History",
            ["What happened", "Receiver", "Time"],
            history.map((each) => [said(each), each.receiver, time(each.at_ms)]),
          ),
        ),
    deliveries.length === 0 ? undefined : section("Deliveries", deliveryTable(deliveries, canOperate)),
  )
}
