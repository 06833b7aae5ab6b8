/** Starts at most one postmaster on a data directory, and waits for its recovery. */

import { existsSync } from "node:fs"
import { join } from "node:path"
import { elapsed } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { Instance } from "../instance.ts"
import { removeOwned } from "../owner.ts"
import { Activity, awaitReaping, isVacant, runningServer, type SpawnedServer } from "../server.ts"
import { until } from "../until.ts"
import { endOf, historyFile } from "./wal.ts"

/** Time in ms between checks of whether a server that accepts no connections has recovered. */
const recoveredInterval = 1_000

export class Launcher {
  readonly #instance: Instance
  #spawned: SpawnedServer | undefined

  constructor(instance: Instance) {
    this.#instance = instance
  }

  /** Calls `spawn`, unless the server of an earlier start is still on its way. */
  async launch(spawn: () => SpawnedServer, signal: AbortSignal): Promise<void> {
    const { data, owner } = this.#instance
    await awaitReaping(data, signal)
    await until(signal, () => {
      if (this.#instance.isRunning) return true
      if (this.#hasChild || !isVacant(data)) return undefined
      // A killed server leaves its PID behind, and after a reboot another process may have it.
      removeOwned(owner, join(data, "postmaster.pid"))
      this.#spawned = spawn()
      return true
    })
    let checkedAt = monotonicNow()
    await until(signal, async () => {
      const server = runningServer(data)
      if (server === undefined && !this.#hasChild)
        throw new Error(this.#spawned?.failure() ?? "the server exited")
      if (server?.status === "ready") return true
      if (server === undefined || elapsed(checkedAt, monotonicNow()) < recoveredInterval) return undefined
      checkedAt = monotonicNow()
      return (await hasRecovered(this.#instance)) || undefined
    })
  }

  kill(): void {
    this.#spawned?.kill()
  }

  get #hasChild(): boolean {
    return this.#spawned !== undefined && this.#spawned.failure() === undefined
  }
}

/**
 * A standby fetches the history of any newer timeline from its source, even one that forks before the end of
 * its own WAL. At its next start it would follow that timeline, and discard the rest (SPEC PG21).
 */
export async function dropMisleadingHistories(instance: Instance, signal: AbortSignal): Promise<void> {
  const { data, owner, wal } = instance
  const own = wal.history().at(-1)?.timeline ?? 0
  // A copy or a rewind may have old WAL beyond the fork.
  if (existsSync(join(data, "backup_label"))) return
  for (let newest = wal.newestHistory(); ; newest = wal.newestHistory()) {
    const timeline = newest.at(-1)?.timeline ?? 0
    if (timeline <= own) return
    const fork = newest.find((each) => each.timeline === own)?.end ?? 0
    if (fork >= endOf((await wal.read(0, signal)).lineage)) return
    removeOwned(owner, join(data, "pg_wal", historyFile(timeline)))
    instance.options.printed(
      `removed the history of timeline ${timeline}, which lacks WAL that this node has`,
    )
  }
}

/** Whether a standby has replayed the WAL on its disk, including what a base backup or a rewind needs. */
export async function hasRecovered(instance: Instance): Promise<boolean> {
  if (!new Activity(instance.data).isIdle()) return false
  return /^0\/0+$/.test((await instance.control()).get("Backup start location") ?? "")
}
