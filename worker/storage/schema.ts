/**
 * The object's SQLite tables: their migrations, oldest first, and the queries on those that are not about
 * alerts (`alert-service/tables.ts` has the others). Each row that a query scans counts towards the quota,
 * and so does each index entry that it writes. Tables are therefore WITHOUT ROWID, and only the history has
 * indexes. Events have unique ids: one that is reported twice is stored and delivered once.
 */

import type { WallTime } from "../../protocol/units.ts"
import { wallTime } from "../../protocol/units.ts"
import type { ReportedEvent } from "../../protocol/witness/summaries.ts"
import type { TimeCursor } from "../common/page.ts"
import type { KnownPlace } from "../common/place.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import type { RecordedEvent } from "../portable/alerts/rules/rehearsal.ts"
import type { CountedSql, Row } from "./sql.ts"

/** Applied in order, each once, in one transaction. Released ones never change; new ones are appended. */
const migrations: readonly string[] = [
  `CREATE TABLE record (id INTEGER PRIMARY KEY CHECK (id = 1), revision INTEGER NOT NULL, text TEXT NOT NULL);
   CREATE TABLE configuration (id INTEGER PRIMARY KEY CHECK (id = 1), cluster TEXT NOT NULL, text TEXT NOT NULL);
   CREATE TABLE events (
     id TEXT PRIMARY KEY, recorded_ms INTEGER NOT NULL, at_ms INTEGER NOT NULL, kind TEXT NOT NULL,
     subject TEXT NOT NULL, severity TEXT NOT NULL, detail TEXT NOT NULL
   ) WITHOUT ROWID;
   CREATE TABLE outbox (
     event_id TEXT NOT NULL, receiver TEXT NOT NULL, state TEXT NOT NULL, attempts INTEGER NOT NULL,
     next_at_ms INTEGER NOT NULL, reason TEXT NOT NULL, PRIMARY KEY (event_id, receiver)
   ) WITHOUT ROWID;
   CREATE TABLE clusters (name TEXT PRIMARY KEY) WITHOUT ROWID;`,
  `DROP TABLE outbox;
   ALTER TABLE events ADD COLUMN place TEXT NOT NULL DEFAULT '{}';
   CREATE TABLE incidents (
     id TEXT NOT NULL, since_ms INTEGER NOT NULL, resolved_ms INTEGER, text TEXT NOT NULL, PRIMARY KEY (id, since_ms)
   ) WITHOUT ROWID;
   CREATE TABLE groups (key TEXT PRIMARY KEY, text TEXT NOT NULL) WITHOUT ROWID;
   CREATE TABLE letters (
     id TEXT NOT NULL, receiver TEXT NOT NULL, dedup_key TEXT NOT NULL, state TEXT NOT NULL, posted_ms INTEGER NOT NULL,
     next_at_ms INTEGER NOT NULL, attempts INTEGER NOT NULL, rendering TEXT NOT NULL, reason TEXT NOT NULL,
     notification TEXT NOT NULL, log TEXT NOT NULL, reference TEXT, PRIMARY KEY (receiver, dedup_key, id)
   ) WITHOUT ROWID;
   CREATE TABLE silences (id TEXT PRIMARY KEY, text TEXT NOT NULL) WITHOUT ROWID;
   CREATE TABLE settings (name TEXT PRIMARY KEY, text TEXT NOT NULL) WITHOUT ROWID;
   CREATE TABLE credentials (id TEXT PRIMARY KEY, text TEXT NOT NULL) WITHOUT ROWID;`,
  `CREATE TABLE places (cluster TEXT PRIMARY KEY, text TEXT NOT NULL) WITHOUT ROWID;
   CREATE TABLE seal (id INTEGER PRIMARY KEY CHECK (id = 1), sealed_ms INTEGER NOT NULL);`,
  `CREATE TABLE changes (
     at_ms INTEGER NOT NULL, id TEXT NOT NULL, person TEXT NOT NULL, what TEXT NOT NULL, subject TEXT NOT NULL,
     PRIMARY KEY (at_ms, id)
   ) WITHOUT ROWID;`,
  // No table changes its columns, so that a witness of version 4 still works with these tables.
  `CREATE INDEX events_by_time ON events (recorded_ms DESC, id);
   CREATE INDEX incidents_by_time ON incidents (since_ms DESC, id);
   CREATE INDEX incidents_by_end ON incidents (resolved_ms);
   CREATE INDEX letters_by_time ON letters (posted_ms DESC, id);
   CREATE INDEX letters_pending ON letters (posted_ms) WHERE state = 'pending';
   CREATE INDEX silences_by_end ON silences (json_extract(text, '$.endsAt'));
   CREATE TABLE counters (name TEXT PRIMARY KEY, text TEXT NOT NULL) WITHOUT ROWID;`,
]

/** An event that arrives after its own end is only a few posts late. */
const eventsSearched = 500

/** The record, the configuration, the events, and the registry's list of clusters. */
export class Tables {
  readonly #sql: CountedSql
  #exist = false

  constructor(sql: CountedSql) {
    this.#sql = sql
  }

  /** Whether the object has tables. A request for an unknown cluster must not create any. */
  exist(): boolean {
    const own = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = 'migrations' LIMIT 1"
    this.#exist ||= this.#sql.rows(own).length > 0
    return this.#exist
  }

  /** Whether `migrate` has work to do. The object must have tables. */
  areOutdated(): boolean {
    return this.#version() < migrations.length
  }

  /** Brings the tables to the newest version, within the caller's transaction. */
  migrate(): void {
    this.#sql.run("CREATE TABLE IF NOT EXISTS migrations (version INTEGER PRIMARY KEY)")
    const applied = this.#version()
    migrations.slice(applied).forEach((migration, index) => {
      // The runtime counts only the rows of a query's last statement.
      for (const statement of migration.split(/(?<=;)\n/)) this.#sql.run(statement)
      this.#sql.run("INSERT INTO migrations (version) VALUES (?)", applied + index + 1)
    })
  }

  #version(): number {
    const [done] = this.#sql.rows("SELECT max(version) AS version FROM migrations")
    return Number(done?.version ?? 0)
  }

  configuration(): { readonly cluster: string; readonly text: string } | undefined {
    const [row] = this.#sql.rows("SELECT cluster, text FROM configuration WHERE id = 1")
    return row && { cluster: String(row.cluster), text: String(row.text) }
  }

  storeConfiguration(cluster: string, text: string): void {
    this.#sql.run("INSERT OR REPLACE INTO configuration (id, cluster, text) VALUES (1, ?, ?)", cluster, text)
  }

  removeConfiguration(): void {
    this.#sql.run("DELETE FROM configuration")
  }

  record(): { readonly revision: number; readonly text: string } | undefined {
    const [row] = this.#sql.rows("SELECT revision, text FROM record WHERE id = 1")
    return row && { revision: Number(row.revision), text: String(row.text) }
  }

  createRecord(text: string): void {
    this.#sql.run("INSERT INTO record (id, revision, text) VALUES (1, 1, ?)", text)
  }

  /** Compare-and-set: writes only if `revision` is the stored one. Returns whether it wrote. */
  replaceRecord(revision: number, text: string): boolean {
    return (
      this.#sql.run(
        "UPDATE record SET revision = revision + 1, text = ? WHERE id = 1 AND revision = ?",
        text,
        revision,
      ) > 0
    )
  }

  /** The events that are not stored yet, without duplicates. */
  unknownEvents(events: readonly PlacedEvent[]): readonly PlacedEvent[] {
    const known = new Set<string>()
    return events.filter(({ id }) => {
      const unknown = !known.has(id) && this.#sql.rows("SELECT 1 FROM events WHERE id = ?", id).length === 0
      known.add(id)
      return unknown
    })
  }

  storeEvent(event: PlacedEvent, now: WallTime): void {
    const { id, at, kind, subject, severity, detail, site, peer, node, cause, running } = event
    const place = JSON.stringify({ site, peer, node, cause, running })
    const insert = "INSERT INTO events VALUES (?, ?, ?, ?, ?, ?, ?, ?)"
    this.#sql.run(insert, id, now, at, kind, subject, severity, detail, place)
  }

  /** One page of events, ordered by id, so that the next page can start without reading the earlier ones. */
  eventsAfter(id: string, since: WallTime, limit: number): readonly RecordedEvent[] {
    const page = "SELECT * FROM events WHERE id > ? AND +recorded_ms >= ? ORDER BY id LIMIT ?"
    return this.#sql.rows(page, id, since, limit).map(toEvent)
  }

  /** The ids of a node's recent events of these kinds about one subject. */
  eventsOf(node: number, kinds: readonly string[], subject: string): readonly string[] {
    if (kinds.length === 0) return []
    const own =
      `SELECT id FROM (SELECT id, kind, subject FROM events ORDER BY recorded_ms DESC LIMIT ${eventsSearched}) ` +
      "WHERE id > ? AND id < ? AND subject = ? AND kind IN (SELECT value FROM json_each(?))"
    const prefix = `${node}:${node}-`
    return this.#sql
      .rows(own, prefix, `${prefix}~`, subject, JSON.stringify(kinds))
      .map(({ id }) => String(id))
  }

  /** The newest events before `cursor`, each as the JSON of the API, which the database writes faster. */
  newestEvents(
    limit: number,
    cursor?: TimeCursor,
  ): readonly { readonly cursor: string; readonly json: string }[] {
    const { time, id } = cursor ?? { time: Number.MAX_SAFE_INTEGER, id: "" }
    const written =
      `SELECT recorded_ms || '_' || event.id AS cursor, ${eventAsJson} AS json FROM events AS event ` +
      "WHERE recorded_ms <= ? AND (recorded_ms < ? OR id > ?) ORDER BY recorded_ms DESC, id LIMIT ?"
    return this.#sql.rows(written, time, time, id, limit).map((row) => ({
      cursor: String(row.cursor),
      json: String(row.json),
    }))
  }

  /** Whether the cluster has moved to another object (SPEC W18). */
  isSealed(): boolean {
    return this.#sql.rows("SELECT 1 FROM seal").length > 0
  }

  seal(now: WallTime): void {
    this.#sql.run("INSERT OR IGNORE INTO seal (id, sealed_ms) VALUES (1, ?)", now)
  }

  registerCluster(name: string): void {
    this.#sql.run("INSERT OR IGNORE INTO clusters (name) VALUES (?)", name)
  }

  unregisterCluster(name: string): void {
    this.#sql.run("DELETE FROM clusters WHERE name = ?", name)
  }

  registeredClusters(): readonly string[] {
    return this.#sql.rows("SELECT name FROM clusters ORDER BY name").map((row) => String(row.name))
  }

  isRegistered(cluster: string): boolean {
    return this.#sql.rows("SELECT 1 FROM clusters WHERE name = ?", cluster).length > 0
  }

  /** Kept when a cluster is deleted, because its lease epochs remain in its object. */
  place(cluster: string): KnownPlace | undefined {
    return this.#sql.documents<KnownPlace>("SELECT text FROM places WHERE cluster = ?", cluster)[0]
  }

  storePlace(cluster: string, place: KnownPlace): void {
    this.#sql.run(
      "INSERT OR REPLACE INTO places (cluster, text) VALUES (?, ?)",
      cluster,
      JSON.stringify(place),
    )
  }
}

/** The `place` column is JSON too. Its fields are appended to the others. */
const eventAsJson = [
  ...["id", "kind", "subject", "severity", "detail"].map(
    (name, index) => `'${index === 0 ? "{" : ","}"${name}":' || json_quote(event.${name})`,
  ),
  `',"at_ms":' || at_ms || ',"recorded_at_ms":' || recorded_ms`,
  "CASE place WHEN '{}' THEN '}' ELSE ',' || substr(place, 2) END",
].join(" || ")

function toEvent(row: Row): RecordedEvent {
  return {
    id: String(row.id),
    kind: String(row.kind),
    subject: String(row.subject),
    severity: toSeverity(row.severity),
    at: wallTime(Number(row.at_ms)),
    detail: String(row.detail),
    recordedAt: wallTime(Number(row.recorded_ms)),
    ...JSON.parse(String(row.place)),
  }
}

function toSeverity(value: SqlStorageValue | undefined): ReportedEvent["severity"] {
  return value === "critical" || value === "warning" ? value : "info"
}
