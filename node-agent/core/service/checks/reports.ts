/**
 * Keeps the results of this node's health checks, raises their alerts, and tells the members of the site
 * (SPEC CK3, CK9). The results outlive a control process, so its restart changes nothing.
 */

import { isSameData } from "../../../../protocol/canonical.ts"
import { removal } from "../../../../protocol/events/entry.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import { runsChecks } from "../../../../protocol/version.ts"
import type { View } from "../../quorum/state.ts"
import { beginAct, endAct, updateView } from "../../quorum/view.ts"
import { isInStandby } from "../../replicated/apply.ts"
import type { Message } from "../../replicated/messages.ts"
import { order, ringVersion } from "../../ring/token.ts"
import type { CheckResult, NodeEvent } from "../../step/events.ts"
import { withinAscii } from "../../step/json.ts"
import { report } from "../../step/notices.ts"
import { withEntry, withoutEntry } from "../../step/step.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { checksOn } from "./runs.ts"

export interface OwnCheck {
  readonly result: CheckResult
  /** `check-failing` was reported, and `check-passing` was not reported since. */
  readonly isAlerted: boolean
}

/** Maximum length of the output, escaped as ASCII, so that a result fits into one message. */
const outputBytes = 200

export function onCheckRan(
  step: ServiceStep,
  { check, passes, output }: NodeEvent & { readonly kind: "check-ran" },
): void {
  const { node } = step
  if (!checksOn(node.config, node.self.id).some(({ name }) => name === check)) return
  const before = node.checks?.get(check)
  // A new agent does not know what the previous one reported, so it reports its first success.
  if (passes && (before === undefined || before.isAlerted))
    report(step, "check-passing", subjectOf(node, check), "")
  const result = { passes, output: withinAscii(output, outputBytes) }
  keep(node, check, { result, isAlerted: !passes && before?.isAlerted === true })
}

/** Forgets the checks that a new configuration no longer runs on this node. */
export function followChecks(step: ServiceStep): void {
  const { node } = step
  const kept = checksOn(node.config, node.self.id)
  for (const [check, { isAlerted }] of node.checks ?? []) {
    if (node.checks === undefined || kept.some(({ name }) => name === check)) continue
    if (isAlerted)
      report(step, "check-passing", subjectOf(node, check), "the node no longer runs it", { cause: removal })
    node.checks = withoutEntry(node.checks, check)
  }
}

/** Called in each step. */
export function sendChecks(step: ServiceStep): void {
  const { node } = step
  if (node.checks === undefined || node.membership.kind !== "operational") return
  for (const [check, { result, isAlerted }] of node.checks) {
    if (!result.passes && !isAlerted && node.view?.wasQuorate && shouldPass(node, node.self.id)) {
      report(step, "check-failing", subjectOf(node, check), result.output)
      keep(node, check, { result, isAlerted: true })
    }
    if (isSameData(node.view?.checks?.get(node.self.id)?.get(check), result)) continue
    if (ringVersion(node) >= runsChecks && beginAct(node, `check:${check}`))
      order(step, { kind: "check", check, ...result })
  }
}

/** What a check looks at may be stopped on purpose in standby and in maintenance. */
export function shouldPass({ ordered }: ServiceState, member: NodeId): boolean {
  return !isInStandby(ordered, member) && ordered.maintenance !== true
}

export function onCheckDelivered(
  node: ServiceState,
  origin: NodeId,
  { check, passes, output }: Message & { readonly kind: "check" },
): void {
  if (origin === node.self.id) endAct(node, `check:${check}`)
  updateView(node, ({ checks = new Map() }) => ({
    checks: withEntry(checks, origin, withEntry(checks.get(origin) ?? new Map(), check, { passes, output })),
  }))
}

/** Whether each check passes. The output is left out to keep reports short, and follows as a message. */
export type ReportedChecks = readonly (readonly [check: string, passes: boolean])[]

/** For the report to a new membership, so that a takeover needs no further message. */
export function reportedChecks(node: ServiceState): ReportedChecks | undefined {
  // An older member would seem to have the representative's results, because it reports no difference.
  if (node.checks === undefined || ringVersion(node) < runsChecks) return undefined
  return [...node.checks].map(([check, { result }]) => [check, result.passes] as const).sort()
}

export function checksIn(
  reports: ReadonlyMap<NodeId, { readonly checks?: ReportedChecks | null | undefined }>,
): Pick<View, "checks"> {
  const results = [...reports].flatMap(([member, { checks }]) =>
    checks
      ? [[member, new Map(checks.map(([name, passes]) => [name, { passes, output: "" }]))] as const]
      : [],
  )
  return results.length === 0 ? {} : { checks: new Map(results) }
}

function keep(node: ServiceState, check: string, own: OwnCheck): void {
  node.checks = withEntry(node.checks ?? new Map<string, OwnCheck>(), check, own)
}

function subjectOf({ self }: ServiceState, check: string): string {
  return `${self.name}/${check}`
}
