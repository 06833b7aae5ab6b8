/**
 * Programs that change the data and may take hours, such as a first copy. Each is a recorded operation, so
 * the next control process ends what is left of it before anything else touches the data (SPEC H6).
 */
import { join } from "node:path"
import { millis } from "../../../protocol/units.ts"
import { bootId, failureOf, operationsDirectory, startOperation } from "../../host/programs/operation.ts"
import { OutputFile } from "../../host/programs/output-file.ts"
import type { ResourceContext } from "../resource.ts"

/** A copy lasts as long as its data need. This is the longest timer, 24 days. */
const timeLimit = millis(2 ** 31 - 1)
/** Progress is told when it has grown by so many percent. */
const progressStep = 10

export class Work {
  readonly #resource: string
  readonly #context: Pick<ResourceContext, "service" | "runtimeDirectory" | "printed">
  #count = 0

  constructor(resource: string, context: Pick<ResourceContext, "service" | "runtimeDirectory" | "printed">) {
    this.#resource = resource
    this.#context = context
  }

  /** Throws the last line that the program has printed, if it fails. `what` is told with its progress. */
  async run(
    what: string,
    program: readonly string[],
    signal: AbortSignal,
    environment: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    const { service, runtimeDirectory, printed } = this.#context
    this.#count += 1
    let last = ""
    let told = 0
    const output = new OutputFile(
      join(runtimeDirectory, "output"),
      `${service}~${this.#resource}~work`,
      (line) => {
        const [, percent] = /\((\d+)%\)/.exec(line) ?? []
        if (percent === undefined) last = line
        else if (Number(percent) >= told + progressStep) {
          told = Number(percent)
          printed(this.#resource, `${what}: ${line.trim()}`)
        }
      },
    )
    const operation = startOperation({
      record: {
        id: `${service}.${this.#resource}.work.${process.pid}-${this.#count}`,
        service,
        resource: this.#resource,
        action: "change",
        boot: bootId(),
      },
      directory: operationsDirectory(runtimeDirectory),
      program,
      environment: { ...environment, LC_ALL: "C" },
      timeLimit,
      deadline: undefined,
      output: output.forProgram(),
    })
    const cancel = (): void => operation.cancel()
    signal.addEventListener("abort", cancel, { once: true })
    if (signal.aborted) cancel()
    const failure = failureOf(await operation.outcome)
    signal.removeEventListener("abort", cancel)
    output.close()
    if (failure !== undefined) throw new Error(`${what}: ${failure}${last === "" ? "" : `: ${last}`}`)
  }
}
