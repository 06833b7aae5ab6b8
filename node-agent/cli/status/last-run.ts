/** The lines of `quorumbeat status --all` that say when a service last ran on its successor. */
import type { StatusAnswer, SuccessorRun } from "../../status/report/answer.ts"
import { secondText } from "../../status/verdict/words.ts"
import { labelled } from "../table.ts"

/** The least tested service comes first. */
export function lastRunLines({ successor_runs = [] }: StatusAnswer): readonly string[] {
  const lines = successor_runs
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .map((run) => `${run.service} on its successor ${run.successor}: ${whenText(run)}`)
  return labelled("last run", lines)
}

function rankOf(run: SuccessorRun): number {
  if (run.outcome === "ran") return run.at_ms
  return run.outcome === "never" ? -2 : -1
}

function whenText(run: SuccessorRun): string {
  switch (run.outcome) {
    case "ran":
      return `${secondText(run.at_ms)} UTC`
    case "never":
      return `never (history since ${secondText(run.since_ms)} UTC)`
    case "unknown":
      return "unknown to this node"
  }
}
