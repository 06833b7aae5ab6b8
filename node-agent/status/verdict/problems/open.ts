/** The problems of a status as the alert router needs them: one for each problem and subject. */
import type { EventKind } from "../../../../protocol/events/catalogue.ts"
import { fromElsewhere } from "../../../../protocol/verdict.ts"
import type { StatusAnswer } from "../../report/answer.ts"
import type { NodeStatus } from "../../report/status.ts"
import { judge, type Problem } from "../verdict.ts"
import { entryOf, problemOf } from "./catalogue.ts"

/** `Target` explains the fields. Several problems may share an incident, which is a kind and a subject. */
export interface OpenProblem {
  readonly code: string
  readonly kind?: EventKind
  readonly subject: string
  readonly node?: string
  readonly isOwn?: true
  readonly isPlanned?: true
  readonly isEcho?: true
  readonly text: string
  readonly fix?: string
}

/** The most urgent first. The list is never empty unless the verdict is healthy. */
export function openProblems(answer: StatusAnswer): readonly OpenProblem[] {
  const { status } = answer
  const { not_running, faults, threats, site_loss } = judge(answer, fromElsewhere(status.node))
  const all = [...not_running, ...faults, ...threats, ...site_loss, ...standbys(status)].flatMap((problem) =>
    bySubject(problem, status),
  )
  const groups = Map.groupBy(all, ({ code, kind, subject, node }) =>
    JSON.stringify([code, kind, subject, node]),
  )
  // Planned work must not hide a fault with the same subject.
  return [...groups.values()].flatMap((same) => same.find(({ isPlanned }) => !isPlanned) ?? same.slice(0, 1))
}

/** A standby that threatens nothing is not in the verdict, but can be forgotten too. */
function standbys({ node, peers }: NodeStatus): readonly Problem[] {
  return [node, ...peers]
    .filter(({ site, standby }) => standby && site === node.site)
    .map(({ name }) => problemOf({ code: "node-standby", node: name }))
}

/** Advice is written for a reader at the node's terminal. The reader of a page needs the node's name. */
const refersToReporter = /\b(here|this (node|machine|host|agent))\b/i

function withPlace(fix: string, node: string): string {
  const place = `On ${node}: `
  return refersToReporter.test(fix) && !fix.startsWith(place) ? place + fix : fix
}

export function bySubject({ finding, text, fix }: Problem, status: NodeStatus): readonly OpenProblem[] {
  const targets = [entryOf(finding).paging.targets(finding, status)].flat()
  return targets.map(({ kind, subject, node, isOwn, isPlanned, isEcho }) => ({
    code: finding.code,
    ...(kind && { kind }),
    subject,
    ...(node && { node }),
    ...(isOwn && { isOwn }),
    ...(isPlanned && { isPlanned }),
    ...(isEcho && { isEcho }),
    text,
    ...(fix && { fix: withPlace(fix, status.node.name) }),
  }))
}
