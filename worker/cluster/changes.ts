/** The witness's audit log: registrations, acknowledgements, silences, rules, credentials and keys. */

import type { WallTime } from "../../protocol/units.ts"
import type { Summary } from "../../protocol/witness/summaries.ts"
import type { AlertCommand } from "../alert-service/commands.ts"
import type { AdminCommand } from "../common/admin-commands.ts"
import { formatTimeCursor, nextOf, type PageQuery, readTimeCursor } from "../common/page.ts"
import { formatMatcher } from "../portable/alerts/rules/matchers.ts"
import type { WitnessConfiguration } from "../portable/arbiter/configuration.ts"
import type { CountedSql } from "../storage/sql.ts"

export interface Change {
  readonly at: WallTime
  /** The name of a credential or user; `operator` for the deployment's own credential. */
  readonly by: string
  readonly what: string
  readonly subject: string
}

const kept = 1_000

export class Changes {
  readonly #sql: CountedSql

  constructor(sql: CountedSql) {
    this.#sql = sql
  }

  note(by: string, command: AlertCommand | AdminCommand, now: WallTime): void {
    const subject = subjectOf(command)
    if (subject !== undefined) this.#append({ by, what: command.kind, subject, at: now })
  }

  noteRegistration(by: string, { version, checksum }: WitnessConfiguration, now: WallTime): void {
    this.#append({
      by,
      what: "register",
      subject: `version ${version}, checksum ${checksum.slice(0, 8)}`,
      at: now,
    })
  }

  /** Notes a version that these posts have registered. Never throws, because they may carry a claim. */
  notePosted(summaries: readonly Summary[], next: WitnessConfiguration, now: WallTime): void {
    const id = summaries.find(({ registration }) => registration?.text.includes(next.checksum))?.node
    try {
      this.noteRegistration(`node ${next.nodes.find(({ node }) => node === id)?.name ?? id}`, next, now)
    } catch (cause) {
      console.error({ message: "a registration is missing from the audit log", error: String(cause) })
    }
  }

  #append({ by, what, subject, at }: Change): void {
    const insert = "INSERT INTO changes (at_ms, id, person, what, subject) VALUES (?, ?, ?, ?, ?)"
    this.#sql.run(insert, at, crypto.randomUUID(), by, what, subject)
    const old = "SELECT at_ms FROM changes ORDER BY at_ms DESC LIMIT 1 OFFSET ?"
    const [surplus] = this.#sql.rows(old, kept)
    if (surplus !== undefined) this.#sql.run("DELETE FROM changes WHERE at_ms <= ?", Number(surplus.at_ms))
  }

  /** An invited cluster must not read the log of a deleted one that had its name. */
  clear(): void {
    this.#sql.run("DELETE FROM changes")
  }

  /** Newest first. */
  page({ after, limit }: PageQuery): object {
    const { time, id } = readTimeCursor(after) ?? { time: Number.MAX_SAFE_INTEGER, id: "" }
    const newest =
      "SELECT * FROM changes WHERE at_ms <= ? AND (at_ms < ? OR id > ?) ORDER BY at_ms DESC, id LIMIT ?"
    const changes = this.#sql.rows(newest, time, time, id, limit).map((row) => ({
      at_ms: Number(row.at_ms),
      id: String(row.id),
      by: String(row.person),
      what: String(row.what),
      subject: String(row.subject),
    }))
    return {
      changes,
      next: nextOf(changes, limit, (last) => formatTimeCursor({ time: last.at_ms, id: last.id })),
    }
  }
}

/** The object that a command changes; `undefined` for read-only commands. */
function subjectOf(command: AlertCommand | AdminCommand): string | undefined {
  switch (command.kind) {
    case "acknowledge":
    case "resolve":
      return command.incident
    case "silence":
      return `${command.silence.match.map(formatMatcher).join(" and ")}: ${command.silence.reason}`
    case "end-silence":
    case "replay":
    case "revoke-credential":
      return command.id
    case "replace-rules":
      return "alert rules"
    case "add-receiver":
      return String(command.settings.name ?? command.settings.kind)
    case "remove-receiver":
    case "replay-dead":
    case "test":
      return command.receiver
    case "create-credential":
      return command.credential.name
    case "revoke-node":
      return `node ${command.node}`
    default:
      return undefined
  }
}
