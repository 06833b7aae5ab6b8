/**
 * Watches the settings with which a commit does not wait for the standbys, or does not survive a crash:
 * `synchronous_commit`, `fsync` and `full_page_writes` (SPEC PG12).
 *
 * The promise that a failover loses no acknowledged write depends on them. The agent's command line fixes
 * them only for a server that the agent has started, and defaults of a database or a role override even the
 * command line. They are the operator's decision, so they are reported, not changed. The status and the
 * forecast of the next failure call such a primary unsafe. A replica takes no commits, so only `fsync` and
 * `full_page_writes` are checked there, and are reported as a fault.
 *
 * A session keeps the default that it started with. So the warning stays after a weak default is removed,
 * until the sessions of that time have ended. Two things cannot be seen: a session's own `SET`, and a default
 * that was removed before a check of this process found it.
 */
import type { Instance } from "../instance.ts"
import { literal, type Rows } from "../session.ts"
import { shownName } from "./names.ts"

/** SQL: a pattern for the values of `synchronous_commit` with which a commit waits for the standbys. */
export const waitingValues = "(on|remote_apply|true|yes|1)"

/** Read its rows with `weakDefaultsIn`. */
export const weakDefaultsQuery = `SELECT setdatabase::text, setrole::text, to_json(CASE
    WHEN setrole <> 0 THEN 'ROLE ' || setrole::regrole || coalesce(' IN DATABASE ' || quote_ident(datname), '')
    ELSE coalesce('DATABASE ' || quote_ident(datname), 'ROLE ALL') END)::text,
  split_part(each, '=', 2)
  FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) each
  WHERE each ~* '^synchronous_commit=(?!${waitingValues}$)'`

/** Columns: database and role as OIDs, the object of the ALTER statement that sets the default, the value. */
export function weakDefaultsIn(rows: Rows): Rows {
  return rows.map(([database = "", role = "", object = "", value = ""]) => [
    database,
    role,
    shownName(object),
    value,
  ])
}

const query = `SELECT current_setting('synchronous_standby_names'), now()::text, current_setting('synchronous_commit'),
  concat_ws(' and ', CASE current_setting('fsync') WHEN 'off' THEN 'fsync' END,
    CASE current_setting('full_page_writes') WHEN 'off' THEN 'full_page_writes' END)
  UNION ALL ${weakDefaultsQuery}`

/**
 * A weak default that may have been in force between two times on the server's clock: the last check before
 * it appeared (minus infinity if there was none), and the first check after its removal. Sessions that began
 * in between may still have it.
 */
interface WeakDefault {
  readonly database: string
  readonly role: string
  readonly since: string
  until?: string | undefined
}

interface Weakness {
  readonly text: string
  readonly fix: string
}

export class Durability {
  readonly #instance: Instance
  /** By the object of the ALTER statement. */
  readonly #defaults = new Map<string, WeakDefault>()
  #checkedAt = "-infinity"

  constructor(instance: Instance) {
    this.#instance = instance
  }

  /**
   * Sets or clears the warning, with one query while all is well. That query also reads
   * `synchronous_standby_names`, which is returned so that the caller can detect a change by hand (SPEC
   * PG12.1).
   */
  async check(role: "primary" | "replica"): Promise<string> {
    const [[awaited = "", now = "", commit = "", unsynced = ""] = [], ...rows] =
      await this.#instance.query(query)
    const defaults = weakDefaultsIn(rows)
    this.#remember(defaults, now)
    const weakness =
      (unsynced === "" ? undefined : inFiles(unsynced, "off", "a crash would lose acknowledged writes")) ??
      (role === "primary" ? await this.#whyNotWaiting(commit, defaults) : undefined)
    const effect = role === "primary" ? "unsafe" : "fault"
    this.#instance.notes.set("durability", weakness && { effect, ...weakness })
    return awaited
  }

  async #whyNotWaiting(
    commit: string,
    defaults: readonly (readonly string[])[],
  ): Promise<Weakness | undefined> {
    const [[, , object, value = ""] = [], ...others] = defaults
    // A database or a role has a weak default.
    if (object !== undefined) {
      const more = others.length === 0 ? "" : ` (and ${others.length} more: \\drds in psql)`
      return {
        text: `${describeDefault(object, value)}${more}`,
        fix: `ALTER ${object} RESET synchronous_commit`,
      }
    }
    if (!["on", "remote_apply"].includes(commit)) {
      // The value was read in the agent's own session, which may still have a default that was removed since.
      // Its source tells that case from a weak setting of the whole server.
      const [[source = ""] = []] = await this.#instance.query(
        "SELECT source FROM pg_settings WHERE name = 'synchronous_commit'",
      )
      if (["configuration file", "command line"].includes(source))
        return inFiles("synchronous_commit", commit, "commits do not wait for the replicas")
      // Closes only that session, so that the next check connects again.
      this.#instance.close()
    }
    // The settings are fine now, but sessions may have begun under a weak default.
    return await this.#oldSessions()
  }

  #remember(defaults: readonly (readonly string[])[], now: string): void {
    for (const [object, known] of this.#defaults)
      known.until = defaults.some((row) => row[2] === object) ? undefined : (known.until ?? now)
    for (const [database = "", role = "", object = ""] of defaults)
      if (!this.#defaults.has(object)) this.#defaults.set(object, { database, role, since: this.#checkedAt })
    this.#checkedAt = now
  }

  async #oldSessions(): Promise<Weakness | undefined> {
    for (const [object, { database, role, since, until = "infinity" }] of this.#defaults) {
      const [[pid] = []] = await this.#instance.query(`SELECT pid FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND application_name <> 'quorumbeat'
        AND ${database} IN (0, datid) AND ${role} IN (0, usesysid)
        AND backend_start BETWEEN ${literal(since)} AND ${literal(until)} ORDER BY pid`)
      if (pid !== undefined) {
        const text = `open sessions still have the old synchronous_commit of ${object}, so their commits do not wait`
        return { text, fix: `reconnect the clients, for example the one with PID ${pid}` }
      }
      this.#defaults.delete(object)
    }
    return undefined
  }
}

export function describeDefault(object: string, value: string): string {
  return `${object} has synchronous_commit = ${value}, so a failover can lose its commits`
}

function inFiles(name: string, value: string, consequence: string): Weakness {
  return { text: `${name} is ${value}, so ${consequence}`, fix: "set it to on, and reload the server" }
}
