/** Checks of the other nodes, which their agents run, and what differs between nodes. */
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import { askNode } from "../questions.ts"
import type { Row } from "./doctor.ts"

export interface NodeFindings {
  readonly node: string
  /** A text says why there are none. */
  readonly rows: readonly Row[] | string
}

/** The nodes are asked at the same time. */
export function findingsOfOthers(
  runtimeDirectory: string,
  { status }: StatusAnswer,
  only: readonly string[],
): Promise<readonly NodeFindings[]> {
  return Promise.all(
    status.peers.map(async (peer) => {
      const answer = await askNode<readonly Row[]>(runtimeDirectory, peer, { kind: "doctor", only })
      return { node: peer.name, rows: answer.kind === "ok" ? answer.value : answer.error }
    }),
  )
}

/** Checks that find the same on nodes that are set up alike, also where all is well. */
const alike = ["kernel", "cpu-governor"]

/** One line for each check that came to another verdict on some nodes, or found something else. */
export function differencesBetween(all: readonly NodeFindings[]): readonly string[] {
  const answered = all.flatMap(({ node, rows }) => (typeof rows === "string" ? [] : [{ node, rows }]))
  const ids = new Set(answered.flatMap(({ rows }) => rows.map(({ id }) => id)))
  return [...ids].flatMap((id) => {
    const words = answered.map(({ node, rows }) => {
      const own = rows.filter((row) => row.id === id)
      const verdicts = own.map(({ verdict, found }) => (alike.includes(id) ? found : verdict))
      return { node, text: [...new Set(verdicts)].toSorted().join("; ") || "does not apply" }
    })
    if (new Set(words.map(({ text }) => text)).size < 2) return []
    return [`${id}: ${words.map(({ node, text }) => `${node} ${text}`).join(", ")}`]
  })
}
