/**
 * A connection to a server through `psql`, which stays open for many statements.
 *
 * Debian's servers let the user that owns the data in without a password ("peer"). A library in this process
 * would be root, and refused, so `psql` runs as the owner.
 */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process"
import { createInterface } from "node:readline"

/** The fields of each row. */
export type Rows = readonly (readonly string[])[]

export interface SessionOptions {
  /** `psql`, and what it is started through. */
  readonly program: readonly string[]
  /** A connection string of libpq. */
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

/** Bytes that no value here has: between two fields, and before the outcome of a statement. */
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
    // The last statement may have ended the connection, so psql may not read any more.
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

  /** Statements under way may still be carried out. */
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

/** A text as a value in a statement. */
export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`
}
