/** Runs the system's own programs for a disk. A failure names the program and has its last words. */
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import type { Millis } from "../../../protocol/units.ts"
import { ask } from "../../host/programs/query.ts"
import type { Change, DriverContext, Right } from "../context.ts"
import { failedIn } from "../resource.ts"

type Program = readonly string[]

export class Tools {
  readonly #config: ResourceConfig
  readonly #context: DriverContext

  constructor(config: ResourceConfig, context: DriverContext) {
    this.#config = config
    this.#context = context
  }

  change(program: Program, signal?: AbortSignal, timeLimit = this.#config.startTimeout): Promise<void> {
    return this.#run({ verb: "change", action: "change", program, timeLimit, signal })
  }

  /** Does not begin after the right has expired. Only an operator's job has no right. */
  activate(program: Program, right: Right | undefined, signal: AbortSignal): Promise<void> {
    if (right === undefined) return this.change(program, signal)
    const timeLimit = this.#config.startTimeout
    return this.#run({ verb: "promote", action: "start", program, timeLimit, right, signal })
  }

  /** A step of a stop, which runs even if the runtime directory is full. */
  end(program: Program): Promise<void> {
    return this.#run({ verb: "stop", action: "stop", program, timeLimit: this.#config.stopTimeout })
  }

  /** Returns the output of a program that needs no record. */
  async read(program: Program, input?: string, limit?: Millis): Promise<string> {
    const timeLimit = limit ?? this.#config.monitorTimeout
    const { status, stdout, stderr } = await ask({
      program,
      timeLimit,
      environment,
      ...(input !== undefined && { input }),
    }).catch(failedIn(nameOf(program)))
    if (status !== 0) throw failure(program, status, stderr.split("\n"))
    return stdout
  }

  async #run(change: Change): Promise<void> {
    const lines: string[] = []
    const onLine = (line: string): void => void lines.push(line)
    const status = await this.#context
      .run({ ...change, environment, onLine })
      .catch(failedIn(nameOf(change.program)))
    if (status !== 0) throw failure(change.program, status, lines)
  }
}

const environment = { LC_ALL: "C" }

/** Leaves out the arguments, because one may be a secret. A script is named by its `$0`. */
function nameOf([name = "", first = "", , zeroth = ""]: Program): string {
  if (first === "-c") return name === "bash" ? zeroth : name
  return name === "drbdsetup" ? `${name} ${first}` : name
}

function failure(program: Program, status: number, lines: readonly string[]): Error {
  const words = lines.filter((line) => line.trim() !== "").slice(-3)
  return new Error(`${nameOf(program)}: ${words.join("; ") || endings.exited(status)}`)
}
