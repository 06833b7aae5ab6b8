import {
  after,
  epoch,
  type Instant,
  type Millis,
  millis,
  type NodeId,
  stretched,
} from "../../../protocol/units.ts"
import type { View } from "../quorum/state.ts"
import { causeOf } from "../replicated/cause.ts"
import type { ReportedPhase } from "../replicated/messages.ts"
import type { Ring } from "../ring/state.ts"
import { checksIn } from "../service/checks/reports.ts"
import { faultsIn } from "../service/pointers/reports.ts"
import type { ServiceState } from "../service/state.ts"
import type { Report } from "./report.ts"

export function viewOf(
  node: ServiceState,
  ring: Pick<Ring, "id" | "members" | "incarnations">,
  reports: ReadonlyMap<NodeId, Report>,
  activateAt: Instant,
  now: Instant,
): Omit<View, "recordLost" | "voters" | "asksWitness" | "standing" | "wasQuorate" | "joint" | "fileVotes"> {
  return {
    ring: ring.id,
    members: ring.members,
    incarnations: ring.incarnations,
    installedAt: now,
    activateAt,
    coordinator: coordinatorOf(ring, reports),
    proposed: undefined,
    fileDifferences: new Map(),
    voice: { deadline: undefined, own: false, epoch: epoch(0), grantedAt: undefined, waitedOut: true },
    phases: new Map([...reports].map(([member, each]) => [member, phasesOf(each)])),
    ...checksIn(reports),
    ...faultsIn(reports),
    amnesia: new Map(
      [...reports].map(([member, each]) => [member, after(now, amnesiaOf(node, each, reports))]),
    ),
    replicas: new Map(),
    settling: new Map(),
    departing: [...reports].filter(([, each]) => each.departing).map(([member]) => member),
    departed: [],
    underWay: new Set(),
    since: new Map(),
    assigning: new Map(),
    lookAgain: undefined,
    memo: { stored: undefined, offered: undefined, acts: [] },
    memoPieces: [],
  }
}

/**
 * A member that lost its record may have voted under a longer TTL than it knew when it reported (SPEC
 * LC5, M9).
 */
function amnesiaOf(
  { config: { timings } }: ServiceState,
  { amnesia, mandateTtl, forgot }: Report,
  reports: ReadonlyMap<NodeId, Report>,
): Millis {
  const ttlOf = (reported: Millis | null | undefined) => Math.max(reported ?? 0, timings.mandateTtl)
  const longest = Math.max(...[...reports.values()].map((each) => ttlOf(each.mandateTtl)))
  const more = forgot === true ? longest - ttlOf(mandateTtl) : 0
  return stretched(millis(amnesia + more), timings.rho)
}

function phasesOf(report: Report): ReadonlyMap<Report["phases"][number]["service"], ReportedPhase> {
  return new Map(
    report.phases.map(({ service, epoch: at, reason, cause, ...rest }) => [
      service,
      { ...rest, epoch: at ?? undefined, reason, cause: causeOf({ reason, cause }) },
    ]),
  )
}

/**
 * Chooses the coordinator, in this order: a member of the ring that last held the quorum lease, because only
 * such a member can have the lease moved or released; a member that can trust the witness; one that is not
 * known to have lost it; one that is not leaving; the lowest id.
 */
function coordinatorOf(ring: Pick<Ring, "id" | "members">, reports: ReadonlyMap<NodeId, Report>): NodeId {
  const rank = (member: NodeId): readonly number[] => {
    const each = reports.get(member)
    return [
      -(each?.voiceRing ?? 0),
      each?.pinLost === true ? 1 : 0,
      each?.uplink === "failing" ? 1 : 0,
      each?.departing === true ? 1 : 0,
      member,
    ]
  }
  const [first = ring.id.representative] = [...ring.members].sort((a, b) => compareLists(rank(a), rank(b)))
  return first
}

function compareLists(a: readonly number[], b: readonly number[]): number {
  for (const [index, value] of a.entries()) {
    const difference = value - (b[index] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}
