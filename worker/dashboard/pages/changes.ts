/** Who changed what, newest first. */
import { type Element, h } from "../element.ts"
import { timeText } from "../time.ts"
import { section, table } from "./parts.ts"

export interface ChangeRow {
  readonly at: number
  readonly by: string
  readonly what: string
  readonly result: string
}

export function changes(rows: readonly ChangeRow[]): Element {
  if (rows.length === 0) return section("Changes", h("p", null, "No changes yet."))
  return section(
    "Changes",
    table(
      "Changes",
      ["Time", "Who", "What", "Result"],
      rows.map(({ at, by, what, result }) => [timeText(at), by, what, result]),
    ),
  )
}
