/**
 * Runs commands that change the data and may take hours, such as a base backup. Each is a recorded operation,
 * so the next control process kills any leftovers before anything else touches the data (SPEC H6).
 */
import { reasonOf } from "../../../protocol/result.ts"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import type { DriverContext } from "../context.ts"

/** Progress is logged in steps of this many percent. */
const progressStep = 10

export class Work {
  readonly #context: DriverContext

  constructor(context: DriverContext) {
    this.#context = context
  }

  /** If the command fails, throws its last line of output. `what` labels progress and errors. */
  async run(
    what: string,
    program: readonly string[],
    signal?: AbortSignal,
    environment: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    let last = ""
    let lastPercent = 0
    const onLine = (line: string): void => {
      const [, percent] = /\((\d+)%\)/.exec(line) ?? []
      if (percent === undefined) last = line
      else if (Number(percent) >= lastPercent + progressStep) {
        lastPercent = Number(percent)
        this.#context.log(`${what}: ${line.trim()}`)
      }
    }
    const change = {
      verb: "work",
      action: "change",
      program,
      timeLimit: noTimeLimit,
      signal,
      onLine,
    } as const
    const failure = await this.#context
      .run({ ...change, environment: { ...environment, LC_ALL: "C" } })
      .then((status) => (status === 0 ? undefined : `exit status ${status}`), reasonOf)
    if (failure !== undefined) throw new Error(`${what}: ${failure}${last === "" ? "" : `: ${last}`}`)
  }
}
