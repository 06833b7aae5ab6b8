/**
 * Finds what the next start of a running server would change (SPEC PG16).
 *
 * `pg_settings.pending_restart` needs a reload, and is wrong for settings that the command line overrides. So
 * the candidates are compared with what `postgres -C` prints for the files and the next command line.
 */
import { readlinkSync, statSync } from "node:fs"
import { dirname, join } from "node:path"
import { reasonOf, tryOr } from "../../../../protocol/result.ts"
import { pendingRestart } from "../../../core/step/replica.ts"
import { settingsInFiles } from "../adoption/server-settings.ts"
import { nextStart } from "../adoption/start-settings.ts"
import type { Instance } from "../instance.ts"
import { readOwned } from "../owner.ts"
import { listed } from "./configured.ts"
import { checkLibraries, libraryFix } from "./libraries.ts"
import { checkLoginFiles } from "./login-files.ts"
import { checkReadOnly } from "./read-only.ts"
import { checkTrustedCopies } from "./trusted-copies.ts"

/** Values are in the units of `pg_settings`. */
export interface Change {
  readonly name: string
  readonly running: string
  readonly next: string
}

class InvalidFiles extends Error {}

/** PostgreSQL derives these, and the agent's own connection may have other values than the server. */
const settingsQuery = `SELECT name, translate(reset_val, E'\\n', ' '), source = 'command line',
  source = 'configuration file', context FROM pg_catalog.pg_settings
  WHERE name NOT IN ('config_file', 'data_directory', 'hba_file', 'ident_file')
  AND source NOT IN ('client', 'session', 'global', 'user', 'database', 'database user')`

const filesQuery = "SELECT lower(name), error IS NOT NULL, sourcefile FROM pg_catalog.pg_file_settings"

/** Time in ms for which the files must be unchanged, so that a failover does not compete for the CPU. */
const quietTime = 1_500
/** Time in ms until a failed attempt is repeated. */
const retryTime = 10_000

export class PendingRestart {
  readonly #instance: Instance
  readonly #fix: string
  /** The configuration files and preloaded libraries at the last update. */
  #files: readonly string[] = []
  #pid: number | undefined
  #seen = ""
  #updateAt: number | undefined
  #isBusy = false

  constructor(instance: Instance, service: string) {
    this.#instance = instance
    this.#fix = `quorumbeat service restart ${service}`
  }

  /** Called with each check. Runs no query or process unless a file, the server or its binary has changed. */
  look(): void {
    const { pid, notes, isManaged, hasData } = this.#instance
    if (pid !== this.#pid) notes.set(pendingRestart, undefined)
    this.#pid = pid
    if (pid === undefined || !hasData || !isManaged || this.#isBusy) return
    this.#isBusy = true
    void this.#look()
      .catch((cause) => {
        if (this.#instance.pid === pid) this.#instance.options.printed(`settings: ${reasonOf(cause)}`)
      })
      .finally(() => {
        this.#isBusy = false
      })
  }

  async #look(): Promise<void> {
    await this.#instance.configured.apply()
    const seen = this.#fingerprint()
    if (seen !== this.#seen) this.#updateAt = performance.now() + quietTime
    this.#seen = seen
    if (this.#updateAt === undefined || performance.now() < this.#updateAt) return
    this.#updateAt = performance.now() + retryTime
    // A standby may accept no connections for a long time, and the role check reports that.
    if (
      await this.update().then(
        () => true,
        (cause) => cause instanceof InvalidFiles,
      )
    )
      this.#updateAt = undefined
  }

  /** Sets the notes. Throws if the server would not start with its files. */
  async update(): Promise<readonly Change[]> {
    const { pid, notes } = this.#instance
    const logins = await checkLoginFiles(this.#instance)
    this.#files = [...new Set([...this.#files, ...logins.files])]
    notes.set("login-files", logins.note)
    if (!logins.preventsStart) await checkTrustedCopies(this.#instance)
    const frozen = await this.#instance.reloads.check()
    const unloadable = frozen === undefined ? await this.#checkValues() : undefined
    const changes = await this.#changes().catch((cause) => {
      const fix = "Find the error with: SELECT * FROM pg_file_settings WHERE error IS NOT NULL"
      if (!(cause instanceof InvalidFiles)) throw cause
      // An error that also stops reloads has its own note.
      notes.set("files", frozen === undefined ? { effect: "fault", text: cause.message, fix } : undefined)
      throw frozen === undefined ? cause : new InvalidFiles(`${frozen}, so the server would not start again`)
    })
    notes.set("files", undefined)
    if (logins.preventsStart) throw new InvalidFiles(logins.note?.text)
    if (unloadable !== undefined) throw new InvalidFiles(unloadable)
    if (pid !== this.#instance.pid) return changes
    this.#pid = pid
    if (changes.length === 0) this.#instance.configured.noteRunning()
    const reasons = [
      ...(changes.length > 0 ? [listed(changes.map(({ name }) => name))] : []),
      ...(isUpgraded(pid) ? ["new binaries"] : []),
    ]
    const note = {
      effect: "info",
      text: `restart pending for ${reasons.join(" and ")}`,
      fix: this.#fix,
    } as const
    notes.set(pendingRestart, reasons.length === 0 ? undefined : note)
    return changes
  }

  /** Notes harmful values that PostgreSQL accepts. Returns the reason if the server would not start. */
  async #checkValues(): Promise<string | undefined> {
    const instance = this.#instance
    const ofServer = await checkLibraries(instance, "shared_preload_libraries")
    const ofSessions = await checkLibraries(instance, "session_preload_libraries")
    this.#files = [...new Set([...this.#files, ...ofServer.files, ...ofSessions.files])]
    await checkReadOnly(instance, ofSessions)
    const text = ofServer.problem && `${ofServer.problem}, so the server would not start again`
    instance.notes.set("libraries", text ? { effect: "fault", text, fix: libraryFix } : undefined)
    return text
  }

  async #changes(): Promise<readonly Change[]> {
    const instance = this.#instance
    await instance.configured.apply()
    const lines = await instance.query(filesQuery)
    const running = await instance.query(settingsQuery)
    this.#files = [...new Set([...this.#files, ...lines.flatMap(([, , file]) => file || [])])]
    const invalid = (): never => {
      throw new InvalidFiles("its configuration files have an error, so the server would not start again")
    }
    const next = instance.commandLine(await nextStart(instance).catch(invalid))
    const options = readOwned(join(instance.data, "postmaster.opts")) ?? ""
    const candidates = running.filter(([name = "", , isFromCommandLine, isFromFile, context]) => {
      if (Object.hasOwn(next, name)) return !options.includes(`"${name}=${next[name]}"`)
      if (isFromCommandLine === "t") return true
      const own = lines.filter(([each]) => each === name)
      const isRemoved = isFromFile === "t" && own.length === 0
      return context === "postmaster" && (isRemoved || own.some(([, hasError]) => hasError === "t"))
    })
    // `postgres -C` loads no extension, so it does not know their settings.
    const names = candidates.map(([name = ""]) => name).filter((name) => !name.includes("."))
    const values = names.length === 0 ? {} : await settingsInFiles(instance, names, next).catch(invalid)
    return candidates
      .map(([name = "", value = ""]) => ({ name, running: value, next: values[name] ?? "unknown" }))
      .filter((change) => change.running !== change.next)
  }

  /** A new file in an `include_dir` changes the time of the directory. */
  #fingerprint(): string {
    const { pid, data, options } = this.#instance
    const folders = this.#files.map(dirname).filter((folder) => folder !== data)
    // A misspelt library may have a path that cannot exist.
    const times = [...this.#files, ...folders].map((path) =>
      tryOr(() => statSync(path, { throwIfNoEntry: false })?.mtimeMs, undefined),
    )
    return JSON.stringify([pid, isUpgraded(pid), options.config.settings, times])
  }
}

/** A package upgrade replaces the binary of a running server. */
function isUpgraded(pid: number | undefined): boolean {
  // The server may have exited.
  return tryOr(() => readlinkSync(`/proc/${pid}/exe`).endsWith(" (deleted)"), false)
}
