/**
 * The tables of the alert service: incidents, groups, notifications, silences and settings. Each item has one
 * row, which is written only when it changes. Rows read count towards the free plan's quota too, so
 * `incidents-store.ts` and `outbox.ts` keep everything that can still change in memory and read it only when
 * the object starts.
 */
import type { WallTime } from "../../protocol/units.ts"
import { wallTime } from "../../protocol/units.ts"
import { flapWindowMs } from "../alerts/flapping.ts"
import type { Group } from "../alerts/groups.ts"
import { type Incident, symptomOf } from "../alerts/incidents.ts"
import type { DeliveryState, QueuedNotification } from "../alerts/outbox/state.ts"
import type { Silence } from "../alerts/suppression.ts"
import type { TimeCursor } from "../common/page.ts"
import type { CountedSql, Row } from "../storage/sql.ts"

const notificationsKept = 2_000
const incidentsKept = 2_000
const newestOfAll: TimeCursor = { time: Number.MAX_SAFE_INTEGER, id: "" }
/** Calls of `trim` between two cleanups. */
const trimmedEvery = 100

export class AlertTables {
  readonly #sql: CountedSql
  #sinceTrim = 0

  constructor(sql: CountedSql) {
    this.#sql = sql
  }

  /** Incidents that can still change, by symptom. */
  liveIncidents(now: WallTime): ReadonlyMap<string, Incident> {
    const live = "SELECT text FROM incidents WHERE resolved_ms IS NULL OR resolved_ms > ? ORDER BY since_ms"
    const incidents = this.#sql.rows(live, now - flapWindowMs).map(toIncident)
    return new Map(incidents.map((incident) => [symptomOf(incident.kind, incident.subject), incident]))
  }

  /** The newest incidents before `cursor`, resolved ones included. */
  newestIncidents(limit: number, cursor = newestOfAll): readonly Incident[] {
    const page =
      "SELECT text FROM incidents WHERE since_ms < ? OR (since_ms = ? AND id > ?) ORDER BY since_ms DESC, id LIMIT ?"
    return this.#sql.rows(page, cursor.time, cursor.time, cursor.id, limit).map(toIncident)
  }

  incident(id: string): Incident | undefined {
    const newest = "SELECT text FROM incidents WHERE id >= ? AND id < ? ORDER BY since_ms DESC LIMIT 1"
    return this.#sql.rows(newest, id, `${id}g`).map(toIncident)[0]
  }

  storeIncident(incident: Incident): void {
    const replace = "INSERT OR REPLACE INTO incidents (id, since_ms, resolved_ms, text) VALUES (?, ?, ?, ?)"
    this.#sql.run(replace, incident.id, incident.since, incident.resolvedAt ?? null, JSON.stringify(incident))
  }

  groups(): ReadonlyMap<string, Group> {
    const groups = this.#sql
      .rows("SELECT text FROM groups")
      .map(({ text }): Group => JSON.parse(String(text)))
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
    const pending = "SELECT * FROM letters WHERE state = 'pending' ORDER BY posted_ms"
    return this.#sql.rows(pending).map(toNotification)
  }

  /** The newest notifications before `cursor`. */
  newestNotifications(
    limit: number,
    state?: DeliveryState,
    cursor = newestOfAll,
  ): readonly QueuedNotification[] {
    const page =
      "SELECT * FROM letters WHERE (state = ? OR ? = '') AND (posted_ms < ? OR (posted_ms = ? AND id > ?)) " +
      "ORDER BY posted_ms DESC, id LIMIT ?"
    return this.#sql
      .rows(page, state ?? "", state ?? "", cursor.time, cursor.time, cursor.id, limit)
      .map(toNotification)
  }

  /** The notifications about one incident, oldest first. */
  notificationsAbout(incident: string): readonly QueuedNotification[] {
    const about = "SELECT * FROM letters WHERE instr(notification, ?) > 0 ORDER BY posted_ms LIMIT 200"
    return this.#sql.rows(about, `"${incident}"`).map(toNotification)
  }

  notification(id: string): QueuedNotification | undefined {
    return this.#sql.rows("SELECT * FROM letters WHERE id = ?", id).map(toNotification)[0]
  }

  /** The service's latest id for a group (`QueuedNotification.reference`). */
  reference(receiver: string, dedupKey: string): string | undefined {
    const latest =
      "SELECT reference FROM letters WHERE receiver = ? AND dedup_key = ? AND reference IS NOT NULL " +
      "ORDER BY posted_ms DESC LIMIT 1"
    const [row] = this.#sql.rows(latest, receiver, dedupKey)
    return row === undefined || row.reference === "" ? undefined : String(row.reference)
  }

  /** The latest notification about a group that was delivered to the receiver. */
  lastDelivered(receiver: string, dedupKey: string): QueuedNotification | undefined {
    const latest =
      "SELECT * FROM letters WHERE receiver = ? AND dedup_key = ? AND state = 'delivered' " +
      "ORDER BY posted_ms DESC LIMIT 1"
    return this.#sql.rows(latest, receiver, dedupKey).map(toNotification)[0]
  }

  storeNotification(queued: QueuedNotification): void {
    const { notification, log } = queued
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

  silences(): readonly Silence[] {
    return this.#sql.rows("SELECT text FROM silences").map(({ text }): Silence => JSON.parse(String(text)))
  }

  storeSilence(silence: Silence): void {
    this.#sql.run(
      "INSERT OR REPLACE INTO silences (id, text) VALUES (?, ?)",
      silence.id,
      JSON.stringify(silence),
    )
  }

  removeSilence(id: string): void {
    this.#sql.run("DELETE FROM silences WHERE id = ?", id)
  }

  setting(name: string): string | undefined {
    const [row] = this.#sql.rows("SELECT text FROM settings WHERE name = ?", name)
    return row && String(row.text)
  }

  storeSetting(name: string, text: string): void {
    this.#sql.run("INSERT OR REPLACE INTO settings (name, text) VALUES (?, ?)", name, text)
  }

  /** Removes all alert data, credentials and events of a deleted cluster. */
  clear(): void {
    for (const table of ["incidents", "groups", "letters", "silences", "settings", "credentials", "events"]) {
      this.#sql.run(`DELETE FROM ${table}`)
    }
  }

  /** Removes the oldest finished notifications and incidents, once in `trimmedEvery` calls. */
  trim(): void {
    this.#sinceTrim += 1
    if (this.#sinceTrim < trimmedEvery) return
    this.#sinceTrim = 0
    this.#sql.run(
      "DELETE FROM letters WHERE state != 'pending' AND id NOT IN (SELECT id FROM letters ORDER BY posted_ms DESC LIMIT ?)",
      notificationsKept,
    )
    this.#sql.run(
      "DELETE FROM incidents WHERE resolved_ms IS NOT NULL AND since_ms < " +
        "(SELECT coalesce(min(since_ms), 0) FROM (SELECT since_ms FROM incidents ORDER BY since_ms DESC LIMIT ?))",
      incidentsKept,
    )
  }
}

function toIncident({ text }: Row): Incident {
  return JSON.parse(String(text))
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
