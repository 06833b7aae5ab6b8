/**
 * One server with its data on this node: its settings, its processes and a connection to it. The other files
 * of this folder have what the verbs do with it.
 */
import { existsSync, readdirSync, readFileSync, statfsSync } from "node:fs"
import { join } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import { failedIn } from "../resource.ts"
import { epochQuery, role, verifierOf, withNodes } from "./admission.ts"
import {
  type AgentSettings,
  connectionString,
  isManaged,
  readAgentSettings,
  withAgentSettings,
} from "./agent-settings.ts"
import type { PostgresqlResource } from "./description.ts"
import { type Installation, installationOf } from "./installation.ts"
import { asOwner, editOwned, type Owner, ownerOf, readOwned, removeOwned } from "./owner.ts"
import { killServer, runningServer, type SpawnedServer, signalServer, spawnServer } from "./server.ts"
import { type Rows, Session } from "./session.ts"
import { type Settings, startSettings } from "./settings.ts"
import { until } from "./until.ts"

/** How the servers of the nodes reach each other. */
export interface ServerNetwork {
  /** The name of this node. */
  readonly node: string
  /** All addresses that the cluster's nodes connect from, as the configuration has them now. */
  readonly addresses: () => readonly string[]
  /**
   * Passwords of the replicas, as the ring keys give them now. A primary gets the first one. The others may
   * be those of an earlier primary.
   */
  readonly passwords: () => readonly string[]
}

export interface InstanceOptions {
  readonly config: Pick<PostgresqlResource, "data" | "port" | "settings">
  readonly network: ServerNetwork
  /** Tells people what happens. */
  readonly printed: (text: string) => void
}

/** How to connect to the server of another node. */
export interface Source extends Readonly<Record<string, string>> {
  readonly host: string
  readonly password: string
}

/**
 * A connection to another node ends when that node has not answered for 30 s. Otherwise a rewind or a
 * comparison that waits for an answer would notice a cut WAN after two hours.
 */
const keepalives = { keepalives_idle: "10", keepalives_interval: "5", tcp_user_timeout: "30000" }

/** The owner opens the log, because it is in a directory of the owner. */
const withOutput = ["sh", "-c", 'log=$1 && shift && exec "$@" >>"$log" 2>&1', "sh"]

/** Time in ms. */
const shutdownPatience = 10_000

/** In `pg_control`, after a number of 8 bytes and two of 4. */
const stateOffset = 16

/** Tells PostgreSQL to start as a replica. */
const replicaMark = "standby.signal"

export class Instance {
  readonly options: InstanceOptions
  readonly data: string
  #owner: Owner | undefined
  #session: Session | undefined
  #spawned: SpawnedServer | undefined

  constructor(options: InstanceOptions) {
    this.options = options
    this.data = options.config.data
  }

  /** The same for the life of this process, whatever the owner does with the directory. */
  get owner(): Owner {
    this.#owner ??= ownerOf(this.data)
    return this.#owner
  }

  get installation(): Installation {
    const found = installationOf(this.data)
    if (found === undefined) throw new Error(`the programs of PostgreSQL for ${this.data} are not installed`)
    return found
  }

  /** Whether there is anything that a server could run on. Data that are being copied have a mark. */
  get hasData(): boolean {
    return existsSync(join(this.data, "PG_VERSION")) && !this.isUnfinished
  }

  get isUnfinished(): boolean {
    return existsSync(this.unfinished)
  }

  /** Room for more data. */
  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(join(this.data, ".."))
    return bavail * bsize
  }

  get isEmpty(): boolean {
    return !existsSync(this.data) || readdirSync(this.data).length === 0
  }

  /** This file is there while the data are rewound or copied. They are of no use then. */
  get unfinished(): string {
    return `${this.data}.unfinished`
  }

  get isRunning(): boolean {
    return this.pid !== undefined
  }

  /** The server's first process. */
  get pid(): number | undefined {
    return runningServer(this.data)?.pid
  }

  /** A command of PostgreSQL, to be run as the owner of the data. */
  command(program: string, ...parameters: readonly string[]): readonly string[] {
    return asOwner(this.owner, [this.installation.program(program), ...parameters])
  }

  /** Starts the server as a replica, and waits until it answers. Without a source it receives nothing. */
  async start(signal: AbortSignal, source = ""): Promise<void> {
    this.markAsReplica()
    this.write({ phase: "replica", source })
    try {
      await this.#startWith({}, signal)
    } catch (cause) {
      signal.throwIfAborted()
      // Asked only now, because the answer takes six programs, and nearly every server starts without it.
      const raised = await this.#atLeastThoseOfThePrimary().catch(() => ({}))
      if (Object.keys(raised).length === 0) throw cause
      await this.#startWith(raised, signal)
    }
  }

  async #startWith(raised: Settings, signal: AbortSignal): Promise<void> {
    this.#removeStaleLock()
    const { configuration, log } = this.installation
    const settings = {
      ...startSettings(this.options.config.settings),
      ...raised,
      port: String(this.options.config.port),
      ...(configuration === undefined ? {} : { config_file: configuration }),
    }
    const parameters = Object.entries(settings).flatMap(([name, value]) => ["-c", `${name}=${value}`])
    signal.throwIfAborted()
    const server = [this.installation.program("postgres"), "-D", this.data, ...parameters]
    const spawned = spawnServer(this.data, log, asOwner(this.owner, [...withOutput, log, ...server]))
    this.#spawned = spawned
    await until(signal, () => {
      const reason = spawned.failure()
      if (reason !== undefined) throw new Error(reason)
      return runningServer(this.data)?.isReady === true || undefined
    })
    // What was asked meanwhile may have found the server half started.
    this.close()
  }

  /**
   * A replica must allow at least as many connections and transactions as the primary that wrote its data. It
   * ends at its start otherwise.
   */
  async #atLeastThoseOfThePrimary(): Promise<Settings> {
    const control = await this.control()
    const needed = [
      "max_connections",
      "max_worker_processes",
      "max_wal_senders",
      "max_prepared_xacts",
      "max_locks_per_xact",
    ]
    const raised: Record<string, string> = {}
    for (const name of needed) {
      const setting = name.replace("xact", "transaction")
      const least = Number(control.get(`${name} setting`) ?? 0)
      const own = this.options.config.settings[setting] ?? (await this.#configured(setting))
      if (Number(own) < least) raised[setting] = String(least)
    }
    return raised
  }

  async #configured(setting: string): Promise<string> {
    const { configuration } = this.installation
    const file = configuration === undefined ? [] : ["-c", `config_file=${configuration}`]
    return (
      await this.ask(this.installation.program("postgres"), "-D", this.data, ...file, "-C", setting)
    ).trim()
  }

  /** Whether the server has written its last record. Asked often, and a program would take too long. */
  get isComplete(): boolean {
    // The fifth field of `ControlFileData` is the state, and 1 is `DB_SHUTDOWNED`, in all versions.
    return readFileSync(join(this.data, "global/pg_control")).readUInt32LE(stateOffset) === 1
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

  /** Runs a program that changes nothing as the owner, and returns what it prints. */
  ask(name: string, ...parameters: readonly string[]): Promise<string> {
    const program = asOwner(this.owner, [name, ...parameters])
    return ask({ program, environment: { LC_ALL: "C" }, isBare: true, timeLimit: noTimeLimit })
      .then(outputOf)
      .catch(failedIn(name))
  }

  /** Whether the cluster has ever run a server on these data. */
  get isManaged(): boolean {
    return isManaged(readOwned(this.#settingsFile) ?? "")
  }

  /** Ends all processes at once. Only a server that the cluster has never run gets time to end in order. */
  async end(): Promise<void> {
    this.close()
    if (this.isRunning && !this.isManaged)
      await this.shutDown(AbortSignal.timeout(shutdownPatience)).catch(() => undefined)
    this.#spawned?.kill()
    if (!(await killServer(this.data))) throw new Error("some processes of the server do not end")
  }

  /** Ends the server in order, as for a restart. */
  async shutDown(signal: AbortSignal): Promise<void> {
    signalServer(this.data, "SIGINT")
    await until(signal, () => !this.isRunning || undefined)
    this.close()
  }

  /** From now on whoever starts the server starts a replica: systemd, a person, or its own crash recovery. */
  markAsReplica(): void {
    editOwned(this.owner, join(this.data, replicaMark), () => "")
  }

  /** For a program that has to run on data that are about to be replaced. The next start marks them again. */
  removeReplicaMark(): void {
    removeOwned(this.owner, join(this.data, replicaMark))
  }

  settings(): AgentSettings {
    return readAgentSettings(readOwned(this.#settingsFile) ?? "")
  }

  write(change: Partial<AgentSettings>): void {
    editOwned(this.owner, this.#settingsFile, (text) => {
      return withAgentSettings(text, { ...readAgentSettings(text), ...change })
    })
  }

  get #settingsFile(): string {
    return join(this.data, "postgresql.auto.conf")
  }

  /** Changes the settings of a running server. Its processes take them over one after the other. */
  change(change: Partial<AgentSettings>): void {
    this.write(change)
    signalServer(this.data, "SIGHUP")
  }

  async query(statement: string): Promise<Rows> {
    if (this.#session?.isOpen !== true) this.#session = this.connect()
    return await this.#session.query(statement)
  }

  /** A new connection, for a statement that may wait. With `replication` it also takes those commands. */
  connect(replication = "false"): Session {
    const server = runningServer(this.data)
    if (server === undefined) throw new Error("the server does not run")
    // In the words of the server, which would give the same answer.
    if (!server.isReady) throw new Error("the database system is starting up")
    const { socketDirectory: host, port } = server
    return new Session({
      program: this.command("psql"),
      target: connectionString({ host, port: String(port), dbname: "postgres", replication }),
    })
  }

  /** A connection to the server of another node. */
  connectTo(source: Source): Session {
    const { password, ...target } = source
    return new Session({
      program: this.command("psql"),
      target: connectionString({ ...target, dbname: "postgres", replication: "database" }),
      password,
    })
  }

  /** Finds out which password the server of another node takes, if there are several. */
  async sourceAt(address: string): Promise<Source> {
    const sources = this.options.network.passwords().map((password) => {
      return { host: address, port: String(this.options.config.port), user: role, ...keepalives, password }
    })
    const [first, ...others] = sources
    if (first !== undefined && others.length === 0) return first
    for (const source of sources) {
      const session = this.connectTo(source)
      const refusal = await session.query("SELECT 1").then(() => undefined, reasonOf)
      session.close()
      if (refusal === undefined) return source
      if (!refusal.includes("password authentication failed")) throw new Error(refusal)
    }
    throw new Error(`${address} takes none of the passwords that the ring keys give`)
  }

  /** The password for replicas that connect from now on. */
  get password(): string {
    return this.options.network.passwords()[0] ?? ""
  }

  get verifier(): string {
    // The same on each node and each time, so nothing changes when it is written again.
    return verifierOf(this.password, Buffer.from(role.padEnd(16, "-")))
  }

  async epoch(): Promise<string> {
    const [[epoch = "0"] = []] = await this.query(epochQuery)
    return epoch
  }

  /** Lets the nodes of the cluster connect, as the configuration names them now. */
  async admitNodes(): Promise<void> {
    const [[file = ""] = []] = await this.query("SHOW hba_file")
    let isChanged = false
    const edit = (text: string): string => {
      const next = withNodes(text, this.options.network.addresses())
      isChanged = next !== text
      return next
    }
    editOwned(this.owner, file, edit, 0o640)
    if (isChanged) signalServer(this.data, "SIGHUP")
  }

  /**
   * The lock file of a server that was killed names a process id. After a restart of the machine another
   * program of the same user may have it, and PostgreSQL would then refuse to start.
   */
  #removeStaleLock(): void {
    if (!this.isRunning) removeOwned(this.owner, join(this.data, "postmaster.pid"))
  }

  close(): void {
    this.#session?.close()
    this.#session = undefined
  }
}
