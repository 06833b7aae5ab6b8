/**
 * One PostgreSQL server on this node: its data directory, settings, processes and a connection to it. The
 * other files in this folder implement the verbs on top of it.
 */

import { existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import { Notes } from "../notes.ts"
import { failedIn } from "../resource.ts"
import { Waits } from "../waits.ts"
import { epochQuery, role, verifierOf } from "./admission.ts"
import { environmentScript } from "./adoption/environment.ts"
import { Housekeeping } from "./adoption/housekeeping.ts"
import { settingsInFiles } from "./adoption/server-settings.ts"
import { keepListenAddresses, prepareStart } from "./adoption/start-settings.ts"
import {
  type AgentSettings,
  hasOverrides,
  isManaged,
  isSetInFile,
  predatesTimelines,
  type ServerFacts,
  withAgentSettings,
} from "./agent-settings.ts"
import { provideFile } from "./data/beside.ts"
import type { PostgresqlResource } from "./description.ts"
import { type Installation, installationOf, notInstalled } from "./installation.ts"
import { LockedLogins } from "./locked-logins.ts"
import { LocalLogin, type Purpose, remoteSession } from "./login.ts"
import { ConfiguredSettings } from "./operations/configured.ts"
import { Reloads } from "./operations/reloads.ts"
import { asOwner, editOwned, type Owner, ownerOf, readOwned, removeOwned } from "./owner.ts"
import { CommitGuard } from "./primary/commit-guard.ts"
import { Senders } from "./primary/senders.ts"
import {
  Activity,
  endSilentLogins,
  hasHungProcesses,
  hungDisk,
  killServer,
  runningServer,
  signalServer,
  spawnServer,
  withOutput,
} from "./server.ts"
import { Lost, NoLogin, NotAccepting, Refused, type Rows, type Session } from "./session.ts"
import type { Needs, Settings } from "./settings.ts"
import { readControlFile } from "./standby/control-file.ts"
import { dropMisleadingHistories, Launcher } from "./standby/launch.ts"
import { LocalWal } from "./standby/local-wal.ts"
import { ReadAhead } from "./standby/read-ahead.ts"
import { primaryLimits, recoveryOverrides } from "./standby/recovery-settings.ts"
import { forgetTimelines, noteForeignTimeline } from "./standby/timelines.ts"
import { until } from "./until.ts"
import { limited } from "./verbs.ts"

/** How the servers of the nodes reach each other. */
export interface ServerNetwork {
  /** The name of this node. */
  readonly node: string
  /** The addresses that the named node, or any node, connects from in the current configuration. */
  readonly addresses: (node?: string) => readonly string[]
  /**
   * Replication passwords, derived from the current ring keys. A primary sets the first one. An earlier
   * primary may have set one of the others.
   */
  readonly passwords: () => readonly string[]
  readonly needs: () => Needs
}

export interface InstanceOptions {
  readonly config: Omit<PostgresqlResource, "kind" | "name" | "monitorInterval">
  readonly network: ServerNetwork
  /** The name of the service, for advice. */
  readonly service?: string
  /** Writes a line to the log. */
  readonly printed: (text: string) => void
}

/** How to connect to the server of another node. */
export interface Source extends Readonly<Record<string, string>> {
  readonly host: string
  readonly password: string
}

/**
 * A connection to another node is closed after 30 s without a response. Otherwise a rewind or a WAL
 * comparison that waits for a reply would take two hours to notice a WAN outage.
 */
const keepalives = { keepalives_idle: "10", keepalives_interval: "5", tcp_user_timeout: "30000" }

/** The exit status of `pg_isready` for a server that cannot accept connections now (SQLSTATE 57P03). */
const rejectingStatus = 1

/** Time in ms after which the shared session leaves `template1`. `CREATE DATABASE` waits 5 s for that. */
const templateTimeMax = 2_000

/** Time in ms between two looks for connections that hold up a shutdown. */
const silentLoginInterval = 100

/** Makes PostgreSQL start as a standby. */
const standbySignal = "standby.signal"

export class Instance {
  /** Replaced when the key `settings` changes. */
  options: InstanceOptions
  readonly data: string
  /** Shown in the status of all nodes of the site. */
  readonly notes = new Notes()
  readonly waits: Waits = new Waits((text) => this.options.printed(text))
  readonly readAhead: ReadAhead = new ReadAhead(this)
  /** Called when a postmaster that this process has started exits. */
  exited: () => void = () => undefined
  readonly housekeeping: Housekeeping = new Housekeeping(this)
  readonly wal: LocalWal
  readonly lockedLogins: LockedLogins
  readonly guard: CommitGuard = new CommitGuard(this)
  readonly configured: ConfiguredSettings = new ConfiguredSettings(this)
  readonly reloads: Reloads = new Reloads(this)
  readonly senders: Senders = new Senders(this)
  /** Killed processes may be left, also by an earlier control process. Saves scanning all processes. */
  #mayHang = true
  #owner: Owner | undefined
  #shared: LocalLogin | undefined
  #verifier: { readonly password: string; readonly text: string } | undefined
  readonly #launcher: Launcher = new Launcher(this)

  constructor(options: InstanceOptions) {
    this.options = options
    this.data = options.config.data
    const reinit = options.service && `quorumbeat service reinit ${options.service} ${options.network.node}`
    this.wal = new LocalWal(this.data, reinit)
    this.lockedLogins = new LockedLogins(this.data)
  }

  /** Cached for the life of this process, whatever the owner does to the directory. */
  get owner(): Owner {
    this.#owner ??= ownerOf(this.data)
    return this.#owner
  }

  get installation(): Installation {
    const found = installationOf(this.options.config)
    if (found === undefined) throw new Error(notInstalled(this.options.config))
    return found
  }

  /** Whether a server could start on the data directory. An unfinished copy or rewind is not usable. */
  get hasData(): boolean {
    return existsSync(join(this.data, "PG_VERSION")) && !this.isUnfinished
  }

  get isUnfinished(): boolean {
    return existsSync(this.unfinished)
  }

  /** Marker file that exists during a rewind or base backup, while the data directory is unusable. */
  get unfinished(): string {
    return `${this.data}.unfinished`
  }

  get isRunning(): boolean {
    return this.pid !== undefined
  }

  /** The PID of the postmaster. */
  get pid(): number | undefined {
    return runningServer(this.data)?.pid
  }

  /** The command line that runs a PostgreSQL binary as the owner of the data directory. */
  command(program: string, ...parameters: readonly string[]): readonly string[] {
    return asOwner(this.owner, [this.installation.program(program), ...parameters])
  }

  /**
   * Starts the server as a standby, and waits until its data is consistent. It may accept no connections yet
   * (SPEC PG8). Without a source it does not stream WAL.
   */
  async start(signal: AbortSignal, source = ""): Promise<void> {
    if (this.isDiskHung) throw new Error(hungDisk(this.data))
    keepListenAddresses(this)
    // A primary outside the cluster may have acknowledged writes that no other node has (SPEC PG4.1).
    const wasPrimary = !this.isManaged && !existsSync(join(this.data, standbySignal))
    this.write({ phase: "replica", source, ...(wasPrimary ? { complete: [] } : {}) })
    this.markAsReplica()
    noteForeignTimeline(this)
    await this.within("the scan of the WAL", signal, (own) => dropMisleadingHistories(this, own))
    await this.within("the check of the settings", signal, () => this.configured.apply())
    const start = () => this.within("the start of the server", signal, (own) => this.#startWithLimits(own))
    await this.configured.start(start, signal)
  }

  async #startWithLimits(signal: AbortSignal): Promise<void> {
    try {
      await this.#startWith({}, signal)
    } catch (cause) {
      signal.throwIfAborted()
      // Checked only after a failure, because it takes six commands and is rarely needed.
      const raised = await this.#limitsOfPrimary().catch(() => ({}))
      if (Object.keys(raised).length === 0) throw cause
      await this.#startWith(raised, signal)
    }
  }

  async #startWith(raised: Settings, signal: AbortSignal): Promise<void> {
    const prepared = await prepareStart(this)
    const exports = await environmentScript(this)
    const { log } = this.installation
    const settings = { ...this.commandLine(prepared), ...raised }
    const parameters = Object.entries(settings).flatMap(([name, value]) => ["-c", `${name}=${value}`])
    const server = [this.installation.program("postgres"), "-D", this.data, ...parameters]
    provideFile(this.owner, log)
    const command = asOwner(this.owner, [...withOutput, log, ...server])
    const spawn = () => spawnServer(this.data, log, command, exports, () => this.exited())
    await this.#launcher.launch(spawn, signal)
    // A query during startup may have found the server half started.
    this.close()
  }

  /** The settings on the server's command line, given those that the agent sets. */
  commandLine(prepared: Settings): Settings {
    const { configuration } = this.installation
    const fixed = Object.entries(prepared).filter(
      ([name]) => !isSetInFile(name) && !this.configured.isInFile(name),
    )
    return {
      ...recoveryOverrides(this.version),
      ...Object.fromEntries(fixed),
      port: String(this.options.config.port),
      ...(configuration === undefined ? {} : { config_file: configuration }),
    }
  }

  /**
   * Runs a phase that fails after `start_timeout_ms` without progress. `what` names it in the error, and
   * follows "waiting for" in the status and the log.
   */
  within<T>(what: string, signal: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const time = this.options.config.startTimeout
    const activity = new Activity(this.data)
    let { progress } = this.wal
    const hasProgressed = (): boolean => {
      const before = progress
      progress = this.wal.progress
      return activity.hasProgressed() || progress !== before
    }
    const reason = `${what} made no progress for ${time} ms (start_timeout_ms)`
    const limit = { time, reason, hasProgressed, late: () => this.close() }
    return this.waits.during(what, () => limited(limit, signal, work))
  }

  /**
   * A standby must allow at least as many connections and transactions as the primary that wrote its WAL.
   * Otherwise it exits during startup.
   */
  async #limitsOfPrimary(): Promise<Settings> {
    const control = await this.control()
    const own = await settingsInFiles(this, Object.keys(primaryLimits))
    const raised: Record<string, string> = {}
    for (const [setting, label] of Object.entries(primaryLimits)) {
      const least = Number(control.get(label) ?? 0)
      if (Number(own[setting]) < least) raised[setting] = String(least)
    }
    return raised
  }

  /** Whether the shutdown checkpoint is written. */
  get isComplete(): boolean {
    return readControlFile(this.data).state === "shut-down"
  }

  /** The fields of `pg_controldata`. */
  async control(): Promise<ReadonlyMap<string, string>> {
    const printed = await this.ask(this.installation.program("pg_controldata"), "-D", this.data)
    return new Map(
      printed.split("\n").map((line) => {
        const colon = line.indexOf(":")
        return [line.slice(0, colon), line.slice(colon + 1).trim()]
      }),
    )
  }

  /** Runs a read-only command as the owner and returns its output. */
  ask(name: string, ...parameters: readonly string[]): Promise<string> {
    const program = asOwner(this.owner, [name, ...parameters])
    return ask({ program, environment: { LC_ALL: "C" }, isBare: true, timeLimit: noTimeLimit })
      .then(outputOf)
      .catch(failedIn(name))
  }

  /** Whether the cluster has ever run a server on this data directory. */
  get isManaged(): boolean {
    return isManaged(this.settingsText) || this.guard.knowsServer
  }

  /** Kills all server processes. */
  async end(): Promise<void> {
    this.guard.cancel()
    this.close()
    const { stopTimeout } = this.options.config
    this.#launcher.kill()
    if (!(await this.waits.during("the exit of the server", () => killServer(this.data, stopTimeout))))
      throw new Error(`some server processes survived SIGKILL for ${stopTimeout} ms (stop_timeout_ms)`)
    this.#mayHang = true
  }

  get isDiskHung(): boolean {
    this.#mayHang &&= hasHungProcesses(this.data)
    return this.#mayHang
  }

  /** Performs a fast shutdown, as for a restart. */
  async shutDown(signal: AbortSignal): Promise<void> {
    signalServer(this.data, "SIGINT")
    await this.within("the shutdown", signal, (own) => this.untilExit(own))
    this.close()
  }

  /** Waits for a server that is shutting down. Clients that connect meanwhile cannot hold it up. */
  async untilExit(signal: AbortSignal): Promise<void> {
    const timer = setInterval(() => endSilentLogins(this.data), silentLoginInterval)
    await until(signal, () => !this.isRunning || undefined).finally(() => clearInterval(timer))
  }

  /** From now on the server starts as a standby, whether by systemd, by hand or after a crash. */
  markAsReplica(): void {
    editOwned(this.owner, join(this.data, standbySignal), () => "")
  }

  /** For a command that must run on data about to be replaced. The next start restores `standby.signal`. */
  removeReplicaMark(): void {
    removeOwned(this.owner, join(this.data, standbySignal))
  }

  settings(): AgentSettings {
    return this.guard.settingsIn(this.settingsText)
  }

  get settingsText(): string {
    return readOwned(this.settingsFile) ?? ""
  }

  write(change: Partial<AgentSettings>): void {
    const around = this.#surroundings
    if (predatesTimelines(this.settingsText)) forgetTimelines(this)
    let wasOverridden = false
    editOwned(this.owner, this.settingsFile, (text) => {
      wasOverridden = isManaged(text) && !hasOverrides(text, around)
      return withAgentSettings(text, { ...this.guard.settingsIn(text), ...change }, around)
    })
    if (wasOverridden) this.reloads.request()
  }

  /** Restores the agent's overrides after ALTER SYSTEM, and updates them when a slot comes or goes. */
  renewOverrides(): void {
    const text = readOwned(this.settingsFile) ?? ""
    if (isManaged(text) && !hasOverrides(text, this.#surroundings)) this.write({})
  }

  get #surroundings(): ServerFacts {
    return { version: this.version, configured: this.options.config.settings, slots: this.slots }
  }

  /** The major version of the data. */
  get version(): number {
    return Number(readOwned(join(this.data, "PG_VERSION")))
  }

  /** The names of the replication slots. Needs no query, because each slot has a directory. */
  get slots(): readonly string[] {
    const folder = join(this.data, "pg_replslot")
    return existsSync(folder) ? readdirSync(folder) : []
  }

  get settingsFile(): string {
    return join(this.data, "postgresql.auto.conf")
  }

  /** Changes settings and reloads the server. Its processes apply them one by one. */
  change(change: Partial<AgentSettings>): void {
    this.write(change)
    this.reloads.request()
  }

  /**
   * Rejects with `NotAccepting` while the server is in recovery and lets no client in. The statement must be
   * harmless to repeat, because an administrator may end the session at any time.
   */
  async query(statement: string): Promise<Rows> {
    try {
      return await this.#sharedSession.query(statement).catch((cause) => {
        if (!(cause instanceof Lost)) throw cause
        return this.#sharedSession.query(statement)
      })
    } catch (cause) {
      throw (await this.#isClosedStandby(cause)) ? new NotAccepting() : cause
    }
  }

  /** Whether a query has failed because the server is in recovery and lets no client in. */
  async #isClosedStandby(cause: unknown): Promise<boolean> {
    // The lock is a replayed one, which only further WAL or a promotion releases.
    if (cause instanceof NoLogin && cause.failure === "locked")
      return readControlFile(this.data).state !== "production"
    return !(cause instanceof Refused) && (await this.#isRejecting())
  }

  get #sharedSession(): Session {
    if (this.#shared?.session.isIdle && this.#shared.timeInTemplate > templateTimeMax) this.close()
    if (this.#shared?.session.isOpen !== true) this.#shared = new LocalLogin(this, "shared")
    return this.#shared.session
  }

  /** Throws unless a new login works. The shared session then gives back the place of a WAL sender. */
  async tryLogin(): Promise<void> {
    // A session in `template1` is new itself.
    if (this.#shared?.timeInTemplate) return
    const login = new LocalLogin(this, "own")
    await login.session.query("SELECT 1").finally(() => login.session.close())
    if (!login.isSender && this.#shared?.isSender && this.#shared.session.isIdle) this.close()
  }

  /** After the crash of a backend `postmaster.pid` still says "ready", and psql shows no SQLSTATE. */
  async #isRejecting(): Promise<boolean> {
    const server = runningServer(this.data)
    if (server?.status !== "ready") return false
    const target = [`--host=${server.socketDirectory}`, `--port=${server.port}`, "--dbname=postgres"]
    const program = this.command("pg_isready", ...target, "--timeout=1")
    const answer = await ask({ program, isBare: true, timeLimit: noTimeLimit }).catch(() => undefined)
    return answer?.status === rejectingStatus
  }

  /** Opens a connection for a statement that may block. */
  connect(purpose: Purpose = "own"): Session {
    return new LocalLogin(this, purpose).session
  }

  /** A connection to the server of another node. */
  connectTo(source: Source): Session {
    return remoteSession(this, source)
  }

  /** Finds the password that the other node's server accepts, if there are several candidates. */
  async sourceAt(address: string): Promise<Source> {
    const sources = this.options.network.passwords().map((password) => {
      return { host: address, port: String(this.options.config.port), user: role, ...keepalives, password }
    })
    const [first, ...others] = sources
    if (first !== undefined && others.length === 0) return first
    // psql does not say in a fixed form why a connection failed, so each password is tried.
    const refusals = new Set<string>()
    for (const source of sources) {
      const session = this.connectTo(source)
      const refusal = await session.query("SELECT 1").then(() => undefined, reasonOf)
      session.close()
      if (refusal === undefined) return source
      refusals.add(refusal)
    }
    throw new Error(`no connection to ${address} with any ring key: ${[...refusals].join("; ")}`)
  }

  /** The password for standbys that connect from now on. */
  get password(): string {
    return this.options.network.passwords()[0] ?? ""
  }

  get verifier(): string {
    const { password } = this
    // The salt is fixed, so every node computes the same verifier and can compare it with the stored one.
    if (this.#verifier?.password !== password)
      this.#verifier = { password, text: verifierOf(password, Buffer.from(role.padEnd(16, "-"))) }
    return this.#verifier.text
  }

  async epoch(): Promise<string> {
    const [[epoch = "0"] = []] = await this.query(epochQuery)
    return epoch
  }

  close(): void {
    this.#shared?.session.close()
    this.#shared = undefined
  }
}
