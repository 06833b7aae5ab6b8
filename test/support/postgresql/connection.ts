/**
 * A connection to a PostgreSQL server, with as much of its protocol (version 3.0) as statements with short answers
 * need. A client that measures time opens a new connection as soon as one is silent. `psql`, which the tests use
 * otherwise, takes longer to start than many failovers take.
 */
import { connect, type Socket } from "node:net"

export interface Target {
  readonly host: string
  readonly port: number
}

/** The server's response to a statement: the first column of each row, or the SQLSTATE of an error. */
export type Answer =
  | { readonly kind: "rows"; readonly values: readonly string[] }
  | { readonly kind: "refused"; readonly code: string }

const protocolVersion = 196_608

/** They override the defaults that a test gives to the server or the role. */
export const clientSettings: Readonly<Record<string, string>> = {
  default_transaction_read_only: "off",
  default_transaction_isolation: "read committed",
  statement_timeout: "0",
  lock_timeout: "0",
  idle_session_timeout: "0",
  idle_in_transaction_session_timeout: "0",
  search_path: "public",
  role: "none",
}

export class Connection {
  readonly #socket: Socket
  readonly #closed: () => void
  #received: Buffer = Buffer.alloc(0)
  #values: string[] = []
  #refusal: string | undefined
  /** Takes the next answer. The first one is the reply to the session's startup, which has no rows. */
  #answered: ((answer: Answer) => void) | undefined
  #isClosed = false

  /** The user `postgres`, which the server has to let in without a password. */
  constructor(target: Target, handlers: { readonly ready: () => void; readonly closed: () => void }) {
    this.#closed = handlers.closed
    this.#answered = ({ kind }) => (kind === "rows" ? handlers.ready() : this.close())
    this.#socket = connect({ ...target, noDelay: true })
    this.#socket.on("connect", () => {
      const startup = {
        user: "postgres",
        database: "postgres",
        application_name: "client",
        ...clientSettings,
      }
      const fields = [...Object.entries(startup).flat(), "", ""]
      const body = Buffer.from(fields.join("\0"))
      this.#socket.write(Buffer.concat([number(8 + body.length), number(protocolVersion), body]))
    })
    this.#socket.on("data", (bytes: Buffer) => this.#read(bytes))
    this.#socket.on("error", () => undefined)
    this.#socket.on("close", () => this.#end())
  }

  /** One statement at a time. If the connection is lost there is no answer. */
  ask(statement: string, answered: (answer: Answer) => void): void {
    this.#answered = answered
    const body = Buffer.from(`${statement}\0`)
    this.#socket.write(Buffer.concat([Buffer.from("Q"), number(4 + body.length), body]))
  }

  close(): void {
    this.#socket.destroy()
    this.#end()
  }

  #end(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#closed()
  }

  #read(bytes: Buffer): void {
    this.#received = Buffer.concat([this.#received, bytes])
    for (;;) {
      if (this.#received.length < 5) return
      const end = 1 + this.#received.readUInt32BE(1)
      if (this.#received.length < end) return
      const kind = this.#received.toString("latin1", 0, 1)
      const body = this.#received.subarray(5, end)
      this.#received = this.#received.subarray(end)
      this.#take(kind, body)
    }
  }

  #take(kind: string, body: Buffer): void {
    if (kind === "D") {
      const length = body.readInt32BE(2)
      this.#values.push(length < 0 ? "" : body.toString("utf8", 6, 6 + length))
    } else if (kind === "E") {
      const fields = body.toString("utf8").split("\0")
      this.#refusal = fields.find((field) => field.startsWith("C"))?.slice(1) ?? ""
      // An error that ends the session is not followed by ReadyForQuery.
      if (["FATAL", "PANIC"].includes(fields[0]?.slice(1) ?? "")) this.close()
    } else if (kind === "Z") {
      const code = this.#refusal
      const answer: Answer =
        code === undefined ? { kind: "rows", values: this.#values } : { kind: "refused", code }
      this.#values = []
      this.#refusal = undefined
      this.#answered?.(answer)
    }
  }
}

function number(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(value)
  return bytes
}
