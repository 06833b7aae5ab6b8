/**
 * Shuts a primary down cleanly (SPEC RS14): clients are disconnected, and the successor receives all WAL.
 *
 * PostgreSQL would wait for every standby to confirm and for the archiver to finish. This code waits only for
 * the in-sync set, which contains the successor. Other standbys and consumers may be slow or stalled, and the
 * successor archives what is left (SPEC PG13).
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
    if (!instance.isRunning) return true
    if (!instance.isComplete) {
      // Repeated, because a walsender whose client does not read blocks again when it reports the signal.
      if (grace.aborted) for (const [pid] of others) signalPid(instance.data, Number(pid), "SIGTERM")
      return undefined
    }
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
