/**
 * All problems that a status can show. `judge` finds them as data, and the status, `check`, dashboards,
 * metrics, pages and the table in docs/reference/status.md follow from their entries. Codes and the names of
 * their data are in the JSON of the status, so they never change.
 */
import { fixOf } from "../../../../protocol/remedy.ts"
import { onThisNode, type Viewpoint } from "../../../../protocol/verdict.ts"
import type { Problem } from "../verdict.ts"
import { changeProblems } from "./changes.ts"
import type { ProblemEntry } from "./entry.ts"
import { machineProblems } from "./machine.ts"
import { networkProblems } from "./network.ts"
import { quorumProblems } from "./quorum.ts"
import { replicaProblems } from "./replicas.ts"
import { serviceProblems } from "./services.ts"
import { setupProblems } from "./setup.ts"
import { strayProblems } from "./strays.ts"
import { witnessProblems } from "./witness.ts"

export const problems = {
  ...quorumProblems,
  ...serviceProblems,
  ...strayProblems,
  ...replicaProblems,
  ...networkProblems,
  ...witnessProblems,
  ...machineProblems,
  ...setupProblems,
  ...changeProblems,
}

export type ProblemCode = keyof typeof problems
export type DataOf<Code extends ProblemCode> = Parameters<(typeof problems)[Code]["text"]>[0]
export type ClusterFinding = { [Code in ProblemCode]: { readonly code: Code } & DataOf<Code> }[ProblemCode]

/** The entry accepts only findings with the same code, which the compiler cannot express for a union. */
export function entryOf({ code }: ClusterFinding): ProblemEntry<ClusterFinding> {
  return problems[code] as ProblemEntry<ClusterFinding>
}

export function problemOf(finding: ClusterFinding, from: Viewpoint = onThisNode): Problem {
  const { text, fix, severity, isCritical } = entryOf(finding)
  const critical = severity === "critical" || isCritical?.(finding) === true
  return { text: text(finding, from), ...fixOf(fix?.(finding)), ...(critical && { critical }), finding }
}
