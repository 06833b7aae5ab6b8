/** A verdict within the limits of a post to the witness. */

import { lineCharactersMax, linesMax } from "../../../protocol/witness/reported-overview.ts"
import type { ReportedVerdict } from "../../../protocol/witness/reported-verdict.ts"
import { problemId } from "./problems/identity.ts"
import type { Problem, Verdict } from "./verdict.ts"

export function shortened(verdict: Verdict): ReportedVerdict {
  const { state, not_running, faults, threats, site_loss, next_failure: next, standby_site } = verdict
  const problems = [...not_running, ...faults, ...threats, ...site_loss].map((each) => ({
    id: problemId(each.finding),
    text: cut(each.text),
    ...wholeOrNone(each),
  }))
  return {
    state,
    problems: firstOf<ReportedVerdict["problems"][number]>(problems, (text) => ({ text })),
    next_failure: {
      outcome: next.outcome,
      text: cut(next.text),
      details: firstOf([...next.details, ...(next.data ?? []).map(({ text }) => text)].map(cut), String),
    },
    standby_site: firstOf(standby_site.map(cut), String),
  }
}

/** Half of a command is worse than none. */
export function wholeOrNone({
  fix,
  commands,
}: Partial<Problem>): Omit<ReportedVerdict["problems"][number], "text"> {
  return fix === undefined || fix.length > lineCharactersMax
    ? {}
    : { fix, commands: commands?.slice(0, linesMax) }
}

export function cut(text: string): string {
  return text.length <= lineCharactersMax ? text : `${text.slice(0, lineCharactersMax - 3)}...`
}

export function firstOf<Line>(lines: readonly Line[], lineOf: (text: string) => Line): Line[] {
  if (lines.length <= linesMax) return [...lines]
  const shown = lines.slice(0, linesMax - 1)
  return [...shown, lineOf(`${lines.length - shown.length} more in quorumbeat status`)]
}
