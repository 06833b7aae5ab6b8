/** Runs the checks on the other nodes through their agents, and compares the results. */
import type { StatusAnswer } from "../../status/report/answer.ts"
import { askNode } from "../questions.ts"
import { resultOf } from "./check.ts"
import type { Row } from "./doctor.ts"

export interface NodeFindings {
  readonly node: string
  /** A string is the reason why there are no findings. */
  readonly rows: readonly Row[] | string
}

/** Queries all nodes in parallel. */
export function findingsOfOthers(
  runtimeDirectory: string,
  { status }: StatusAnswer,
  only: readonly string[],
): Promise<readonly NodeFindings[]> {
  return Promise.all(
    status.peers.map(async (peer) => {
      const answer = await askNode<readonly Row[]>(runtimeDirectory, peer, {
        kind: "doctor",
        only: [...only],
      })
      return { node: peer.name, rows: answer.kind === "ok" ? answer.value : answer.error }
    }),
  )
}

/** Checks whose findings should be identical on all nodes, even when they pass. */
const alike = ["kernel", "cpu-governor"]

/** What is compared of a finding. Interface names may differ between nodes, but their MTUs should not. */
function comparedOf(row: Row): string {
  if (row.id === "mtu") return /MTU \d+/.exec(row.found)?.[0] ?? resultOf(row)
  return alike.includes(row.id) ? row.found : resultOf(row)
}

/** One line for each check whose verdict or finding differs between nodes. */
export function differencesBetween(all: readonly NodeFindings[]): readonly string[] {
  const answered = all.flatMap(({ node, rows }) => (typeof rows === "string" ? [] : [{ node, rows }]))
  const ids = new Set(answered.flatMap(({ rows }) => rows.map(({ id }) => id)))
  return [...ids].flatMap((id) => {
    const words = answered.map(({ node, rows }) => {
      const own = rows.filter((row) => row.id === id)
      const verdicts = own.map(comparedOf)
      return { node, text: [...new Set(verdicts)].toSorted().join("; ") || "does not apply" }
    })
    if (new Set(words.map(({ text }) => text)).size < 2) return []
    return [`${id}: ${words.map(({ node, text }) => `${node} ${text}`).join(", ")}`]
  })
}
