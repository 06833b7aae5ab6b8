/**
 * The data that a cluster's object hands over when the cluster moves (SPEC W18): all state that affects
 * decisions, and the most recent history. A response between objects is limited to 32 MB.
 */
import { AlertTables } from "../alert-service/tables.ts"
import type { Place } from "../common/place.ts"
import type { CountedSql, Row } from "../storage/sql.ts"

/** The rows of each table. */
export type Handover = Readonly<Record<string, readonly Row[]>>

const whole = (table: string): string => `SELECT * FROM ${table}`
const newest = (table: string, time: string): string => `${whole(table)} ORDER BY ${time} DESC LIMIT 1000`

const queries: Readonly<Record<string, string>> = {
  record: whole("record"),
  configuration: whole("configuration"),
  credentials: whole("credentials"),
  settings: whole("settings"),
  counters: whole("counters"),
  silences: whole("silences"),
  groups: whole("groups"),
  incidents: newest("incidents", "resolved_ms IS NULL DESC, since_ms"),
  letters: newest("letters", "state = 'pending' DESC, posted_ms"),
  events: newest("events", "recorded_ms"),
  changes: newest("changes", "at_ms"),
}

export function readHandover(sql: CountedSql): Handover {
  return Object.fromEntries(Object.entries(queries).map(([table, query]) => [table, sql.rows(query)]))
}

/** Deletes the data that was handed over. The seal stays, so the object never serves a cluster again. */
export function clearHandover(sql: CountedSql, successor: Place): void {
  for (const table of Object.keys(queries)) sql.run(`DELETE FROM ${table}`)
  new AlertTables(sql).storeSetting("successor", JSON.stringify(successor))
}

/** Where the cluster of a sealed object has gone. `undefined` until the move is complete. */
export function successorIn(sql: CountedSql): Place | undefined {
  const text = new AlertTables(sql).setting("successor")
  return text === undefined ? undefined : JSON.parse(text)
}

/** Runs in the caller's transaction. The tables must be empty. */
export function storeHandover(sql: CountedSql, handover: Handover): void {
  for (const table of Object.keys(queries)) {
    for (const row of handover[table] ?? []) {
      const columns = Object.keys(row)
      const places = columns.map(() => "?").join(", ")
      sql.run(`INSERT INTO ${table} (${columns.join(", ")}) VALUES (${places})`, ...Object.values(row))
    }
  }
}
