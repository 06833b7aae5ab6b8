/**
 * Reloads the server, and notices when PostgreSQL ignores that (SPEC PG31).
 *
 * A syntax error or an unknown name in any configuration file makes PostgreSQL discard the whole reload,
 * including the agent's settings. The server can then neither open as a primary nor change its standbys.
 */
import { reasonOf } from "../../../../protocol/result.ts"
import { settingsFrozen } from "../../../core/step/replica.ts"
import { wallNow } from "../../../host/kernel/clock.ts"
import { failureOf } from "../../resource.ts"
import { settingsInFiles } from "../adoption/server-settings.ts"
import type { Instance } from "../instance.ts"
import { signalServer } from "../server.ts"
import { Refused } from "../session.ts"

/**
 * A wrong value or a pending restart is an error too, but then the other lines are applied. The message of
 * the error is left out, because it may quote a secret.
 */
const query = `SELECT extract(epoch FROM pg_conf_load_time()) * 1000, (SELECT CASE WHEN NOT bool_or(applied) THEN
  to_json((array_agg(coalesce(sourcefile || ' line ' || sourceline, current_setting('config_file')) ORDER BY seqno)
    FILTER (WHERE error IS NOT NULL))[1]) END FROM pg_file_settings)`

/** Time in ms between two checks during a promotion. */
const watchInterval = 1_000

export class Reloads {
  readonly #instance: Instance
  /** The wall-clock time since which a reload is due, until the server is seen to have loaded its files. */
  #dueSince: number | undefined
  #problem: string | undefined

  constructor(instance: Instance) {
    this.#instance = instance
  }

  request(): void {
    this.#dueSince = wallNow()
    signalServer(this.#instance.data, "SIGHUP")
  }

  /** Returns the error for which a reload would be discarded. Otherwise it repeats a reload that was. */
  async check(): Promise<string | undefined> {
    const due = this.#dueSince
    const [row] = await this.#instance.query(query).catch((cause) => {
      // PostgreSQL itself fails to read the files, or a user has cancelled the query.
      if (cause instanceof Refused) return []
      throw cause
    })
    if (row === undefined) return this.#problem
    const [loadedAt, place = ""] = row
    this.#note(place === "" ? undefined : JSON.parse(place))
    // An earlier control process may have asked for a reload.
    if (this.#problem !== undefined) this.#dueSince ??= wallNow()
    else if (due !== undefined && Number(loadedAt) < due) this.request()
    else if (due === this.#dueSince) this.#dueSince = undefined
    return this.#problem
  }

  /** The result of the last check. For a stopped server it lasts until PostgreSQL can read the files. */
  async problem(): Promise<string | undefined> {
    if (this.#problem === undefined || this.#instance.isRunning) return this.#problem
    const failure = this.#instance.hasData
      ? await failureOf(settingsInFiles(this.#instance, ["port"]))
      : undefined
    if (failure === undefined) this.#note(undefined)
    return this.#problem
  }

  /** Runs work that would wait for ever if a reload were discarded, and fails it instead. */
  async needed(signal: AbortSignal, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const own = new AbortController()
    const look = async (): Promise<void> => {
      // The work has its own way to deal with a server that does not answer.
      const problem = await this.check().catch(() => undefined)
      if (problem !== undefined) own.abort(new Error(problem))
    }
    const timer = setInterval(look, watchInterval)
    try {
      await work(AbortSignal.any([signal, own.signal]))
    } catch (cause) {
      throw own.signal.aborted ? new Error(reasonOf(own.signal.reason)) : cause
    } finally {
      clearInterval(timer)
    }
  }

  #note(place: string | undefined): void {
    const text = `${place} has an error`
    const harm = "so the server ignores the agent's settings, and would not start again"
    const fix = "Correct that line. The agent then reloads the server."
    this.#problem = place === undefined ? undefined : text
    const note = { effect: "no-failover", text: `${text}, ${harm}`, fix } as const
    this.#instance.notes.set(settingsFrozen, place === undefined ? undefined : note)
  }
}
