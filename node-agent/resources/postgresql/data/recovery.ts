/** Makes the data usable again after an interrupted swap or rewind. Needs no primary (SPEC PG26). */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { reasonOf } from "../../../../protocol/result.ts"
import type { Note } from "../../notes.ts"
import type { Instance } from "../instance.ts"
import type { Work } from "../work.ts"
import { closePending, pendingOf, restorePending } from "./diverged.ts"
import { foldersIn, tablespacesOf } from "./layout.ts"
import { completeSwap, removeStaged, swapStep } from "./swap.ts"
import { isMarkedRecoverable, markAsComplete } from "./unfinished.ts"

/** Without `pg_wal`, a disk is not mounted. */
export function isRecoverable(instance: Instance): boolean {
  if (!isMarkedRecoverable(instance)) return false
  if (swapStep(instance) !== undefined) return true
  return pendingOf(instance) !== undefined && existsSync(join(instance.data, "pg_wal"))
}

/** Also removes what is no longer needed. Runs no command if nothing was interrupted. */
export async function recover(instance: Instance, work: Work, signal: AbortSignal): Promise<void> {
  if (instance.isUnfinished && (await isStreaming(instance))) await markAsComplete(instance, work)
  if (isRecoverable(instance)) {
    await instance.end()
    if (swapStep(instance) !== undefined) await completeSwap(instance, work, signal)
    else await restorePending(instance, work, signal).then(() => markAsComplete(instance, work))
  }
  try {
    if (instance.hasData) await closePending(instance, work, signal)
    // The replaced data stays until a server runs on the new copy.
    if (swapStep(instance) !== "in" || instance.isRunning) await removeStaged(instance, work, signal)
  } catch (cause) {
    // Leftovers must not keep a server from starting.
    signal.throwIfAborted()
    instance.options.printed(reasonOf(cause))
  }
}

/** A standby answers only once its data is consistent. */
function isStreaming(instance: Instance): Promise<boolean> {
  return instance.query("SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'").then(
    (rows) => rows.length > 0,
    () => false,
  )
}

/** Why the data that is there cannot be promoted. */
export function defectOf(instance: Instance): string | undefined {
  if (instance.isUnfinished) return `its data is unfinished after a rewind or copy (${instance.unfinished})`
  const lost = tablespacesOf(instance.data).find(
    ({ location }) => foldersIn(location, String(instance.version)).length === 0,
  )
  return lost && `its tablespace ${lost.location} is empty or not mounted`
}

export function noteOnData(instance: Instance): Note | undefined {
  const text = defectOf(instance)
  if (text !== undefined) return { effect: "no-failover", text }
  return instance.hasData ? undefined : { effect: "info", text: `it has no data in ${instance.data}` }
}
