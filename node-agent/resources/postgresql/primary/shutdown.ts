/**
 * Ends a primary in order (SPEC RS14): clients are told, and the successor gets everything.
 *
 * PostgreSQL would stay until every replica has confirmed and the archiver is done. Here only those of the
 * in-sync set are waited for, because one of them is the successor. The others may be slow or stand still.
 */
import { readStat } from "../../../host/programs/processes.ts"
import type { Instance } from "../instance.ts"
import { signalServer } from "../server.ts"
import { literal } from "../session.ts"
import { until } from "../until.ts"

/**
 * Time in ms that the replicas have to confirm the rest. One that stands still must not hold up the others.
 * Those of the in-sync set are a second behind at most.
 */
const confirmPatience = 3_000

/** Succeeds if the data are complete and the server has ended. */
export async function endInOrder(instance: Instance, signal: AbortSignal): Promise<void> {
  const names = instance.settings().waitsFor.map(literal)
  const senders = await instance.query(
    `SELECT pid, application_name FROM pg_stat_replication WHERE application_name IN (${["''", ...names].join(", ")})`,
  )
  const unconfirmed = () => senders.filter(([pid]) => readStat(Number(pid))?.alive === true)
  signalServer(instance.data, "SIGINT")
  const patience = AbortSignal.timeout(confirmPatience)
  await until(signal, () => {
    if (!instance.isRunning) return true
    if (!instance.isComplete) return undefined
    const late = unconfirmed().map(([, name]) => name)
    if (patience.aborted && late.length > 0)
      instance.options.printed(`the last writes were not confirmed in time by ${late.join(" and ")}`)
    return patience.aborted || late.length === 0 || undefined
  })
  // The data are complete on the disk, so this ends the remaining processes without harm.
  signalServer(instance.data, "SIGQUIT")
  await until(signal, () => !instance.isRunning || undefined)
  instance.close()
  if (!instance.isComplete) throw new Error("the server has ended without its last record")
}
