/**
 * The tables of the alert service: incidents, groups, notifications, silences and settings. Each item has one
 * row, which is written only when it changes. Rows read count towards the free plan's quota too, so
 * `incidents-store.ts` and `outbox.ts` keep everything that can still change in memory and read it only when
 * the object starts. Those queries name their index, so that they can never scan the history.
 */
import type { WallTime } from "../../protocol/units.ts"
import { wallTime } from "../../protocol/units.ts"
import type { TimeCursor } from "../common/page.ts"
import { flapWindowMs } from "../portable/alerts/flapping.ts"
import type { Group } from "../portable/alerts/groups.ts"
import { type Incident, symptomOf } from "../portable/alerts/incident.ts"
import type { DeliveryState, QueuedNotification } from "../portable/alerts/outbox/state.ts"
import type { Silence } from "../portable/alerts/suppression.ts"
import { Counter } from "../storage/counters.ts"
import type { CountedSql, Row } from "../storage/sql.ts"

const newestOfAll: TimeCursor = { time: Number.MAX_SAFE_INTEGER, id: "" }
const silenceEnd = "json_extract(text, '$.endsAt')"
/** The newest notifications that `recentDeliveries` counts. */
const deliveriesCounted = 200

export interface DeliveryCount {
  readonly receiver: string
  readonly state: string
  readonly count: number
}

export class AlertTables {
  readonly #sql: CountedSql
  /** `newest` reveals notifications of an older witness, which does not maintain this counter. */
  readonly #deliveries: Counter<{ readonly newest: number; readonly counts: readonly DeliveryCount[] }>

  constructor(sql: CountedSql) {
    this.#sql = sql
    this.#deliveries = new Counter(sql, "deliveries")
  }

  /** Incidents that can still change, by symptom. */
  liveIncidents(now: WallTime): ReadonlyMap<string, Incident> {
    const from = "SELECT since_ms, id, text FROM incidents INDEXED BY incidents_by_end"
    const live = `${from} WHERE resolved_ms IS NULL UNION ALL ${from} WHERE resolved_ms > ? ORDER BY since_ms, id`
    const incidents = this.#sql.documents<Incident>(live, now - flapWindowMs)
    return new Map(incidents.map((incident) => [symptomOf(incident.kind, incident.subject), incident]))
  }

  /** The newest incidents before `cursor`, resolved ones included. */
  newestIncidents(limit: number, cursor = newestOfAll): readonly Incident[] {
    const page =
      "SELECT text FROM incidents WHERE since_ms <= ? AND (since_ms < ? OR id > ?) ORDER BY since_ms DESC, id LIMIT ?"
    return this.#sql.documents<Incident>(page, cursor.time, cursor.time, cursor.id, limit)
  }

  incident(id: string): Incident | undefined {
    const newest = "SELECT text FROM incidents WHERE id >= ? AND id < ? ORDER BY +since_ms DESC LIMIT 1"
    return this.#sql.documents<Incident>(newest, id, `${id}g`)[0]
  }

  storeIncident(incident: Incident): void {
    // Unlike REPLACE, an update does not rewrite the index of the time.
    const replace =
      "INSERT INTO incidents (id, since_ms, resolved_ms, text) VALUES (?, ?, ?, ?) " +
      "ON CONFLICT DO UPDATE SET resolved_ms = excluded.resolved_ms, text = excluded.text"
    this.#sql.run(replace, incident.id, incident.since, incident.resolvedAt ?? null, JSON.stringify(incident))
  }

  groups(): ReadonlyMap<string, Group> {
    const groups = this.#sql.documents<Group>("SELECT text FROM groups")
    return new Map(groups.map((group) => [group.key, group]))
  }

  storeGroup(group: Group): void {
    this.#sql.run("INSERT OR REPLACE INTO groups (key, text) VALUES (?, ?)", group.key, JSON.stringify(group))
  }

  removeGroup(key: string): void {
    this.#sql.run("DELETE FROM groups WHERE key = ?", key)
  }

  /** Oldest first. */
  pendingNotifications(): readonly QueuedNotification[] {
    const pending =
      "SELECT * FROM letters INDEXED BY letters_pending WHERE state = 'pending' ORDER BY posted_ms"
    return this.#sql.rows(pending).map(toNotification)
  }

  /** The newest notifications before `cursor`. */
  newestNotifications(
    limit: number,
    state?: DeliveryState,
    cursor = newestOfAll,
  ): readonly QueuedNotification[] {
    const page =
      "SELECT * FROM letters WHERE (state = ? OR ? = '') AND posted_ms <= ? AND (posted_ms < ? OR id > ?) " +
      "ORDER BY posted_ms DESC, id LIMIT ?"
    return this.#sql
      .rows(page, state ?? "", state ?? "", cursor.time, cursor.time, cursor.id, limit)
      .map(toNotification)
  }

  /** The newest notifications by receiver and state. They are counted again only after one has changed. */
  recentDeliveries(): readonly DeliveryCount[] {
    const [last] = this.#sql.rows("SELECT posted_ms FROM letters ORDER BY posted_ms DESC LIMIT 1")
    if (last === undefined) return []
    const newest = Number(last.posted_ms)
    const stored = this.#deliveries.read()
    if (stored?.newest === newest) return stored.counts
    const recent = "SELECT receiver, state FROM letters ORDER BY posted_ms DESC, id LIMIT ?"
    const counts = this.#sql
      .rows(`SELECT receiver, state, count(*) AS count FROM (${recent}) GROUP BY 1, 2`, deliveriesCounted)
      .map((row) => ({ receiver: String(row.receiver), state: String(row.state), count: Number(row.count) }))
    this.#deliveries.store({ newest, counts })
    return counts
  }

  /** The notifications about one incident, oldest first. None is older than the incident. */
  notificationsAbout(incident: string): readonly QueuedNotification[] {
    const about =
      "SELECT * FROM letters WHERE posted_ms >= (SELECT min(since_ms) FROM incidents WHERE id = ?) " +
      "AND instr(notification, ?) > 0 ORDER BY posted_ms LIMIT 200"
    return this.#sql.rows(about, incident, `"${incident}"`).map(toNotification)
  }

  notification(id: string): QueuedNotification | undefined {
    return this.#sql.rows("SELECT * FROM letters WHERE id = ?", id).map(toNotification)[0]
  }

  /** The service's latest id for a group (`QueuedNotification.reference`). */
  reference(receiver: string, dedupKey: string): string | undefined {
    const latest =
      "SELECT reference FROM letters WHERE receiver = ? AND dedup_key = ? AND reference IS NOT NULL " +
      "ORDER BY +posted_ms DESC LIMIT 1"
    const [row] = this.#sql.rows(latest, receiver, dedupKey)
    return row === undefined || row.reference === "" ? undefined : String(row.reference)
  }

  /** The latest notification about a group that was delivered to the receiver, apart from copies. */
  lastDelivered(receiver: string, dedupKey: string): QueuedNotification | undefined {
    const latest =
      "SELECT * FROM letters WHERE receiver = ? AND dedup_key = ? AND state = 'delivered' " +
      "AND json_extract(notification, '$.copy') IS NULL ORDER BY +posted_ms DESC LIMIT 1"
    return this.#sql.rows(latest, receiver, dedupKey).map(toNotification)[0]
  }

  storeNotification(queued: QueuedNotification): void {
    const { notification, log } = queued
    this.#deliveries.remove()
    this.#sql.run(
      "INSERT OR REPLACE INTO letters VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
      queued.id,
      notification.receiver,
      notification.dedupKey,
      queued.state,
      queued.postedAt,
      queued.nextAt,
      queued.attempts,
      queued.rendering,
      queued.reason,
      JSON.stringify(notification),
      JSON.stringify(log),
      queued.reference === null ? "" : (queued.reference ?? null),
    )
  }

  /** The silences that end at `from` or later. */
  silences(from: WallTime): readonly Silence[] {
    const ending = `SELECT text FROM silences INDEXED BY silences_by_end WHERE ${silenceEnd} >= ?`
    return this.#sql.documents(ending, from)
  }

  storeSilence(silence: Silence): void {
    this.#sql.run(
      "INSERT OR REPLACE INTO silences (id, text) VALUES (?, ?)",
      silence.id,
      JSON.stringify(silence),
    )
  }

  removeSilences(endedBefore: WallTime): void {
    this.#sql.run(`DELETE FROM silences WHERE ${silenceEnd} < ?`, endedBefore)
  }

  setting(name: string): string | undefined {
    const [row] = this.#sql.rows("SELECT text FROM settings WHERE name = ?", name)
    return row && String(row.text)
  }

  storeSetting(name: string, text: string): void {
    this.#sql.run("INSERT OR REPLACE INTO settings (name, text) VALUES (?, ?)", name, text)
  }

  removeSetting(name: string): void {
    this.#sql.run("DELETE FROM settings WHERE name = ?", name)
  }

  /** Removes all alert data, credentials and events of a deleted cluster. */
  clear(): void {
    const history = ["incidents", "letters", "events", "counters"]
    for (const table of [...history, "groups", "silences", "settings", "credentials"]) {
      this.#sql.run(`DELETE FROM ${table}`)
    }
  }
}

function toNotification(row: Row): QueuedNotification {
  const { state, rendering } = row
  return {
    id: String(row.id),
    notification: JSON.parse(String(row.notification)),
    state: state === "delivered" || state === "dead" || state === "dropped" ? state : "pending",
    postedAt: wallTime(Number(row.posted_ms)),
    nextAt: wallTime(Number(row.next_at_ms)),
    attempts: Number(row.attempts),
    rendering: rendering === "minimal" ? "minimal" : "full",
    reason: String(row.reason),
    log: JSON.parse(String(row.log)),
    reference: row.reference === null ? undefined : row.reference === "" ? null : String(row.reference),
  }
}
