/**
 * Shuts a primary down cleanly for a switchover (SPEC RS14): clients are disconnected, and the successor
 * receives all WAL. The old primary can then follow it without a rewind.
 *
 * This is PostgreSQL's fast shutdown, cut short. PostgreSQL would wait for every standby to confirm and for
 * the archiver to finish, while no client can write. This code waits only for the shutdown checkpoint and for
 * the *in-sync* standbys, those that commits wait for, which include the successor. Other standbys and
 * consumers may be slow or stalled, and the successor archives what is left (SPEC PG13).
 *
 * No timeout here can lose an acknowledged write, because each in-sync standby had it before it was
 * acknowledged. A standby that is late misses only WAL that no client was promised, such as the checkpoint.
 */
import { readStat } from "../../../host/programs/processes.ts"
import type { Instance } from "../instance.ts"
import { signalPid, signalServer } from "../server.ts"
import { until } from "../until.ts"

/**
 * Time in ms for the standbys to confirm the remaining WAL. A stalled standby must not delay the others.
 * Members of the in-sync set lag by one second at most.
 */
const confirmTimeout = 3_000

/**
 * Time in ms for all other consumers of WAL. The shutdown checkpoint begins only after each logical consumer
 * has confirmed everything, and each physical one has read its backlog (SPEC PG14.2).
 */
const othersTimeout = 200

/** Succeeds if the server has written its shutdown checkpoint and exited. */
export async function shutDownCleanly(instance: Instance, signal: AbortSignal): Promise<void> {
  const { waitsFor } = instance.settings()
  const senders = await instance.query("SELECT pid, application_name FROM pg_stat_replication")
  const others = senders.filter(([, name = ""]) => !waitsFor.includes(name))
  const unconfirmed = () =>
    senders.filter(([pid, name = ""]) => waitsFor.includes(name) && readStat(Number(pid))?.alive === true)
  signalServer(instance.data, "SIGINT")
  const timeout = AbortSignal.timeout(confirmTimeout)
  const grace = AbortSignal.timeout(othersTimeout)
  await until(signal, () => {
    // The server has finished by itself.
    if (!instance.isRunning) return true
    // The shutdown checkpoint is not written yet.
    if (!instance.isComplete) {
      // Repeated, because a walsender whose client does not read blocks again when it reports the signal.
      if (grace.aborted) for (const [pid] of others) signalPid(instance.data, Number(pid), "SIGTERM")
      return undefined
    }
    // A walsender exits once its standby has confirmed all WAL.
    const late = unconfirmed().map(([, name]) => name)
    if (timeout.aborted && late.length > 0)
      instance.options.printed(`the last writes were not confirmed in time by ${late.join(" and ")}`)
    return timeout.aborted || late.length === 0 || undefined
  })
  // The shutdown checkpoint is on disk, so it is safe to terminate the remaining processes.
  signalServer(instance.data, "SIGQUIT")
  await until(signal, () => !instance.isRunning || undefined)
  instance.close()
  if (!instance.isComplete) throw new Error("the server exited without a shutdown checkpoint")
}
