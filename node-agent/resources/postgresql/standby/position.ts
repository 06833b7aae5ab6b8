/** The position of a server: the end of the WAL that it has, whether or not it is replayed (SPEC PG8). */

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
  if (replay?.isStandby === false && !instance.isManaged)
    return {
      epoch: checkPromotion(instance, instance.wal.history()) === undefined ? replay.epoch : "0",
      offset: replay.replayed,
      identity,
    }
  // A server in crash recovery must not be preferred to a standby that could take over at once.
  if (replay === undefined && !(await hasRecovered(instance))) throw new NotAccepting()
  const { lineage } = await instance.wal.read(replay?.isStandby === true ? replay.replayed : 0, signal)
  // Without an epoch the data is below every floor, so only an operator can have it promoted (SPEC PG9).
  const epoch =
    checkPromotion(instance, lineage) === undefined ? epochOf(instance, lineage, replay?.epoch) : "0"
  const isReplayed = replay?.epoch === epoch && replay.replayed >= endOf(lineage)
  return { epoch, offset: clusterEnd(instance, lineage, isReplayed ? replay.opened : undefined), identity }
}

/** Returns how the last promotion may have discarded WAL, if it has, and shows that in the status. */
export function checkPromotion(instance: Instance, own: Lineage): string | undefined {
  const loss = brokenPromise(instance, own)
  const note =
    loss !== undefined
      ? {
          text: `its promotion discarded writes, so it was not opened: ${loss}`,
          fix: "Its log has the cause. Bring back a node with all writes, and choose it with `service accept-loss`.",
        }
      : hasForeignTimeline(instance, own)
        ? {
            text: foreignTimeline,
            fix: "To continue with this data, choose it with `service accept-loss`. Otherwise the next primary replaces it.",
          }
        : undefined
  instance.notes.set("promotion", note && { effect: "no-failover", ...note })
  return loss ?? note?.text
}

export const foreignTimeline = "its data was restored or promoted outside the cluster, and may lack writes"
