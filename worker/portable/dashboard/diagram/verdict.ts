/** The band that says how the cluster is and what to do, and the list of further problems. */
import type { Remedy } from "../../../../protocol/remedy.ts"
import { type Child, type Element, h } from "../element.ts"
import { icon } from "../icons.ts"
import type { Problem, Verdict } from "../overview.ts"
import { badge, withCode } from "../pages/parts.ts"
import { agoText } from "../words.ts"
import { answerLooks, classes, conditionLooks, type Shown, shown } from "./looks.ts"

export function verdictBand(verdict: Verdict, now: number): Element {
  const { kind, condition, sentence, why, fix, commands, nextFailure } = verdict
  const { word, look, symbol } = conditionLooks[condition]
  const isLoud = look === "bad" || condition === "at-risk"
  return h(
    "section",
    {
      class: classes("verdict", look, isLoud && (condition === "blocked" ? "tinted" : "loud")),
      key: "verdict",
      "aria-label": "Verdict",
      "data-verdict": kind,
      "data-condition": condition,
      "data-next-failure": nextFailure,
    },
    h("span", { class: "mark" }, icon(symbol)),
    h(
      "div",
      null,
      h("h1", null, h("span", { role: "status" }, h("b", null, `${word}.`), ` ${sentence}`)),
      why === undefined ? undefined : h("p", { class: "why" }, why),
      fix === undefined ? undefined : h("p", { class: "fix" }, ...withCommands({ fix, commands }, "command")),
    ),
    outlook(verdict, now),
  )
}

function outlook({ answers, rehearsal }: Verdict, now: number): Element {
  const known = answers.length > 0 ? answers : [{ about: "Any failure", answer: "unknown" } as const]
  const tiles = known.map(({ about, answer }) => {
    const { word, look, symbol } = answerLooks[answer]
    const parts = [h("dt", null, about), h("dd", null, icon(symbol), word)]
    return h("div", { class: look, "data-answer": answer }, ...parts)
  })
  const when = typeof rehearsal === "number" ? agoText(rehearsal, now) : rehearsal
  return h(
    "div",
    { class: "outlook" },
    h("h2", null, "Would the next failure be survived?"),
    h("dl", null, ...tiles),
    when && h("small", null, "Last rehearsal of a takeover: ", h("b", null, when)),
  )
}

/** Sets the commands in a remedy apart, so that they can be selected. */
export function withCommands({ fix, commands = [] }: Remedy, style?: string): readonly Child[] {
  const [first = "", ...others] = commands
  const at = first === "" ? -1 : fix.indexOf(first)
  if (at < 0) return fix === "." ? [] : withCode(fix)
  const before = fix.slice(0, at)
  const after = fix.slice(at + first.length)
  // The box replaces brackets or backticks around the command.
  const marks = ["()", "``"].includes(`${before.at(-1)}${after.at(0)}`) ? 1 : 0
  return [
    ...withCode(before.slice(0, at - marks)),
    h("code", { class: style }, first),
    ...withCommands({ fix: after.slice(marks), commands: others }, style),
  ]
}

/** In the order of the list. */
const severities: Readonly<Record<NonNullable<Problem["severity"]>, Shown>> = {
  outage: shown("Down", "bad", "down"),
  threat: shown("Risk", "warn", "risk"),
  fault: shown("Fault", "warn", "half"),
  doubt: shown("Unknown", "plain", "ask"),
  limit: shown("Limit", "plain", "info"),
}

/** More would push the diagram off the screen. */
const openMax = 3

export function problemList({ problems }: Verdict): Child {
  if (problems.length === 0) return undefined
  const rank = ({ severity = "fault" }: Problem): number => Object.keys(severities).indexOf(severity)
  const items = problems
    .toSorted((a, b) => rank(a) - rank(b))
    .map(({ text, fix, commands, severity = "fault" }) => {
      const { word, look, symbol } = severities[severity]
      const remedy = fix === undefined ? undefined : h("small", null, ...withCommands({ fix, commands }))
      return h("li", null, badge(word, look, symbol), h("div", null, text, remedy))
    })
  const folded = items.length > openMax + 1 ? items.splice(openMax) : []
  return h(
    "section",
    { key: "problems", class: "panel problems", "aria-label": "Further problems" },
    h("ul", null, ...items),
    folded.length === 0
      ? undefined
      : h("details", null, h("summary", null, `${folded.length} more`), h("ul", null, ...folded)),
  )
}
