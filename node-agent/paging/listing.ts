/** Gives a node's own pager the same list of problems that the witness would get (SPEC A23). Pure. */
import { knownKind } from "../../protocol/events/catalogue.ts"
import type { NodeId, SiteId, WallTime } from "../../protocol/units.ts"
import { ownPart, type ProblemReport } from "../../protocol/witness/reported-problems.ts"
import {
  type Condition,
  type ConditionState,
  type Evidence,
  noEvidence,
} from "../../worker/portable/alerts/evidence.ts"
import { symptomOf } from "../../worker/portable/alerts/incident.ts"
import { nameOfNode, type Places } from "../../worker/portable/alerts/places.ts"
import { withProblems } from "../../worker/portable/alerts/problems.ts"

/** The same problems twice. The reports differ in which of them count as lasting, and so open an incident. */
export interface DirectProblems {
  /** Those that this member pages while the witness is away. */
  readonly toPage: ProblemReport
  /** Those that a reachable witness has certainly paged. The node follows them without a notification. */
  readonly atWitness: ProblemReport
}

export interface DirectListing extends DirectProblems {
  readonly node: NodeId
  readonly incarnation: number
  /** The links to other nodes that are up and not suspect. */
  readonly soundLinks: readonly string[]
  /** The services that run neither at this site nor at another one, as far as this node knows. */
  readonly idleServices: readonly string[]
  readonly site: SiteId
  readonly places: Places
}

export function evidenceOf(
  listing: DirectListing | undefined,
  which: keyof DirectProblems,
  now: WallTime,
): Evidence {
  if (listing === undefined) return noEvidence
  const { node, site, places, idleServices, [which]: report } = listing
  const list = { site, report, at: now, changedAt: now }
  const own: Evidence = {
    ...noEvidence,
    idleServices,
    standing: (condition) => ownConditionState(condition, listing),
  }
  const evidence = withProblems(own, [list, { ...list, node, report: ownPart(report) }], places)
  // Unlike the witness's, this list is always current, so no event can end what it names.
  const standing: Evidence["standing"] = (condition) =>
    evidence.problems?.open.get(symptomOf(condition.kind, condition.subject))?.isLasting
      ? "lasts"
      : evidence.standing(condition)
  return { ...evidence, standing }
}

/**
 * For conditions that this node has reported about itself. Some are in no list, such as a clock that is off.
 * An agent reports them again after a restart if they last, but does not report their end.
 */
function ownConditionState(
  { kind, subject, labels, reported }: Condition,
  { node, incarnation, places, soundLinks }: DirectListing,
): ConditionState {
  if (reported?.node !== node) return "unknown"
  if (knownKind(kind) === "link-suspect" && soundLinks.some((link) => subject === `link ${link}`))
    return "ended"
  return labels.node === nameOfNode(places, node) && reported.incarnation < incarnation
    ? "restarted"
    : "unknown"
}
