/** Who changed what, newest first. */

import { remarksOfAcceptance } from "../../../../protocol/released-texts.ts"
import { commandPhrase } from "../command-words.ts"
import { type Element, h } from "../element.ts"
import { time } from "../time.ts"
import { empty, heading, note, panel, table } from "./parts.ts"

export interface ChangeRow {
  readonly at: number
  readonly by: string
  /** A sentence, or a command as a node's history records it. */
  readonly what: string
  /** The agent's answer. The witness records only what it has done. */
  readonly result?: string
  /** Set if the cluster accepted the command. */
  readonly remarks?: readonly string[] | undefined
  /** The page of the changed object. */
  readonly href?: string
}

export interface ChangeList {
  readonly rows: readonly ChangeRow[]
  readonly hasMore?: boolean
}

export function changes({ rows, hasMore }: ChangeList): Element {
  const hasResults = rows.some(({ result }) => result !== undefined)
  const cells = ({ at, by, what, result = "", remarks, href }: ChangeRow) => {
    const text = commandPhrase(what).replace(/^./, (first) => first.toUpperCase())
    const change = href === undefined ? text : h("a", { href }, text)
    return [change, by, ...(hasResults ? [resultText(result, remarks)] : []), time(at)]
  }
  return h(
    "div",
    { class: "lists" },
    heading(
      "Changes",
      "Who changed what, newest first. Each node and the witness list the commands that they received.",
    ),
    panel(
      rows.length === 0
        ? empty(
            "clock",
            "No changes yet",
            "Commands from this dashboard and from the command line appear here.",
          )
        : table("Changes", ["Change", "By", ...(hasResults ? ["Result"] : []), "Time"], rows.map(cells)),
      hasMore === true ? note(`Only the newest ${rows.length} are shown.`) : undefined,
    ),
  )
}

function resultText(answer: string, remarks = remarksOfAcceptance(answer)): string {
  return remarks === undefined ? answer : ["Accepted", ...remarks].join("; ")
}
