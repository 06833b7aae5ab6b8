/**
 * Notices a primary whose WAL disk hangs (SPEC PG20).
 *
 * Such a server still answers queries from its cache, so an ordinary health check passes while every commit
 * waits. This check fails if some process has been writing WAL at every look for `stallMin`, and the flush
 * LSN has not moved. An idle server has no such process, and a slow disk still moves the LSN.
 *
 * The cluster then treats the primary as failed. A false alarm costs a needless failover but no acknowledged
 * write, because only a standby that has all such writes is promoted.
 */
import { type AdjustedInstant, elapsed } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { Instance } from "../instance.ts"

/** Time in ms. A shorter stall costs clients less than a failover. `monitor_timeout_ms` can raise it. */
const stallMin = 10_000

/**
 * Returns the flush LSN if some process is waiting for WAL to be written or synced, and otherwise no row.
 * PostgreSQL 17 changed the case of the events' names.
 */
const query = `SELECT pg_current_wal_flush_lsn() FROM pg_stat_activity WHERE wait_event_type = 'IO'
  AND lower(wait_event) IN ('walwrite', 'walsync', 'walinitwrite', 'walinitsync') LIMIT 1`

export class DiskWatch {
  /** The position at which a process was first seen writing WAL, if one has been in every check since. */
  #stall: { readonly position: string; readonly since: AdjustedInstant } | undefined

  /** Returns the reason if the disk hangs. */
  async check(instance: Instance): Promise<string | undefined> {
    const [[position] = []] = await instance.query(query)
    // The time starts again if the LSN has moved or the last check saw no writer. It is cleared if this check
    // sees none.
    if (position !== this.#stall?.position)
      this.#stall = position === undefined ? undefined : { position, since: monotonicNow() }
    const limit = Math.max(stallMin, instance.options.config.monitorTimeout)
    if (this.#stall === undefined || elapsed(this.#stall.since, monotonicNow()) < limit) return undefined
    return `the disk has not completed a WAL write for ${limit / 1_000} s`
  }
}
