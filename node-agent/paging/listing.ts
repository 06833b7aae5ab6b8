/** Gives a node's own pager the same list of problems that the witness would get (SPEC A23). Pure. */
import type { NodeId, SiteId, WallTime } from "../../protocol/units.ts"
import { ownPart, type ProblemReport } from "../../protocol/witness/reported-problems.ts"
import { type Evidence, noEvidence } from "../../worker/portable/alerts/evidence.ts"
import { symptomOf } from "../../worker/portable/alerts/incident.ts"
import type { Places } from "../../worker/portable/alerts/places.ts"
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
  readonly site: SiteId
  readonly places: Places
}

export function evidenceOf(
  listing: DirectListing | undefined,
  which: keyof DirectProblems,
  now: WallTime,
): Evidence {
  if (listing === undefined) return noEvidence
  const { node, site, places, [which]: report } = listing
  const list = { site, report, at: now, changedAt: now }
  const evidence = withProblems(noEvidence, [list, { ...list, node, report: ownPart(report) }], places)
  // Unlike the witness's, this list is always current, so no event can end what it names.
  const standing: Evidence["standing"] = (condition) =>
    evidence.problems?.open.get(symptomOf(condition.kind, condition.subject))?.isLasting
      ? "lasts"
      : evidence.standing(condition)
  return { ...evidence, standing }
}
