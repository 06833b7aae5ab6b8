/**
 * Limits the size of a cluster's history. Finding the oldest entries reads all newer ones, so the tables are
 * trimmed only after `trimmedEvery` written rows. That count is stored, because a quiet object hibernates
 * between any two events.
 */
import { Counter } from "./counters.ts"
import type { CountedSql } from "./sql.ts"

/** Events last for a week of a busy cluster, against which operators can test new alert rules. */
const historyKept = { events: 5_000, incidents: 2_000, letters: 2_000 } as const

const trimmedEvery = 400
/** By table. A history far above its limit shrinks in steps, because deleted rows count as written. */
const removedAtOnce = 500

const histories = [
  { table: "events", key: "id", time: "recorded_ms", isFinished: "1" },
  { table: "incidents", key: "id, since_ms", time: "since_ms", isFinished: "resolved_ms IS NOT NULL" },
  { table: "letters", key: "receiver, dedup_key, id", time: "posted_ms", isFinished: "state != 'pending'" },
] as const

/** Runs `write`, and trims the history if that is due, within the caller's transaction. */
export function withTrimming(sql: CountedSql, write: () => void): void {
  const before = sql.rowsWritten
  write()
  const written = sql.rowsWritten - before
  if (written === 0) return
  const counter = new Counter<number>(sql, "untrimmed")
  const untrimmed = (counter.read() ?? 0) + written
  counter.store(untrimmed < trimmedEvery ? untrimmed : 0)
  if (untrimmed >= trimmedEvery) trim(sql)
}

function trim(sql: CountedSql): void {
  for (const { table, key, time, isFinished } of histories) {
    const newestSurplus = `SELECT ${time} AS time, id FROM ${table} ORDER BY ${time} DESC, id LIMIT 1 OFFSET ?`
    const [from] = sql.rows(newestSurplus, historyKept[table])
    if (from === undefined) continue
    const oldest =
      `SELECT ${key} FROM ${table} INDEXED BY ${table}_by_time ` +
      `WHERE ${time} <= ?1 AND (${time} < ?1 OR id >= ?2) AND ${isFinished} ORDER BY ${time} LIMIT ?3`
    const remove = `DELETE FROM ${table} WHERE (${key}) IN (${oldest})`
    sql.run(remove, Number(from.time), String(from.id), removedAtOnce)
  }
}
