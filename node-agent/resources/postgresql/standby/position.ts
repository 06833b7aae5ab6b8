/**
 * Measures the *position* of a PostgreSQL server, by which the cluster decides whether it may be promoted
 * (SPEC PG8, PG9, PG21). A position is the *epoch* of the last primary that wrote to the data, and an LSN.
 * The cluster gives each new primary a higher epoch, and compares epochs first.
 *
 * The LSN is the end of the last intact record in the WAL files, whether or not it is replayed. A standby
 * confirms a commit when it has flushed it, and a promotion replays the rest. Reading the files also works
 * for a standby that accepts no connections.
 *
 * A high LSN can deceive. After a point-in-time restore, a promotion by hand, or a promotion whose recovery
 * ended early, the WAL continues on a timeline that lacks acknowledged writes, and may grow past that of a
 * complete node. Such data reports the epoch 0. That is below the position that the cluster requires of an
 * in-sync node, so only an operator can have it promoted.
 */

import type { Position } from "../../../core/step/replica.ts"
import type { Instance } from "../instance.ts"
import { NotAccepting } from "../session.ts"
import { readControlFile } from "./control-file.ts"
import { hasRecovered } from "./launch.ts"
import { replayIfAnswered } from "./replay.ts"
import { brokenPromise, clusterEnd, epochOf, hasForeignTimeline } from "./timelines.ts"
import { endOf, type Lineage } from "./wal.ts"

export async function positionOf(instance: Instance, signal: AbortSignal): Promise<Position> {
  const replay = await replayIfAnswered(instance)
  const identity = readControlFile(instance.data).system
  // A primary that the cluster has never run, and is about to adopt. It is still writing, so it is asked.
  if (replay?.isStandby === false && !instance.isManaged) {
    const loss = promotionLoss(instance, instance.wal.history())
    showPromotionLoss(instance, loss)
    return { epoch: loss === undefined ? replay.epoch : "0", offset: replay.replayed, identity }
  }
  // A server in crash recovery must not be preferred to a standby that could take over at once.
  if (replay === undefined && !(await hasRecovered(instance))) throw new NotAccepting()
  const { lineage } = await instance.wal.read(replay?.isStandby === true ? replay.replayed : 0, signal)
  const loss = promotionLoss(instance, lineage)
  showPromotionLoss(instance, loss)
  const epoch = loss === undefined ? epochOf(instance, lineage, replay?.epoch) : "0"
  // Replayed data names the timeline that the cluster opened. WAL of a later, unknown one does not count.
  const isReplayed = replay?.epoch === epoch && replay.replayed >= endOf(lineage)
  return { epoch, offset: clusterEnd(instance, lineage, isReplayed ? replay.opened : undefined), identity }
}

interface PromotionLoss {
  /** For the error of a promotion. */
  readonly reason: string
  /** For the status. */
  readonly text: string
  readonly fix: string
}

/** How the last promotion of this data may have discarded WAL. `own` lists the data's timelines. */
export function promotionLoss(instance: Instance, own: Lineage): PromotionLoss | undefined {
  const shortfall = brokenPromise(instance, own)
  // The agent promoted it, and recovery ended before the end of the WAL that was recorded beforehand.
  if (shortfall !== undefined)
    return {
      reason: shortfall,
      text: `its promotion discarded writes, so it was not opened: ${shortfall}`,
      fix: "Its log has the cause. Bring back a node with all writes, and choose it with `service accept-loss`.",
    }
  // Somebody else began its last timeline, with a point-in-time restore or a promotion by hand.
  if (hasForeignTimeline(instance, own))
    return {
      reason: foreignTimeline,
      text: foreignTimeline,
      fix: "To continue with this data, choose it with `service accept-loss`. Otherwise the next primary replaces it.",
    }
  return undefined
}

/** Shows the loss in the status, or removes the note if there is none. */
export function showPromotionLoss(instance: Instance, loss: PromotionLoss | undefined): void {
  instance.notes.set("promotion", loss && { effect: "no-failover", text: loss.text, fix: loss.fix })
}

export const foreignTimeline = "its data was restored or promoted outside the cluster, and may lack writes"
