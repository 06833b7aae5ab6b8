/** Why a rehearsal does not begin. */

import type { Survey } from "../../status/preview/rehearsal.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import { judge, reasonsOf } from "../../status/verdict/verdict.ts"

/** Reasons not to begin. Maintenance is one of the faults of a status. */
export function refusalsOf({ own, others, obstacles }: Survey<StatusAnswer>): readonly string[] {
  const faults = new Map<string, string>()
  for (const answer of [own, ...others])
    for (const reason of faultsOf(answer))
      if (!faults.has(reason)) faults.set(reason, `${answer.status.node.name} reports: ${reason}`)
  return [...faults.values(), ...obstacles]
}

export function faultsOf(answer: StatusAnswer): readonly string[] {
  const verdict = judge(answer)
  if (verdict.kind === "healthy") return []
  const reasons = reasonsOf(verdict)
  return reasons.length > 0 ? reasons : [`the status is ${verdict.kind}`]
}

export function whyNotHere({ config, own: { status } }: Survey<StatusAnswer>, name: string): string {
  if (config.clones?.some((clone) => clone.name === name))
    return `${name} is a clone: it runs on all of its nodes and never fails over`
  const service = config.services.find((each) => each.name === name)
  if (service === undefined) return `there is no service ${name}`
  return `${name} is not running at site ${status.node.site}; see quorumbeat status`
}
