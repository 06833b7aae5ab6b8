/**
 * Checks that a copy of the data still has every write that is known to be acknowledged (SPEC RS37, RS38).
 * The functions change no state.
 *
 * The in-sync set says which nodes received all acknowledged writes. It cannot say that they still have them:
 * a disk may have been replaced, or a snapshot restored. So a node's *position* (the epoch of the last
 * primary that wrote, then an offset such as an LSN) is compared with two lower bounds:
 *
 * - The `floor` of the set: a position that all its nodes had reached. It rises when a primary starts to take
 *   writes or a node joins.
 * - The highest *high-water mark*: a position that the primary and all nodes that it waited for had on disk.
 *   The primary announces one about once a second (`marks.ts`).
 *
 * A node catches up before it joins the set, so the intact data of an in-sync node reaches both bounds. Data
 * that misses one is not promoted. Passing is never enough, because `candidates.ts` also requires the node to
 * be in the set. Data of a later epoch is above any bound of an earlier one, because the promotion of that
 * epoch's primary had its own checks. Whatever its epoch, data misses a bound if both have an *identity*
 * (PostgreSQL: the system identifier) and the two differ. The check cannot see a rollback that loses only
 * writes after the last known mark, or another database whose identity cannot be compared.
 *
 * A set also lists *forks*: the positions at which the last primaries were promoted. They play no part in a
 * promotion. If a replica's data and a mark both lie beyond the fork of their epoch, the current primary
 * lacks acknowledged writes, and `inspection.ts` leaves that data in place for an operator. Omitting a fork
 * is safe: the replica's whole copy is then set aside before it is replaced (SPEC RS38.1). A fork that is too
 * high could hide missing writes, so only the position that a primary measured at its promotion is listed.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { kindNamedBy } from "../../../../protocol/configuration/kind.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import { epochLeap } from "../../quorum/force-rules.ts"
import { compareActivations } from "../../replicated/activation-epoch.ts"
import { comparePositions, reaches } from "../../replicated/in-sync.ts"
import type { HighWaterMark, InSyncSet, KnownMark, Position } from "../../step/replica.ts"
import { newestSet } from "../../ticket/in-sync-sites.ts"
import type { DataFlaw } from "../coordinator/reasons.ts"
import type { ServiceState } from "../state.ts"
import { highestMark } from "./marks.ts"
import { isEmpty, noPosition } from "./set-scope.ts"

/** Why data at this position is not that of an in-sync node. Undefined if it may be. */
export function flawOf(node: ServiceState, service: ServiceConfig, position: Position): DataFlaw | undefined {
  const { floor = noPosition, history } = newestSet(node, service) ?? {}
  const mark = highestMark(node, service)
  // `history` is a number that rises when the data may go back on purpose, as when an operator accepts a
  // loss. `highestMark` leaves out marks of earlier histories. A mark of a later history than the set's shows
  // that the set itself is out of date, so no position passes. A set made before release 0.4.0 has no history
  // to compare. `highestMark` then decides by epoch whether the mark applies, and the data must still reach
  // it.
  const missesMark =
    mark !== undefined && (!reaches(position, mark) || mark.history > (history ?? mark.history))
  if (!missesMark && reaches(position, floor)) return undefined
  if (isEmpty(position)) return { code: "no-data" }
  // Below the floor.
  if (!missesMark) return { code: "data-lost" }
  // The mark is compared with itself under the data's identity, so only a different identity can fail.
  if (!reaches({ ...mark, identity: position.identity }, mark)) return { code: "other-database" }
  const forcedOn = forcedWriter(node, service, mark)
  return {
    code: "rolled-back",
    position: positionText(node, service, position),
    mark: positionText(node, service, mark),
    source: sourceOf(node, mark),
    ...(forcedOn !== undefined && {
      forcedOn,
      hasForcedWrites: mark.lostAnchor === undefined && reaches(position, mark),
    }),
  }
}

/** The node that wrote, or may have written, under a force that the in-sync set knows nothing of. */
export function forcedWriter(
  node: ServiceState,
  service: ServiceConfig,
  mark: HighWaterMark,
): string | undefined {
  const id = mark.lostAnchor ?? (isOfUndoneForce(mark, newestSet(node, service)) ? mark.nodes[0] : undefined)
  return id === undefined ? undefined : nameInMark(node, id)
}

/**
 * Whether the mark was made under a forced quorum that the set knows nothing of. A force raises the quorum
 * epoch by `epochLeap` (SPEC FQ3), so the mark's quorum epoch is then far above the set's. The test asks for
 * only half a leap, because the other nodes may have raised their own epoch before they made the set.
 */
function isOfUndoneForce(mark: HighWaterMark, set: InSyncSet | undefined): boolean {
  if (set?.history === undefined || mark.history <= set.history) return false
  // A member that restarts undoes the force for itself, although the others keep the set (SPEC FQ8.2).
  if (mark.history === set.history + 1 && mark.epoch === set.floor.epoch) return true
  // The quorum epoch is the second part of a mark's epoch, and the third from the end of a set's number.
  return Number(mark.epoch.split(".")[1]) - Number(set.number.split(".").at(-3)) >= epochLeap / 2
}

/** A mark may outlast the node that it names. */
function nameInMark({ config }: ServiceState, id: NodeId): string {
  return config.nodes.find((each) => each.id === id)?.name ?? `removed node ${id}`
}

/**
 * The position that the data must reach when it is measured again just before its promotion, because it may
 * have been exchanged since the choice (SPEC RS37.3). That is the higher of the mark and the floor. `chosen`
 * is the position that the node reported as a candidate. If it is unknown, the node is not taken to be
 * creating the database. The result is undefined if no second check is made.
 */
export function neededToPromote(
  node: ServiceState,
  service: ServiceConfig,
  { floor, data }: InSyncSet,
  chosen: Position | undefined,
): Position | undefined {
  const mark = highestMark(node, service)
  if (mark !== undefined && comparePositions(mark, floor) >= 0)
    return { epoch: mark.epoch, offset: mark.offset, identity: mark.identity }
  // No mark is known, and the set names no data directories (`data`), so the check against the floor at the
  // time of the choice is the only one. Either the service declares no directory, or a release before 0.3.0
  // made the set. The second case is a limit: data that is exchanged after the choice goes unnoticed.
  if (mark === undefined && data === undefined) return undefined
  if (!isEmpty(floor)) return floor
  // There is no lower bound yet. Unless the node was chosen to create the database, it must have some data.
  return chosen !== undefined && isEmpty(chosen) ? undefined : anyData
}

const anyData: Position = { epoch: "0", offset: 1 }

/**
 * Whether a promotion would fill a new image with the node's own files (SPEC MD9). A disk that has data
 * directories is an image that the agent makes.
 */
export function isNewImage(
  { kinds }: ServiceState,
  { resources: [first] }: ServiceConfig,
  position: Position,
): boolean {
  if (first === undefined || comparePositions(position, anyData) !== 0) return false
  const kind = kindNamedBy(first, kinds)
  return kind?.replicas?.isDisk(first) === true && kind.dataDirectories(first).length > 0
}

/** Sets must fit into datagrams. */
const forksMax = 3

/**
 * The forks of the set that follows `set` with this floor. `fork` is where its primary was promoted. The list
 * has no gaps, so it begins again after a promotion that no set has recorded.
 */
export function forksAfter(
  set: InSyncSet | undefined,
  floor: Position,
  fork?: Position,
): Pick<InSyncSet, "forks"> {
  // A first start or an accepted loss: the data is not known to descend from an earlier primary's.
  if (set === undefined || isEmpty(floor) || isEmpty(set.floor)) return {}
  // No new primary has raised the floor.
  if (floor.epoch === set.floor.epoch) return set.forks === undefined ? {} : { forks: set.forks }
  // The new primary has not reported where it was promoted.
  if (fork === undefined) return {}
  const earlier = (fork.epoch === set.floor.epoch && set.forks) || []
  return { forks: [...earlier, [fork.epoch, fork.offset] as const].slice(-forksMax) }
}

/**
 * The position beyond which the current primary lacks the data of `epoch`. Usually that is where the next
 * primary took over from that epoch. If the next primary was promoted from older data, the current one has
 * nothing of `epoch`. The result is then the last fork of an earlier epoch, and all data of `epoch` lies
 * beyond it. Undefined if the list does not reach back that far.
 */
export function forkOf({ forks }: InSyncSet, epoch: string): Position | undefined {
  const fork = forks?.findLast(([each]) => compareActivations(each, epoch) <= 0)
  return fork && { epoch: fork[0], offset: fork[1] }
}

export function positionText(
  { kinds }: ServiceState,
  { resources }: ServiceConfig,
  { epoch, offset }: Position,
): string {
  return `${kindNamedBy(resources[0], kinds)?.replicas?.offsetText(offset) ?? offset} in epoch ${epoch}`
}

export function sourceOf(node: ServiceState, { source }: KnownMark): string {
  return source === "witness" ? "the witness" : nameInMark(node, source)
}
