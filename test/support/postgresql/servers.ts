/**
 * PostgreSQL servers on this machine, as the agents of several nodes run them. Each node has an address of its
 * own on the loopback interface, and all use one port. The data are in memory.
 */
import { execFileSync } from "node:child_process"
import { chmodSync, chownSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { DriverContext } from "../../../node-agent/resources/context.ts"
import type { PostgresqlResource } from "../../../node-agent/resources/postgresql/description.ts"
import { asOwner, ownerOf } from "../../../node-agent/resources/postgresql/owner.ts"
import { PostgresqlReplica } from "../../../node-agent/resources/postgresql/replica.ts"
import { killServer, runningServer } from "../../../node-agent/resources/postgresql/server.ts"
import { Session } from "../../../node-agent/resources/postgresql/session.ts"
import type { Peer } from "../../../node-agent/resources/replica.ts"
import type { NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { millis } from "../../../protocol/units.ts"
import { contextOf, rightOf, signal } from "../driver-context.ts"
import { binDir, programs } from "./version.ts"

export { programs }

export const port = 5544
/** The owner of the data. */
const owner = ownerOf("/")

/** A patch for tests that wait for a replica to join the in-sync set. Simulations show that this takes 5 s otherwise (SPEC RS10). */
export const joinsSoon = {
  file: "node-agent/core/service/replicas/join-and-leave.ts",
  find: "const steadyFor = millis(5_000)",
  replace: "const steadyFor = millis(1_000)",
}

export class Server {
  readonly name: string
  readonly data: string
  /** The agent's notifications. */
  readonly said: string[] = []
  /** As the ring keys of its node give them. */
  passwords: readonly string[] = ["of the ring key"]
  /** Time in ms for a start and for a stop. `replaceAgent` applies it. */
  timeout = 60_000
  /** More of the key `settings`. The next `replaceAgent` applies them. */
  configured: Readonly<Record<string, string>> = {}
  resource: PostgresqlReplica
  socketFolder: string
  #config: PostgresqlResource | undefined
  #context: DriverContext | undefined
  readonly #address: string
  readonly #folder: string

  constructor(folder: string, id: number) {
    this.name = `a${id}`
    this.#address = `127.0.0.${id + 1}`
    this.#folder = join(folder, this.name)
    this.data = join(this.#folder, "data")
    this.socketFolder = this.#folder
    mkdirSync(this.#folder)
    chownSync(this.#folder, owner.user, owner.group)
    this.resource = this.#newResource()
  }

  /** A new control process takes over. The previous one was killed, so it has no action in progress. */
  replaceAgent(): void {
    this.resource.close()
    this.resource = this.#newResource()
  }

  /** A live change of the key `settings`, which keeps those that all tests need. */
  configure(settings: Readonly<Record<string, string>>): void {
    if (this.#config !== undefined)
      this.resource.configure({ ...this.#config, settings: { ...this.#config.settings, ...settings } })
  }

  #newResource(): PostgresqlReplica {
    const own = { listen_addresses: this.#address, unix_socket_directories: this.socketFolder }
    const config = {
      kind: "postgresql",
      name: "db",
      data: this.data,
      port,
      settings: { ...own, shared_buffers: "16MB", wal_keep_size: "32MB", ...this.configured },
      binDir,
      startTimeout: millis(this.timeout),
      stopTimeout: millis(this.timeout),
      monitorTimeout: millis(5_000),
      monitorInterval: millis(10_000),
    } as const
    // Connections on the loopback interface come from 127.0.0.1. So only a2 uses an address of its own.
    const nodes = ["a2", "a1", "a3", "a4"].map(
      (name, index) => ({ name, links: [{ host: `127.0.0.${index + 1}` }] }) as unknown as NodeConfig,
    )
    const cluster = {
      environment: { QUORUMBEAT_NODE: this.name },
      nodes: () => nodes,
      replicationPasswords: () => this.passwords,
    }
    // The context of a previous control process would keep reading the output of programs.
    this.#context?.close()
    this.#context = contextOf(this.runtimeDirectory, cluster, (text) => this.said.push(text))
    this.#config = config
    return new PostgresqlReplica(config, this.#context)
  }

  get runtimeDirectory(): string {
    return join(this.#folder, "runtime")
  }

  peer(epoch: string): Peer {
    return { name: this.name, address: this.#address, epoch }
  }

  /** Makes it the primary, which waits for these replicas. */
  async promote(epoch: string, ...replicas: readonly Server[]): Promise<void> {
    await this.resource.waitFor(
      replicas.map((each) => each.peer(epoch)),
      0,
      signal,
    )
    await this.resource.promote(rightOf(epoch), signal)
  }

  /** Follows the primary, with its data if there is no other way. Returns what `follow` has answered at first. */
  async join(primary: Server, epoch: string): Promise<"following" | "diverged"> {
    await this.resource.start(signal)
    const relation = await this.resource.follow(primary.peer(epoch), signal)
    if (relation === "diverged") await this.resource.rejoin(primary.peer(epoch), signal, "diverged-writes")
    return relation
  }

  client(): Session {
    return connect(this.socketFolder, port)
  }

  /** The first column of the rows. */
  async ask(statement: string): Promise<readonly string[]> {
    const session = this.client()
    try {
      return (await session.query(statement)).map(([value = ""]) => value)
    } finally {
      session.close()
    }
  }

  /** Runs one of PostgreSQL's programs as its user. */
  run(program: string, ...parameters: readonly string[]): string {
    const [name = "", ...rest] = asOwner(owner, [`${programs}/${program}`, ...parameters])
    return execFileSync(name, rest, { encoding: "utf8", cwd: "/", stdio: ["ignore", "pipe", "pipe"] })
  }

  /** As systemd or an operator would. */
  startByHand(...settings: readonly string[]): void {
    const own = `-k ${this.#folder} -p ${port} -c listen_addresses=${this.#address} -c shared_buffers=16MB`
    const options = [own, ...settings].join(" -c ")
    this.run("pg_ctl", "-D", this.data, "-l", `${this.data}.log`, "-w", "-o", options, "start")
  }

  get pid(): number {
    return runningServer(this.data)?.pid ?? 0
  }

  get log(): string {
    return existsSync(`${this.data}.log`) ? readFileSync(`${this.data}.log`, "utf8") : ""
  }
}

/** An empty database, created once, because that takes seconds. */
let template: string | undefined

/** Gives a server a new database. All of them come from one, so their data can follow each other. */
export function giveDatabase(server: Server): void {
  if (template === undefined) {
    template = `${mkdtempSync("/dev/shm/template-")}/data`
    chownSync(join(template, ".."), owner.user, owner.group)
    server.run("initdb", "--no-sync", "--data-checksums", "--auth=trust", "--pgdata", template)
  }
  execFileSync("cp", ["--archive", template, server.data])
}

/** Servers without data. */
export function createServers(count: number): readonly Server[] {
  const folder = mkdtempSync("/dev/shm/postgresql-")
  chmodSync(folder, 0o755)
  return Array.from({ length: count }, (_, index) => new Server(folder, index + 1))
}

export async function removeServers(servers: readonly Server[]): Promise<void> {
  for (const { resource, data } of servers) {
    await resource.stop(signal)
    // The agent does not stop a server that it has not adopted.
    await killServer(data, 60_000)
    resource.close()
  }
  for (const { data } of servers) rmSync(join(data, "../.."), { recursive: true, force: true })
}

/** A connection of a client on the machine whose server has its socket in this directory. */
export function connect(folder: string, at: number, database = "postgres"): Session {
  const target = `host=${folder} port=${at} dbname=${database} application_name=client`
  return new Session({ program: asOwner(owner, [`${programs}/psql`]), target })
}

/** Time in ms between two writes of a client. Without it, the client and the servers would use all CPUs. */
const writePause = 20

/** A client that writes one number after the other and remembers which ones were acknowledged. */
export class Writer {
  readonly acknowledged: number[] = []
  readonly #session: Session
  readonly #ended: Promise<void>
  #next: number

  constructor(session: Session, first: number) {
    this.#next = first
    this.#session = session
    this.#ended = this.#write()
  }

  async #write(): Promise<void> {
    try {
      for (;;) {
        await this.#session.query(`INSERT INTO written VALUES (${this.#next})`)
        this.acknowledged.push(this.#next)
        this.#next += 1
        await sleep(writePause)
      }
    } catch {
      // The server has exited, so the last write was not acknowledged.
    }
  }

  async end(): Promise<void> {
    this.#session.close()
    await this.#ended
  }
}
