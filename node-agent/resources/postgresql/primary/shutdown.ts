/**
 * Shuts a primary down cleanly for a switchover (SPEC RS14). It disconnects the clients, and tries to get all
 * remaining WAL to the successor, so that the old primary can follow it without a rewind.
 *
 * This is PostgreSQL's fast shutdown, cut short. PostgreSQL would wait for every standby to confirm and for
 * the archiver to finish, while no client can write. This code waits for the shutdown checkpoint, and for a
 * limited time for the *in-sync* standbys: those that commits wait for, which include the successor. It does
 * not wait for other consumers of WAL, and the successor archives what is left (SPEC PG13).
 *
 * Success therefore does not prove that the successor has all WAL. That loses no acknowledged write, because
 * each in-sync standby had the write before it was acknowledged. A late or stalled standby misses only WAL
 * that no client was promised, such as the checkpoint. If it is promoted, the old primary needs a rewind.
 */
import { readStat } from "../../../host/programs/processes.ts"
import type { Instance } from "../instance.ts"
import { signalPid, signalServer } from "../server.ts"
import { until } from "../until.ts"
import { confirmationBy } from "./waiting.ts"

/**
 * Time in ms for the in-sync standbys to confirm the remaining WAL, so that a stalled one cannot hold up the
 * switchover. It counts from the start of the shutdown, so a slow checkpoint can use all of it.
 */
const confirmTimeout = 3_000

/**
 * Time in ms from the start of the shutdown until all other consumers of WAL are disconnected. They could
 * hold up the shutdown checkpoint, which begins only after each logical consumer has confirmed everything,
 * and each physical one has read its backlog (SPEC PG14.2).
 */
const othersTimeout = 200

/**
 * Succeeds if the server has written its shutdown checkpoint and exited. Only `signal` limits the wait for
 * the checkpoint. The caller aborts it after the stop timeout.
 */
export async function shutDownCleanly(instance: Instance, signal: AbortSignal): Promise<void> {
  const { waitsFor } = instance.settings()
  const { waits } = instance
  const senders = await waits.during("the list of standbys", () =>
    instance.query("SELECT pid, application_name FROM pg_stat_replication"),
  )
  const others = senders.filter(([, name = ""]) => !waitsFor.includes(name))
  // A walsender exits once its standby has confirmed all WAL.
  const unconfirmed = (): readonly string[] =>
    senders.flatMap(([pid, name = ""]) =>
      waitsFor.includes(name) && readStat(Number(pid))?.alive === true ? [name] : [],
    )
  signalServer(instance.data, "SIGINT")
  const timeout = AbortSignal.timeout(confirmTimeout)
  const grace = AbortSignal.timeout(othersTimeout)
  const isCheckpointed = (): true | undefined => {
    // If the server has exited or crashed, the check at the end tells which.
    if (!instance.isRunning || instance.isComplete) return true
    // The signal is sent on every poll. A walsender whose client does not read blocks again after the first
    // one, when it tries to tell the client why it exits.
    if (grace.aborted) for (const [pid] of others) signalPid(instance.data, Number(pid), "SIGTERM")
    return undefined
  }
  await waits.during("the shutdown checkpoint", () => until(signal, isCheckpointed))
  const late = (): readonly string[] => (instance.isRunning ? unconfirmed() : [])
  await waits.during(
    () => confirmationBy(late()),
    () => until(signal, () => timeout.aborted || late().length === 0 || undefined),
  )
  if (late().length > 0)
    instance.options.printed(`the last writes were not confirmed in time by ${late().join(" and ")}`)
  // Either the server is gone already, or its shutdown checkpoint is on disk. So an immediate shutdown of the
  // remaining walsenders and the archiver causes no crash recovery.
  signalServer(instance.data, "SIGQUIT")
  await waits.during("the exit of the server", () => instance.untilExit(signal))
  instance.close()
  if (!instance.isComplete) throw new Error("the server exited without a shutdown checkpoint")
}
