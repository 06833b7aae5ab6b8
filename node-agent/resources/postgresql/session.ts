/**
 * A persistent connection to a server, through `psql`.
 *
 * On Debian, peer authentication admits the owner of the data directory without a password. A client library
 * in this process would connect as root and be refused, so `psql` runs as the owner.
 */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process"
import { createInterface } from "node:readline"

/** The fields of each row. */
export type Rows = readonly (readonly string[])[]

export interface SessionOptions {
  /** `psql`, preceded by any wrapper command. */
  readonly program: readonly string[]
  /** A libpq connection string. */
  readonly target: string
  readonly password?: string
}

/** The server refused a statement. `code` is its SQLSTATE. */
export class Refused extends Error {
  override readonly name = "Refused"
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

interface Question {
  readonly rows: (readonly string[])[]
  readonly answered: (rows: Rows) => void
  readonly failed: (cause: Error) => void
}

/** Bytes that occur in no value here. They separate fields and mark a statement's result line. */
const fieldMark = "\x1f"
const endMark = "\x1e"
const options = [
  "--no-psqlrc",
  "--no-align",
  "--tuples-only",
  "--quiet",
  "--no-password",
  `--field-separator=${fieldMark}`,
]

export class Session {
  readonly #psql: ChildProcessWithoutNullStreams
  readonly #open: Question[] = []
  #printed = ""
  #ended: Error | undefined

  constructor({ program, target, password }: SessionOptions) {
    const [executable = "", ...before] = program
    this.#psql = spawn(executable, [...before, ...options, target], {
      cwd: "/",
      env: {
        PATH: process.env.PATH,
        LC_ALL: "C.UTF-8",
        PGAPPNAME: "quorumbeat",
        PGCONNECT_TIMEOUT: "3",
        ...(password === undefined ? {} : { PGPASSWORD: password }),
      },
    })
    this.#psql.stderr.on("data", (text: Buffer) => {
      this.#printed = `${this.#printed}${text}`.slice(-2_000)
    })
    // The last statement may have closed the connection, so psql may have stopped reading.
    this.#psql.stdin.on("error", () => undefined)
    this.#psql.on("error", (cause) => this.#fail(cause))
    this.#psql.on("close", () => this.#fail(new Error(this.#printed.trim() || "the connection was closed")))
    createInterface({ input: this.#psql.stdout }).on("line", (line) => this.#read(line))
  }

  get isOpen(): boolean {
    return this.#ended === undefined
  }

  /** Statements are answered in order. Rejects with `Refused`, or another error if the connection is lost. */
  query(statement: string): Promise<Rows> {
    return new Promise((answered, failed) => {
      if (this.#ended !== undefined) return failed(this.#ended)
      this.#open.push({ rows: [], answered, failed })
      this.#psql.stdin.write(`${statement};\n\\echo '${endMark}' :SQLSTATE :LAST_ERROR_MESSAGE\n`)
    })
  }

  /** Statements in progress may still be executed. */
  close(): void {
    this.#psql.kill("SIGKILL")
  }

  #read(line: string): void {
    const [question] = this.#open
    if (!line.startsWith(endMark)) {
      question?.rows.push(line.split(fieldMark))
      return
    }
    this.#open.shift()
    const [, code = "", message = ""] = /^. (\S+) ?(.*)$/.exec(line) ?? []
    if (code === "00000") question?.answered(question.rows)
    else question?.failed(new Refused(code, message))
  }

  #fail(cause: Error): void {
    this.#ended ??= cause
    for (const question of this.#open.splice(0)) question.failed(this.#ended)
  }
}

/** Quotes a string as an SQL literal. */
export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`
}
