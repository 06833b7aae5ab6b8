/** Joins problems that many nodes or services share, so that a large cluster in trouble fits a screen. */
import { named } from "../overview/words.ts"
import type { Problem } from "../verdict.ts"
import { type ClusterFinding, entryOf, problemOf } from "./catalogue.ts"

/** From this number of nodes or services on, their problems share a line. */
const joinedMin = { node: 3, service: 2 }

/** Joins problems that differ only in their node, or only in the service that is not running. */
export function joinedProblems(problems: readonly Problem[]): readonly Problem[] {
  const groups = Map.groupBy(problems, ({ finding }, index) => {
    const field = entryOf(finding).joinedBy
    return field === undefined ? index : JSON.stringify({ ...finding, [field]: "" })
  })
  return [...groups.values()].flatMap((same) => {
    const first = same[0]?.finding
    const field = first && entryOf(first).joinedBy
    if (first === undefined || field === undefined || same.length < joinedMin[field]) return same
    const names = same.map(({ finding }) => String(Reflect.get(finding, field)))
    const about = (name: string): Problem =>
      problemOf({ ...first, [field]: name, isJoined: true } as ClusterFinding)
    if (field === "service") return about(named(names))
    const { text, finding } = about(`{${names.join(", ")}}`)
    return { ...about("NODE"), text, finding }
  })
}
