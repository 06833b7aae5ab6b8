/** Lists and drops the replication slots of a server, in all supported versions. */

import { setTimeout as sleep } from "node:timers/promises"
import { firstFew } from "../../../../protocol/wording.ts"
import { literal, type Rows } from "../session.ts"

export interface Slot {
  readonly name: string
  readonly isLogical: boolean
  /** It ends with its session. A copy from the primary is temporary until it is usable. */
  readonly isTemporary: boolean
  readonly isActive: boolean
  readonly isInvalid: boolean
  /** Standbys are meant to copy it. */
  readonly isFailover: boolean
  /** It is, or once was, a copy of the primary's slot. A standby cannot drop it. */
  readonly isSynced: boolean
  /** In bytes of WAL. */
  readonly retained: number
}

/** `end` is the SQL expression for the end of the server's WAL. Older versions lack some of the columns. */
export const slotsQuery = (
  end: string,
): string => `SELECT slot_name, slot_type = 'logical', temporary, active,
  wal_status = 'lost' OR to_jsonb(s) ->> 'invalidation_reason' IS NOT NULL,
  (to_jsonb(s) ->> 'failover')::bool, (to_jsonb(s) ->> 'synced')::bool, ${end} - restart_lsn
  FROM pg_replication_slots s ORDER BY slot_name`

export function slotsOf(rows: Rows): readonly Slot[] {
  return rows.map(([name = "", logical, temporary, active, invalid, failover, synced, retained]) => ({
    name,
    isLogical: logical === "t",
    isTemporary: temporary === "t",
    isActive: active === "t",
    isInvalid: invalid === "t",
    isFailover: failover === "t",
    isSynced: synced === "t",
    retained: Number(retained),
  }))
}

/** SQL: the WAL in bytes that a server keeps anyway. A slot that retains no more costs no space. */
export const keptBytes = `greatest(pg_size_bytes(current_setting('wal_keep_size')),
  2 * pg_size_bytes(current_setting('wal_segment_size')))`

/** How often a slot's consumer is told to end, and the pause in ms after each time. */
const signalsMax = 10
const signalPause = 10

/** Ends the slot's consumer first. It needs a second signal if it blocks while it reports the first. */
export async function dropSlot(
  server: { query(statement: string): Promise<Rows> },
  name: string,
): Promise<void> {
  const slot = `FROM pg_replication_slots WHERE slot_name = ${literal(name)}`
  for (let signals = 0; signals < signalsMax; signals += 1) {
    const ended = await server.query(`SELECT pg_terminate_backend(active_pid) ${slot} AND active`)
    if (ended.length === 0) break
    await sleep(signalPause)
  }
  await server.query(`SELECT pg_drop_replication_slot(slot_name) ${slot}`)
}

/** A name has up to 63 characters, and a note is short. */
const listedMax = 3

/** For example "slots a, b, c and 2 more". */
export function listed(slots: readonly Pick<Slot, "name">[]): string {
  const names = slots.map(({ name }) => name)
  return `${slots.length === 1 ? "slot" : "slots"} ${firstFew(names, listedMax)}`
}
