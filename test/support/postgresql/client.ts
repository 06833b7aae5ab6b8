/**
 * The client of a database: writes one number after the other at each address, and prints a line for every write that was
 * acknowledged.
 *
 *   NUMBER SENT ACKNOWLEDGED MACHINE TIMELINE ADDRESS
 *
 * SENT and ACKNOWLEDGED are CLOCK_MONOTONIC in milliseconds, MACHINE is the host name of the server, and TIMELINE that on
 * which it wrote. The client never waits for a silent connection: it opens others, and counts the write if it is
 * acknowledged later. So the time without writes is that of the database, and not a timeout of the client.
 *
 * Started with the port, the time between two writes in milliseconds, the first number, and the addresses.
 */
import "../runner/keep-compiled.ts"
import { Connection } from "./connection.ts"

const [port = "", interval = "", first = "", ...addresses] = process.argv.slice(2)
/** Time in ms after which another connection is tried, or a replica is asked again. */
const timeout = 50
/** The connection timeout in ms. */
const connectLimit = 500
/** Writes that may wait at one address for one server. All end at the same moment, so more would show nothing. */
const waitingMax = 5

const now = (): number => Number(process.hrtime.bigint()) / 1e6
let lines = ""
let next = Number(first)

/** A connection that is ready to write. */
interface Session {
  readonly connection: Connection
  readonly machine: string
  /** A server gets a new one after each start. */
  readonly server: string
  /** When the last write was sent or answered. */
  heard: number
}

class Lane {
  readonly #address: string
  readonly #sessions = new Set<Session>()
  /** The one that writes. The others only wait for the answer to their last write. */
  #active: Session | undefined

  constructor(address: string) {
    this.#address = address
    setInterval(() => this.#isSilent && this.#connect(), timeout)
  }

  get #isSilent(): boolean {
    return this.#active === undefined || now() - this.#active.heard > Math.max(timeout, 2 * Number(interval))
  }

  #connect(): void {
    let session: Session | undefined
    const connection: Connection = new Connection(
      { host: this.#address, port: Number(port) },
      {
        ready: () => {
          const question = "SELECT pg_read_file('/proc/sys/kernel/hostname') || pg_postmaster_start_time()"
          connection.ask(question, (answer) => {
            clearTimeout(limit)
            const [machine = "", start = ""] =
              answer.kind === "rows" ? (answer.values[0] ?? "").split("\n") : []
            session = { connection, machine, server: `${machine} ${start}`, heard: now() }
            this.#use(session)
          })
        },
        closed: () => {
          clearTimeout(limit)
          if (session === undefined) return
          this.#sessions.delete(session)
          if (this.#active === session) this.#active = undefined
        },
      },
    )
    const limit = setTimeout(() => connection.close(), connectLimit)
  }

  #use(session: Session): void {
    const waiting = [...this.#sessions].filter(({ server }) => server === session.server)
    if (!this.#isSilent || waiting.length >= waitingMax) return session.connection.close()
    this.#sessions.add(session)
    this.#active = session
    this.#write(session)
  }

  #write(session: Session): void {
    const [written, sent] = [next, now()]
    next += 1
    session.heard = sent
    const statement = `INSERT INTO written VALUES (${written})
      RETURNING left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)`
    session.connection.ask(statement, (answer) => {
      session.heard = now()
      const isWritten = answer.kind === "rows"
      if (isWritten) {
        const times = `${sent.toFixed(2)} ${session.heard.toFixed(2)}`
        lines += `${written} ${times} ${session.machine} ${answer.values[0]} ${this.#address}\n`
      }
      const pause = isWritten ? Number(interval) - (session.heard - sent) : timeout
      const goOn = (): void => {
        if (this.#active === session) this.#write(session)
        else session.connection.close()
      }
      setTimeout(goOn, Math.max(pause, 0))
    })
  }
}

for (const address of addresses) new Lane(address)
setInterval(() => {
  if (lines !== "") process.stdout.write(lines)
  lines = ""
}, 20)
process.stdout.write("ready\n")
