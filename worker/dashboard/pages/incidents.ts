/** Incidents, with who acknowledged them and who was notified. */
import { type Element, h } from "../element.ts"
import type { Tone } from "../overview.ts"
import { timeText } from "../time.ts"
import { agoText } from "../words.ts"
import { badge, button, facts, section } from "./parts.ts"

/** In the format of the witness API. */
export interface IncidentRow {
  readonly id: string
  readonly state: string
  readonly severity: string
  readonly title: string
  readonly detail: string
  readonly since_ms: number
  readonly opened_at_ms?: number
  readonly acknowledged_by?: string
}

export interface IncidentsOptions {
  readonly now: number
  readonly canOperate: boolean
}

const tones: Readonly<Record<string, Tone>> = { critical: "bad", warning: "between", info: "good" }

export function incidents(rows: readonly IncidentRow[], options: IncidentsOptions): Element {
  const open = rows.filter(({ state }) => state !== "resolved")
  const ended = rows.filter(({ state }) => state === "resolved")
  return h(
    "div",
    null,
    section(
      "Open incidents",
      open.length === 0 ? h("p", null, "No open incidents.") : undefined,
      h("ul", { class: "cards" }, ...open.map((row) => card(row, options))),
    ),
    ended.length === 0
      ? undefined
      : section("Resolved", h("ul", { class: "cards" }, ...ended.map((row) => card(row, options)))),
  )
}

function card(row: IncidentRow, { now, canOperate }: IncidentsOptions): Element {
  const { id, state, severity, title, detail, since_ms, opened_at_ms = since_ms, acknowledged_by } = row
  const act = (verb: string) => ({ method: "POST", path: `incidents/${id}/${verb}` })
  const isOpen = state === "open" || state === "acknowledged"
  return h(
    "li",
    { key: `${id}${since_ms}` },
    h("h3", null, title),
    badge(severity, tones[severity] ?? "between"),
    h("span", null, state),
    facts([
      ["since", `${timeText(opened_at_ms)}, ${agoText(opened_at_ms, now)}`],
      ["by", acknowledged_by],
      ["detail", detail],
    ]),
    h("p", null, h("a", { href: `incidents?id=${id}` }, "Who was notified, and why")),
    canOperate && isOpen
      ? h(
          "p",
          { class: "actions" },
          state === "open"
            ? button({ label: "Acknowledge", about: title, request: act("acknowledge") })
            : undefined,
          button({
            label: "Resolve",
            about: title,
            request: act("resolve"),
            confirm: "Resolve this incident? It reopens only if the problem occurs again.",
          }),
        )
      : undefined,
  )
}

export interface ExplainedIncident extends IncidentRow {
  readonly now: readonly { readonly receiver?: string; readonly text: string }[]
  readonly history: readonly { readonly at_ms: number; readonly receiver?: string; readonly text: string }[]
}

/** One incident with everything that was sent or not sent. */
export function incident(row: ExplainedIncident, options: IncidentsOptions): Element {
  const words = ({ receiver, text }: { readonly receiver?: string; readonly text: string }): string =>
    receiver === undefined ? text : `${receiver}: ${text}`
  return h(
    "div",
    null,
    section("Incident", h("ul", { class: "cards" }, card(row, options))),
    section("Now", h("ul", null, ...row.now.map((each) => h("li", null, words(each))))),
    section(
      "Notification history",
      h("ul", null, ...row.history.map((each) => h("li", null, `${timeText(each.at_ms)} ${words(each)}`))),
    ),
  )
}
