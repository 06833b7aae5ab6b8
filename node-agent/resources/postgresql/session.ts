/**
 * A persistent connection to a server, through `psql`.
 *
 * On Debian, peer authentication admits the owner of the data directory without a password. A client library
 * in this process would connect as root and be refused, so `psql` runs as the owner.
 */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process"
import { randomUUID } from "node:crypto"
import { createInterface } from "node:readline"
import { type LoginFailure, lockedLogin, loginFailureIn } from "./failed-login.ts"

/** The fields of each row. */
export type Rows = readonly (readonly string[])[]

export interface SessionOptions {
  /** `psql`, preceded by any wrapper command. */
  readonly program: readonly string[]
  /** A libpq connection string. */
  readonly target: string
  /** After a failed login: the target of the next attempt, if there is to be one. */
  readonly nextTarget?: (failure: LoginFailure) => Promise<string | undefined>
  /** Asked every `interval` ms during a login. If `isLocked` returns `true`, the attempt fails. */
  readonly lockWatch?: { readonly interval: number; readonly isLocked: () => boolean }
  readonly password?: string
  /** Settings of the session. They override the defaults of the server, the database and the role. */
  readonly settings?: Readonly<Record<string, string>>
}

/** The value of libpq's `options`. */
export function optionsOf(settings: Readonly<Record<string, string>>): string {
  return Object.entries(settings)
    .map(([name, value]) => `-c ${name}=${value.replace(/[\\ ]/g, "\\$&")}`)
    .join(" ")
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

/** No login has succeeded, so no statement was sent. The message is that of the first attempt. */
export class NoLogin extends Error {
  override readonly name = "NoLogin"
  readonly failure: LoginFailure

  constructor(printed: string) {
    super(printed.replace(/\s+/g, " ").trim() || "the login has failed")
    this.failure = loginFailureIn(printed)
  }
}

/** The server has ended the session. The statement may have been executed. */
export class Lost extends Error {
  override readonly name = "Lost"
}

/** The server is starting, recovering or shutting down, and accepts no connections. */
export class NotAccepting extends Error {
  override readonly name = "NotAccepting"

  constructor(message = "the server is in recovery and accepts no connections yet") {
    super(message)
  }
}

/** Replaces the answer of a server that accepts no connections. */
export function ifNotAccepting<T>(answer: T): (cause: unknown) => T {
  return (cause) => {
    if (cause instanceof NotAccepting) return answer
    throw cause
  }
}

interface Question {
  /** The input for psql. */
  readonly lines: string
  /** The lines of the last error message. They follow the rows. */
  message?: string[]
  readonly rows: (readonly string[])[]
  readonly answered: (rows: Rows) => void
  readonly failed: (cause: Error) => void
}

/** Separates fields. A query that returns text of users returns it as JSON, which has no such byte. */
const fieldMark = "\x1f"
/** They mark the login, and a statement's message and result. No text of a user can imitate them. */
const [loginMark, messageMark, endMark] = [randomUUID(), randomUUID(), randomUUID()]
const options = [
  "--no-psqlrc",
  "--no-align",
  "--tuples-only",
  "--quiet",
  "--no-password",
  `--field-separator=${fieldMark}`,
]

export class Session {
  readonly #options: SessionOptions
  readonly #open: Question[] = []
  #psql: ChildProcessWithoutNullStreams
  #printed = ""
  #isLoggedIn = false
  #firstAttempt: NoLogin | undefined
  #ended: Error | undefined

  constructor(options: SessionOptions) {
    this.#options = options
    this.#psql = this.#spawn(options.target)
  }

  get isOpen(): boolean {
    return this.#ended === undefined
  }

  get isIdle(): boolean {
    return this.#open.length === 0
  }

  /** Statements are answered in order. Rejects with `Refused`, `NoLogin` or `Lost`, unless it is closed. */
  query(statement: string): Promise<Rows> {
    return new Promise((answered, failed) => {
      if (this.#ended !== undefined) return failed(this.#ended)
      // Output so far is about earlier statements.
      if (this.isIdle && this.#isLoggedIn) this.#printed = ""
      const lines = `${statement};\n\\echo ${messageMark} :LAST_ERROR_MESSAGE\n\\echo ${endMark} :SQLSTATE\n`
      this.#open.push({ lines, rows: [], answered, failed })
      this.#psql.stdin.write(lines)
    })
  }

  /** Statements in progress may still be executed. */
  close(): void {
    this.#psql.kill("SIGKILL")
    this.#fail(new Error("the agent has closed the connection"))
  }

  #spawn(target: string): ChildProcessWithoutNullStreams {
    const { program, password, settings = {} } = this.#options
    const [executable = "", ...before] = program
    const psql = spawn(executable, [...before, ...options, target], {
      cwd: "/",
      env: {
        PATH: process.env.PATH,
        LC_ALL: "C.UTF-8",
        PGAPPNAME: "quorumbeat",
        PGCONNECT_TIMEOUT: "3",
        PGCLIENTENCODING: "UTF8",
        PGOPTIONS: optionsOf(settings),
        ...(password === undefined ? {} : { PGPASSWORD: password }),
      },
    })
    this.#printed = ""
    psql.stderr.on("data", (text: Buffer) => {
      this.#printed = `${this.#printed}${text}`.slice(-2_000)
    })
    // The last statement may have closed the connection, so psql may have stopped reading.
    psql.stdin.on("error", () => undefined)
    psql.on("error", (cause) => this.#fail(cause))
    psql.on("close", () => void this.#exited())
    createInterface({ input: psql.stdout }).on("line", (line) => this.#read(line))
    // psql reads its input only after the login, so a failed attempt has executed nothing.
    psql.stdin.write([`\\echo ${loginMark}\n`, ...this.#open.map(({ lines }) => lines)].join(""))
    this.#watchLogin(psql)
    return psql
  }

  #watchLogin(psql: ChildProcessWithoutNullStreams): void {
    const { lockWatch } = this.#options
    if (lockWatch === undefined) return
    const timer = setInterval(() => {
      if (this.#isLoggedIn || !this.isOpen) return clearInterval(timer)
      if (!lockWatch.isLocked()) return
      this.#printed = lockedLogin
      psql.kill("SIGKILL")
    }, lockWatch.interval)
    psql.on("close", () => clearInterval(timer))
  }

  async #exited(): Promise<void> {
    if (this.#isLoggedIn || !this.isOpen) return this.#fail(this.#lost())
    const attempt = new NoLogin(this.#printed)
    this.#firstAttempt ??= attempt
    const target = await this.#options.nextTarget?.(attempt.failure)
    if (target !== undefined && this.isOpen) this.#psql = this.#spawn(target)
    else this.#fail(this.#firstAttempt)
  }

  #read(line: string): void {
    const [question] = this.#open
    if (line === loginMark) this.#isLoggedIn = true
    if (line === loginMark || question === undefined) return
    if (line.startsWith(endMark)) this.#answer(question, line.slice(endMark.length).trim())
    else if (line.startsWith(messageMark)) question.message = [line.slice(messageMark.length)]
    else if (question.message === undefined) question.rows.push(line.split(fieldMark))
    else question.message.push(line)
  }

  /** An error of psql itself has no SQLSTATE. */
  #answer({ rows, message = [], answered, failed }: Question, code: string): void {
    this.#open.shift()
    if (code === "00000") answered(rows)
    else if (code === "") failed(this.#lost())
    else failed(new Refused(code, message.join(" ").trim() || `SQLSTATE ${code}`))
  }

  #lost(): Error {
    return new Lost(this.#printed.replace(/\s+/g, " ").trim() || "the connection was lost")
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

/** Makes psql send the statements as one transaction. Unlike `DO`, that needs no extension. */
export function transaction(statements: readonly string[]): string {
  return statements.join(" \\; ")
}

/** A transaction whose commit waits for no standby. */
export function localTransaction(statements: readonly string[]): string {
  return transaction(["SELECT set_config('synchronous_commit', 'local', true)", ...statements])
}
