/**
 * Opens every connection of the agent, so that none depends on what users do in the database (SPEC PG27).
 *
 * A connection brings its own settings, which override those of the server, the database and the role. If the
 * local server refuses it, the agent tries the other ways in: a WAL sender's connection, which takes SQL too
 * and does not count against `max_connections`, and the database `template1`.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { type AdjustedInstant, elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { connectionString } from "./agent-settings.ts"
import { isRefusal, type LoginFailure, lockedLogin } from "./failed-login.ts"
import type { Instance, Source } from "./instance.ts"
import type { LockedLogins } from "./locked-logins.ts"
import { runningServer } from "./server.ts"
import { NoLogin, NotAccepting, optionsOf, Session } from "./session.ts"

/** The database of all connections. Standbys are admitted to no other. */
export const database = "postgres"
/** PostgreSQL does not let users drop it. While a session is there, `CREATE DATABASE` waits. */
const spareDatabase = "template1"

/** Time in ms for which a login is repeated on a crowded server, and the pause between two attempts. */
const crowdTimeout = 1_500
const crowdPause = 20

/**
 * The settings that the agent's statements rely on. `synchronous_commit` is not among them, because the agent
 * checks the server's value. Each write sets it.
 */
function sessionSettings(version: number): Readonly<Record<string, string>> {
  return {
    default_transaction_isolation: "read committed",
    default_transaction_read_only: "off",
    statement_timeout: "0",
    lock_timeout: "0",
    idle_in_transaction_session_timeout: "0",
    ...(version >= 14 ? { idle_session_timeout: "0" } : {}),
    ...(version >= 17 ? { transaction_timeout: "0" } : {}),
    role: "none",
    search_path: "pg_catalog,pg_temp",
    local_preload_libraries: "",
    client_encoding: "UTF8",
    standard_conforming_strings: "on",
    quote_all_identifiers: "off",
    DateStyle: "ISO",
    client_min_messages: "error",
    exit_on_error: "off",
    // Compiling one of these queries, or starting workers for it, takes longer than running it.
    jit: "off",
    max_parallel_workers_per_gather: "0",
  }
}

/**
 * The settings that only a superuser may choose. The replication role has them as its defaults. The list of
 * libraries is not empty, because `pg_dumpall` writes an empty list in a form that cannot be restored.
 */
export function privilegedSettings(version: number): Readonly<Record<string, string>> {
  return {
    ...(version >= 17 ? { event_triggers: "off" } : {}),
    session_preload_libraries: "plpgsql",
    temp_file_limit: "-1",
  }
}

/**
 * - `shared`: the lasting session of the checks. A statement that waits for a lock would hold up all others.
 * - `own`: for a statement that may block.
 * - `replication`: also takes replication commands.
 */
export type Purpose = "shared" | "own" | "replication"

/** Time in ms for which the login or a statement of the shared session waits for a lock. */
const sharedLockTimeout = 250

/** A connection to this node's server, as its superuser. */
export class LocalLogin {
  readonly session: Session
  readonly #purpose: Purpose
  readonly #address: Readonly<Record<string, string>>
  /** Only the shared session gives up a login that waits for a lock. */
  readonly #locked: LockedLogins | undefined
  readonly #began = monotonicNow()
  #triedAt = monotonicNow()
  #way: { readonly dbname: string; readonly replication: "false" | "database" }
  #wasCrowded = false

  constructor(instance: Instance, purpose: Purpose) {
    const server = runningServer(instance.data)
    if (server === undefined) throw new Error("the server is not running")
    if (server.status === "stopping") throw new NotAccepting("the server is shutting down")
    if (server.status === "standby") throw new Error("the server accepts no connections: hot_standby is off")
    if (server.status !== "ready") throw new NotAccepting()
    const version = Number(instance.installation.version)
    this.#purpose = purpose
    this.#address = { host: server.socketDirectory, port: String(server.port) }
    const locked = purpose === "shared" ? instance.lockedLogins : undefined
    this.#locked = locked
    const dbname = [database, spareDatabase].find((name) => !locked?.isStillWaiting(name))
    if (dbname === undefined) throw new NoLogin(lockedLogin)
    this.#way = this.#firstWayTo(dbname)
    this.session = new Session({
      program: instance.command("psql"),
      target: connectionString({ ...this.#address, ...this.#way }),
      nextTarget: (failure) => this.#next(failure),
      ...(locked && {
        lockWatch: { interval: sharedLockTimeout, isLocked: () => locked.isWaiting(this.#way.dbname) },
      }),
      settings: {
        ...sessionSettings(version),
        ...privilegedSettings(version),
        ...(purpose === "shared" ? { lock_timeout: String(sharedLockTimeout) } : {}),
        lc_messages: "C",
      },
    })
  }

  /** Whether the session takes a place that is meant for a standby. */
  get isSender(): boolean {
    return this.#way.replication === "database"
  }

  /** Time in ms for which the session has been in `template1`, or 0 if it is not there. */
  get timeInTemplate(): number {
    return this.#way.dbname === spareDatabase ? Math.max(elapsed(this.#triedAt, monotonicNow()), 1) : 0
  }

  /** The ways are tried whatever the reason of a refusal, because the server may state it in any language. */
  async #next(failure: LoginFailure): Promise<string | undefined> {
    const { dbname } = this.#way
    const isRefused = isRefusal(failure)
    // The lock may concern only this database, for example while it is being dropped or renamed.
    const mayBeLocked = this.#purpose === "shared" && (failure === "locked" || failure === "unanswered")
    this.#wasCrowded ||= failure === "crowded"
    if (isRefused && !this.isSender) this.#way = { dbname, replication: "database" }
    else if ((isRefused || mayBeLocked) && dbname === database) this.#way = this.#firstWayTo(spareDatabase)
    else if (isRefused && this.#wasCrowded && (await mayRepeat(this.#began)))
      this.#way = this.#firstWayTo(database)
    else return undefined
    if (this.#locked?.isStillWaiting(this.#way.dbname)) return undefined
    this.#triedAt = monotonicNow()
    return connectionString({ ...this.#address, ...this.#way })
  }

  #firstWayTo(dbname: string): { readonly dbname: string; readonly replication: "false" | "database" } {
    return { dbname, replication: this.#purpose === "replication" ? "database" : "false" }
  }
}

/** A connection to the server of another node. It is a WAL sender's, so clients do not compete for it. */
export function remoteSession(instance: Instance, { password, ...source }: Source): Session {
  const target = connectionString({ ...source, dbname: database, replication: "database" })
  const began = monotonicNow()
  return new Session({
    program: instance.command("psql"),
    target,
    nextTarget: async (failure) => (failure === "crowded" && (await mayRepeat(began)) ? target : undefined),
    password,
    settings: sessionSettings(Number(instance.installation.version)),
  })
}

/** Pauses before the next login on a crowded server. Returns `false` if it is time to give up. */
export async function mayRepeat(began: AdjustedInstant): Promise<boolean> {
  if (elapsed(began, monotonicNow()) >= crowdTimeout) return false
  await sleep(crowdPause)
  return true
}

const targetOptions = { pg_rewind: "--source-server", pg_basebackup: "--dbname" }

/** How to run a program that connects to the server of another node. */
export function remoteProgram(
  instance: Instance,
  { password, ...source }: Source,
  program: keyof typeof targetOptions,
  parameters: readonly string[],
): { readonly command: readonly string[]; readonly environment: Readonly<Record<string, string>> } {
  const options = optionsOf(sessionSettings(Number(instance.installation.version)))
  const target = `${targetOptions[program]}=${connectionString({ ...source, dbname: database })}`
  return {
    command: instance.command(program, target, ...parameters),
    environment: { PGPASSWORD: password, PGOPTIONS: options },
  }
}
