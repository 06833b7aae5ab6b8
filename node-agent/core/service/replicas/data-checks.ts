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
 * A node that joins the set catches up first. So the intact data of an in-sync node passes, and data that
 * fails is not promoted. Data of a later epoch passes any bound of an earlier one, because the promotion of
 * that epoch's primary had its own checks. The check only ever excludes nodes, and admits none from outside
 * the set. It misses a rollback that loses nothing but writes after the last known mark.
 *
 * A set also lists *forks*: the positions at which the last primaries were promoted. If a replica has data of
 * an older epoch beyond the point where the next primary took over, the current primary lacks that data.
 * `inspection.ts` uses the forks to protect it. Omitting a fork destroys no data: without one, the replica's
 * whole copy is set aside before it is replaced (SPEC RS38.1).
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { kindNamedBy } from "../../../../protocol/configuration/kind.ts"
import { compareActivations } from "../../replicated/activation-epoch.ts"
import { comparePositions, reaches } from "../../replicated/in-sync.ts"
import type { InSyncSet, KnownMark, Position } from "../../step/replica.ts"
import { nameOf } from "../../step/step.ts"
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
  // that the set itself is out of date, so no position passes.
  const missesMark =
    mark !== undefined && (!reaches(position, mark) || mark.history > (history ?? mark.history))
  if (!missesMark && reaches(position, floor)) return undefined
  if (isEmpty(position)) return { code: "no-data" }
  // Below the floor.
  if (!missesMark) return { code: "data-lost" }
  // The identity differs (PostgreSQL: the system identifier), so the offsets cannot be compared.
  if (!reaches({ ...mark, identity: position.identity }, mark)) return { code: "other-database" }
  return {
    code: "rolled-back",
    position: positionText(node, service, position),
    mark: positionText(node, service, mark),
    source: sourceOf(node, mark),
  }
}

/**
 * The position that the data must reach when it is measured again just before its promotion, because it may
 * have been exchanged since the choice (SPEC RS37.3). That is the higher of the mark and the floor. `chosen`
 * is the position that the node reported as a candidate. Undefined if no second check is made.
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
  // No mark is known, and the set names no data directories (`data`) that could have been exchanged or
  // emptied. The check against the floor at the time of the choice is then the only one.
  if (mark === undefined && data === undefined) return undefined
  if (!isEmpty(floor)) return floor
  // There is no lower bound yet. Unless the node was chosen to create the database, it must have some data.
  return chosen !== undefined && isEmpty(chosen) ? undefined : anyData
}

const anyData: Position = { epoch: "0", offset: 1 }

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
 * The position up to which the current primary has the data of `epoch` and earlier epochs. If no later
 * primary took over data of `epoch` itself, that is the fork of an earlier epoch. Undefined if the list does
 * not reach back that far.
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
  return source === "witness" ? "the witness" : nameOf(node, source)
}
