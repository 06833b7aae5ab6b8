/**
 * Ends a standby's recovery, and verifies that it has replayed all its WAL (SPEC PG8, PG9).
 *
 * A standby confirms a commit once it has flushed the WAL, so acknowledged writes may not be replayed yet.
 * PostgreSQL normally replays them when it is promoted. But if it meets a recovery target or an unreadable
 * record, it starts its new timeline there, and the rest is lost without an error. So this code:
 *
 * 1. reads where the WAL ends, and refuses if that is before the position that this node reported as a
 *    candidate;
 * 2. records that end on disk (`promise`), so that the check survives a crash of the agent;
 * 3. promotes as `pg_ctl promote` does, with a file and a signal, because a standby may accept no
 *    connections;
 * 4. checks that the new timeline begins at or after the recorded end (`promotionLoss`).
 *
 * Every standby is set to wait for a synchronous standby that does not exist. So the server acknowledges no
 * commit until `promotion.ts` replaces that setting (*opens* it), which does not happen if this throws. A
 * server whose recovery ended short therefore never opens, and no other node's data is replaced from it. If
 * the agent crashes before step 4, the same check runs when the node next reports its position. After a loss
 * it reports the epoch 0, which rules it out as a candidate (`position.ts`).
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { elapsed } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { Instance } from "../instance.ts"
import { removeOwned, touchOwned } from "../owner.ts"
import { signalProcess, signalServer } from "../server.ts"
import { Refused } from "../session.ts"
import { readControlFile } from "../standby/control-file.ts"
import { promotionLoss, showPromotionLoss } from "../standby/position.ts"
import { endReaders, type Replay } from "../standby/replay.ts"
import { promise } from "../standby/timelines.ts"
import { endOf, formatPosition } from "../standby/wal.ts"
import { until } from "../until.ts"

/** Time in ms between attempts to remove what delays the end of recovery. */
const retryInterval = 50
/**
 * A standby exits when it replays a record in which the primary raised a limit such as `max_connections`
 * above its own. It is restarted with the higher limit, at most this many times for that reason.
 */
const restartsMax = 3

export interface Promotion {
  /** The number that the cluster gave this promotion. */
  readonly epoch: string
  /**
   * The WAL offset that this node last reported, by which the cluster compared it with other candidates. 0 if
   * this process has reported none for this data. Step 1 then refuses nothing, but step 4 still applies.
   */
  readonly reported: number
  /**
   * Runs `action` as soon as the node's leases allow it to be the primary, with no `await` between the check
   * and the action (SPEC H6).
   */
  readonly withRight: (action: () => void) => Promise<void>
}

/**
 * Returns whether the server had to be restarted. `replay` is the standby's own account of its recovery, and
 * is undefined if it does not answer. The end of the WAL is read from the files in either case.
 */
export async function endRecovery(
  instance: Instance,
  { epoch, reported, withRight }: Promotion,
  replay: Replay | undefined,
  signal: AbortSignal,
): Promise<boolean> {
  // `lineage` lists the timelines of the WAL on disk, each with where it begins and ends.
  const { lineage } = await instance.within("the scan of the WAL", signal, (own) =>
    instance.wal.read(replay?.replayed ?? 0, own),
  )
  // WAL has disappeared since this node reported its position.
  if (endOf(lineage) < reported) {
    const [found, expected] = [endOf(lineage), reported].map(formatPosition)
    throw new Error(`the WAL ends at ${found}, but reached ${expected} when this node was chosen`)
  }
  promise(instance, lineage, epoch)
  const trigger = join(instance.data, "promote")
  // A server that was started by hand may have a recovery target. The agent starts it again without one. If
  // the standby did not answer, a target goes unnoticed here, and step 4 catches a loss.
  let needsRestart = replay?.target !== undefined
  for (let restarts = 0; ; restarts += 1) {
    if (needsRestart) {
      instance.options.printed("restarting the standby, because it cannot replay the rest of its WAL")
      await instance.end()
      await instance.start(signal)
    }
    try {
      await withRight(() => {
        touchOwned(instance.owner, trigger)
        signalServer(instance.data, "SIGUSR1")
      })
      needsRestart = !(await instance.within("the end of recovery", signal, (own) =>
        untilPromoted(instance, trigger, own),
      ))
    } finally {
      // The file would promote the server again after the crash of a backend.
      removeOwned(instance.owner, trigger)
    }
    // The server has exited, as a standby does when the primary had raised a limit such as `max_connections`.
    if (needsRestart && restarts < restartsMax) continue
    if (needsRestart)
      throw new Error(`the server exited during its promotion; see ${instance.installation.log}`)
    // Step 4. It also refuses data whose last timeline came from a restore or a promotion by hand.
    const loss = promotionLoss(instance, instance.wal.history())
    showPromotionLoss(instance, loss)
    if (loss !== undefined) throw new Error(loss.reason)
    return restarts > 0 || replay?.target !== undefined
  }
}

/** Returns `true` once the server is a primary that accepts connections, and `false` if it has exited. */
async function untilPromoted(instance: Instance, trigger: string, signal: AbortSignal): Promise<boolean> {
  let triedAt = monotonicNow()
  let isEndingReaders = false
  return await until(signal, async () => {
    if (!instance.isRunning) return false
    if (readControlFile(instance.data).state === "production" && (await isPrimary(instance))) return true
    if (elapsed(triedAt, monotonicNow()) < retryInterval) return undefined
    triedAt = monotonicNow()
    // A server that is still starting misses the first signal. One that has taken it may go back to sleep for
    // `wal_retrieve_retry_interval`, so it gets the signal with which the postmaster wakes it.
    if (existsSync(trigger)) signalServer(instance.data, "SIGUSR1")
    else signalProcess(instance.data, "startup", "SIGUSR2")
    // A client's query can hold up replay without limit. `endReaders` ends the clients' sessions if one does.
    if (isEndingReaders) return undefined
    isEndingReaders = true
    // Not awaited, because the promotion must not depend on an answer.
    void endReaders(instance).then(() => {
      isEndingReaders = false
    })
    return undefined
  })
}

async function isPrimary(instance: Instance): Promise<boolean> {
  try {
    return (await instance.query("SELECT pg_is_in_recovery()"))[0]?.[0] === "f"
  } catch (cause) {
    if (cause instanceof Refused) throw cause
    // The server lets clients in a moment after it has changed `pg_control`.
    return false
  }
}
