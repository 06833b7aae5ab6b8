/** Silences, and the form that adds one. */
import { type Child, type Element, h } from "../element.ts"
import { time } from "../time.ts"
import { durationText } from "../words.ts"
import { badge, button, empty, field, heading, matchers, note, section, table } from "./parts.ts"

/** In the format of the witness API. */
export interface SilenceRow {
  readonly id: string
  readonly kind: string
  readonly match: readonly string[]
  readonly author: string
  readonly reason: string
  readonly state: string
  readonly starts_at_ms: number
  readonly ends_at_ms: number
}

export interface SilencesOptions {
  readonly now: number
  readonly canOperate: boolean
  /** The matchers with which the form starts. */
  readonly match?: string | undefined
}

export function silences(rows: readonly SilenceRow[], { now, canOperate, match }: SilencesOptions): Element {
  const byEnd = rows.toSorted((a, b) => a.ends_at_ms - b.ends_at_ms)
  const current = ["active", "planned"].flatMap((wanted) => byEnd.filter(({ state }) => state === wanted))
  const ended = byEnd.filter(({ state }) => state === "over").toReversed()
  return h(
    "div",
    { class: "lists" },
    heading(
      "Silences",
      "A silence holds back notifications. Incidents still open, and failovers still happen.",
    ),
    canOperate ? h("div", { class: "needs-script" }, section("Add a silence", form(match))) : undefined,
    section(
      "Active and planned",
      current.length === 0
        ? empty(
            "bell",
            "Nothing is silenced",
            "Add a silence before planned work, so that nobody is paged for it.",
          )
        : list("Active and planned", current, now, canOperate),
    ),
    ended.length === 0
      ? undefined
      : section("Ended", list("Ended", ended, now, false), note("Ended silences are kept for a week.")),
  )
}

function list(label: string, rows: readonly SilenceRow[], now: number, canOperate: boolean): Element {
  return table(
    label,
    ["Matchers", "State", "From", "Until", "Reason", ...(canOperate ? ["Actions"] : [])],
    rows.map((row) => ({
      key: row.id,
      cells: [
        matchers(row.match),
        stateOf(row, now),
        time(row.starts_at_ms, "date-minute"),
        time(row.ends_at_ms, "date-minute"),
        h(
          "div",
          null,
          row.reason,
          h("small", null, `${row.kind === "maintenance" ? "Maintenance, by" : "By"} ${row.author}`),
        ),
        ...(canOperate ? [endButton(row)] : []),
      ],
    })),
  )
}

function stateOf({ state, starts_at_ms, ends_at_ms }: SilenceRow, now: number): Element {
  if (state === "over") return badge("Ended", "plain", "tick")
  const until = (at: number): string => durationText(Math.ceil((at - now) / 60_000) * 60_000)
  return state === "planned"
    ? h("div", null, badge("Planned", "plain", "clock"), h("small", null, `starts in ${until(starts_at_ms)}`))
    : h("div", null, badge("Active", "warn", "silent"), h("small", null, `${until(ends_at_ms)} left`))
}

function endButton({ id, match }: SilenceRow): Child {
  return button({
    label: "End now",
    about: match.join(" and "),
    request: { method: "DELETE", path: `silences/${id}` },
  })
}

function form(match: string | undefined): Element {
  const text = { required: true, autocomplete: "off" }
  const code = { ...text, autocapitalize: "none" }
  const labels = "All must match. Labels: node, site, kind, severity, subject, peer. Operators: = != =~ !~"
  return h(
    "form",
    { class: "form silence", "data-request": JSON.stringify({ method: "POST", path: "silences" }) },
    field("match", "Matchers", { ...code, value: match, placeholder: 'node="a2" kind="node-down"' }, labels),
    field("duration", "Duration", { ...code, placeholder: "2h" }, "30m, 2h or 7d"),
    field("reason", "Reason", { ...text, maxlength: 256, placeholder: "New disks" }),
    h("button", { type: "submit", class: "button primary" }, "Add silence"),
  )
}
