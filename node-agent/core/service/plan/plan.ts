/**
 * Where services would run after a change. It repeats the coordinator's own placement on a copy of the state,
 * and knows no rule itself. A plan grants no right: it only informs, or chooses among safe actions. Pure.
 *
 * Fencing and stops are assumed to succeed, and so is every start for which the node expects no obstacle. All
 * are assumed to take equally long. Moves that wait for a timer, such as a failback, are left out.
 */

import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import type { OperatorCommand } from "../../step/events.ts"
import { nameOf } from "../../step/step.ts"
import { type Placed, placementsIn, reasonOf } from "../coordinator/placement.ts"
import type { Reason } from "../coordinator/reasons.ts"
import { prerequisitesOf } from "../coordinator/sequence.ts"
import { stuckOn } from "../coordinator/stuck.ts"
import { whyUnreachable } from "../pointers/reach.ts"
import { doubtAbout } from "./doubts.ts"
import {
  assignmentIn,
  type Hypothesis,
  type SiteChange,
  withChange,
  withStart,
  withStop,
} from "./hypothesis.ts"

export type Outcome =
  /**
   * `doubt`: why it is not known whether the node could run the service. `unreachable`: why it would serve no
   * client there.
   */
  | { readonly kind: "starts"; readonly node: NodeId; readonly doubt?: string; readonly unreachable?: string }
  | { readonly kind: "stays-down"; readonly reason: Reason }

export interface ServicePlan {
  /** Prerequisites come first. Services that keep running on their owner are left out. */
  readonly outcomes: ReadonlyMap<ServiceName, Outcome>
  readonly after: Hypothesis
}

/** Enough for a chain of services that stop and start one after another, twice. */
const roundsPerService = 4

export function planOf(before: Hypothesis, changes: readonly SiteChange[]): ServicePlan {
  let after = changes.reduce(withChange, before)
  const round = { now: after.now, planned: new Map(), condemned: undefined, assumed: after }
  const latest = new Map<ServiceName, Placed>()
  for (let left = roundsPerService * after.node.config.services.length; left > 0; left -= 1) {
    const start = after
    for (const placed of placementsIn(start.node, round)) {
      const { service, placement } = placed
      const assignment = assignmentIn(start, service.name)
      if (assignment === undefined) latest.set(service.name, placed)
      if (placement.kind === "assign") after = withStart(after, service, placement.node)
      const stops = assignment !== undefined && (placement.kind === "revoke" || assignment.revoked)
      if (stops && stuckOn(start.node.view, service) !== assignment.owner)
        after = withStop(after, service.name, assignment)
    }
    if (after === start) break
  }
  return { outcomes: outcomesOf(before, latest), after }
}

function outcomesOf({ node }: Hypothesis, latest: ReadonlyMap<ServiceName, Placed>): ServicePlan["outcomes"] {
  const outcomes = new Map<ServiceName, Outcome>()
  // The recursion ends, because prerequisites form no cycle (SPEC C18).
  const outcomeOf = (name: ServiceName): Outcome | undefined => {
    const { service, placement } = latest.get(name) ?? {}
    if (service === undefined || placement === undefined || outcomes.has(name)) return outcomes.get(name)
    // A service waits for its prerequisites, so its start is no more certain than theirs.
    const [inherited] = prerequisitesOf(service)
      .map(outcomeOf)
      .flatMap((each) => (each?.kind === "starts" && each.doubt) || [])
    if (placement.kind === "assign") {
      const doubt = doubtAbout(node, service, placement.node) ?? inherited
      const unreachable = whyUnreachable(node, service, placement.node)
      outcomes.set(name, {
        kind: "starts",
        node: placement.node,
        ...(doubt && { doubt }),
        ...(unreachable && { unreachable }),
      })
    } else {
      const reason = reasonOf(node, service, placement) ?? { code: "unknown" }
      outcomes.set(name, { kind: "stays-down", reason })
    }
    return outcomes.get(name)
  }
  for (const name of latest.keys()) outcomeOf(name)
  return outcomes
}

/** Leaves out the nodes that the change took away, whose exclusion is no news. */
export function reasonWithout(reason: Reason, gone: readonly string[]): Reason {
  if (!("excluded" in reason)) return reason
  return { code: "no-successor", excluded: reason.excluded.filter(({ node }) => !gone.includes(node)) }
}

/** The running services that the command would leave down, with the reasons. */
export function strandedBy(before: Hypothesis, command: OperatorCommand): ReadonlyMap<ServiceName, Reason> {
  const gone = command.kind === "node-standby" ? [nameOf(before.node, command.node)] : []
  const stranded = new Map<ServiceName, Reason>()
  for (const [name, outcome] of planOf(before, [{ kind: "command", command }]).outcomes)
    if (outcome.kind === "stays-down" && assignmentIn(before, name)?.revoked === false)
      stranded.set(name, reasonWithout(outcome.reason, gone))
  return stranded
}
