/**
 * Runs commands that change the data and may take hours, such as a base backup. Each is a recorded operation,
 * so the next control process kills any leftovers before anything else touches the data (SPEC H6).
 */
import { endings } from "../../../protocol/public-phrases.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import type { DriverContext } from "../context.ts"
import type { Notes } from "../notes.ts"
import { asOwner, type Owner } from "./owner.ts"

/** Progress is logged in steps of this many percent. */
const progressStep = 10

/** A command has failed. `output` is its own error line, in the C locale. */
class CommandFailed extends Error {
  readonly output: string

  constructor(summary: string, output: string) {
    super(output === "" ? summary : `${summary}: ${output}`)
    this.output = output
  }
}

/** PostgreSQL's tools exit with 1 after any error, so only their output tells the causes apart. */
export function hasPrinted(cause: unknown, pattern: RegExp): boolean {
  return cause instanceof CommandFailed && pattern.test(cause.output)
}

export class Work {
  readonly #context: DriverContext
  readonly #notes: Notes

  constructor(context: DriverContext, notes: Notes) {
    this.#context = context
    this.#notes = notes
  }

  /** Runs a shell script as the owner of the data, who may have no access to the current directory. */
  script(
    what: string,
    owner: Owner,
    script: string,
    words: readonly string[],
    signal?: AbortSignal,
  ): Promise<void> {
    return this.run(what, asOwner(owner, ["sh", "-c", `cd / || exit\n${script}`, "sh", ...words]), signal)
  }

  /**
   * If the command fails, throws the reason that it printed. `what` labels progress and errors. A command
   * that prints a line matching `enough` is killed, and has succeeded.
   */
  async run(
    what: string,
    program: readonly string[],
    signal?: AbortSignal,
    environment: Readonly<Record<string, string>> = {},
    enough?: RegExp,
  ): Promise<void> {
    const early = new AbortController()
    let last = ""
    let firstError: string | undefined
    this.#notes.set("copy", { effect: "info", text: what })
    let lastPercent = 0
    const onLine = (line: string): void => {
      if (enough?.test(line)) early.abort()
      const [, total, percent] = /\/ *(\d+) kB \((\d+)%\)/.exec(line) ?? []
      if (percent === undefined) {
        // After an error, `pg_basebackup` and `initdb` report what they remove.
        if (/: (error|fatal): |FATAL: /.test(line)) firstError ??= line
        last = line
        return
      }
      const text = `${what}: ${percent} % of ${Math.ceil(Number(total) / 1_000)} MB`
      this.#notes.set("copy", { effect: "info", text })
      if (Number(percent) < lastPercent + progressStep) return
      lastPercent = Number(percent)
      this.#context.log(text)
    }
    const change = {
      verb: "work",
      action: "change",
      program,
      timeLimit: noTimeLimit,
      signal: enough === undefined ? signal : AbortSignal.any([early.signal, signal ?? early.signal]),
      onLine,
    } as const
    const failure = await this.#context
      .run({ ...change, environment: { ...environment, LC_ALL: "C" } })
      .then((status) => (status === 0 ? undefined : endings.exited(status)), reasonOf)
    this.#notes.set("copy", undefined)
    if (failure === "cancelled" && early.signal.aborted && signal?.aborted !== true) return
    if (failure !== undefined) throw new CommandFailed(`${what}: ${failure}`, firstError ?? last)
  }
}
