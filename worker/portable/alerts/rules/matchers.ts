/**
 * Conditions on an incident's labels, written as in Alertmanager: `kind="node-down"`, `site!="north"`,
 * `kind=~"link-.*"`, `node!~"a[12]"`. All conditions of a list must hold. A missing label is treated as the
 * empty string. Regular expressions must match the whole value.
 */

import { describe } from "../../../../protocol/configuration/errors.ts"
import { attempt, err, ok, type Result } from "../../../../protocol/result.ts"
import { matchesWhole } from "./pattern.ts"

export type MatchOperator = "=" | "!=" | "=~" | "!~"

export interface Matcher {
  readonly label: Label
  readonly operator: MatchOperator
  readonly value: string
}

export const labels = ["cluster", "kind", "severity", "site", "peer", "node", "subject"] as const
export type Label = (typeof labels)[number]
export type Labels = Readonly<Record<Label, string>>

/** Enough for any useful expression. */
const valueMax = 200

export function parseMatcher(text: string): Result<Matcher, string> {
  const parts = /^\s*([a-z_]+)\s*(=~|!~|!=|=)\s*(?:"([^"]*)"|([^"=~\s]+))\s*$/.exec(text)
  if (parts === null) return err(`not a matcher: ${describe(text)}; example: kind="node-down"`)
  const [, name, operator, quoted, bare = ""] = parts
  const value = quoted ?? bare
  const label = labels.find((each) => each === name)
  if (label === undefined) return err(`there is no label ${name}; the labels are ${labels.join(", ")}`)
  if (value.length > valueMax) return err(`longer than ${valueMax} characters`)
  if (operator === "=~" || operator === "!~") {
    const reason = refusePattern(value)
    if (reason !== undefined) return err(reason)
    return ok({ label, operator, value })
  }
  return ok({ label, operator: operator === "!=" ? "!=" : "=", value })
}

/** Rejects patterns that `pattern.ts` cannot evaluate in time bounded by the pattern and label lengths. */
function refusePattern(value: string): string | undefined {
  if (/\)[*+?{]|\\[1-9]|\(\?/.test(value))
    return "repeated groups, look-arounds and back-references are not allowed"
  if ((value.match(/[*+{]/g)?.length ?? 0) > 4) return "more than four repetitions"
  return attempt(() => new RegExp(value, "u")) && `not a regular expression: ${value}`
}

export function matches(matcher: Matcher, of: Labels): boolean {
  return matchesValue(matcher, of[matcher.label])
}

export function matchesValue({ operator, value }: Matcher, found: string): boolean {
  switch (operator) {
    case "=":
      return found === value
    case "!=":
      return found !== value
    case "=~":
      return matchesWhole(value, found)
    case "!~":
      return !matchesWhole(value, found)
  }
}

export function matchesAll(matchers: readonly Matcher[], of: Labels): boolean {
  return matchers.every((matcher) => matches(matcher, of))
}

export function formatMatcher({ label, operator, value }: Matcher): string {
  return `${label}${operator}"${value}"`
}
