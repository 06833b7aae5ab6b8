/** The pages for silences and alert rules. */
import { type Element, h } from "../element.ts"
import { timeText } from "../time.ts"
import { button, facts, section } from "./parts.ts"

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

export function silences(rows: readonly SilenceRow[], canOperate: boolean): Element {
  return h(
    "div",
    null,
    section(
      "Silences",
      rows.length === 0 ? h("p", null, "Nothing is silenced.") : undefined,
      h("ul", { class: "cards" }, ...rows.map((row) => card(row, canOperate))),
    ),
    canOperate ? section("Add a silence", form()) : undefined,
  )
}

function card(row: SilenceRow, canOperate: boolean): Element {
  const { id, match, author, reason, state, starts_at_ms, ends_at_ms } = row
  return h(
    "li",
    { key: id },
    h("h3", null, match.join(" and ")),
    h("span", null, state),
    facts([
      ["from", timeText(starts_at_ms)],
      ["until", timeText(ends_at_ms)],
      ["by", author],
      ["reason", reason],
    ]),
    canOperate && state !== "over"
      ? h(
          "p",
          { class: "actions" },
          button({
            label: "End now",
            about: match.join(" and "),
            request: { method: "DELETE", path: `silences/${id}` },
          }),
        )
      : undefined,
  )
}

function form(): Element {
  const field = (name: string, label: string, placeholder: string): Element =>
    h(
      "label",
      null,
      `${label} `,
      h("input", { name, required: true, placeholder, autocomplete: "off", size: 30 }),
    )
  return h(
    "form",
    {
      class: "needs-script",
      "aria-label": "Add a silence",
      "data-request": JSON.stringify({ method: "POST", path: "silences" }),
    },
    field("match", "Which incidents?", 'node="a2"'),
    field("hours", "For how many hours?", "2"),
    field("reason", "Why?", "new disks"),
    h("button", { type: "submit" }, "Silence"),
  )
}

/** Shows the rules without their secrets. */
export function rules(text: string): Element {
  return section(
    "Alert rules",
    h(
      "p",
      null,
      "Change them with ",
      h("code", null, "quorumbeat alerts apply FILE --credential-file FILE"),
      ".",
    ),
    h("pre", { class: "scroll", tabindex: 0, role: "group", "aria-label": "Alert rules" }, text),
  )
}
