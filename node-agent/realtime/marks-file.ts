/**
 * `<state dir>/marks.json`: the high-water marks that this node knows (SPEC D6). Nothing waits for a write,
 * and a file that is old, damaged or missing only means lower marks.
 *
 * A write costs about 66 kB on ext4, and a busy database has a new mark each second. So a node writes the
 * progress of a database that it has no replica of only once a minute, as the witness does.
 */
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { NodeConfig, ServiceConfig } from "../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../protocol/result.ts"
import { type AdjustedInstant, elapsed, type ServiceName } from "../../protocol/units.ts"
import type { ServiceMarks } from "../core/step/replica.ts"
import { replaceFile } from "../host/files/replace.ts"
import { digestLine } from "../host/files/state.ts"
import { monotonicNow } from "../host/kernel/clock.ts"

/** Time in ms that a stopping agent waits for a disk that hangs. */
const finishTimeout = 2_000
/** In ms, between two writes for databases without a replica on this node. */
const bystanderInterval = 60_000

/** The node, and where each service may run. */
interface Place {
  readonly config: { readonly services: readonly Pick<ServiceConfig, "name" | "nodes">[] }
  readonly self: Pick<NodeConfig, "id">
}

export class MarksFile {
  readonly #path: string
  readonly #unusable: (file: string, reason: string) => void
  #waiting: readonly ServiceMarks[] | undefined
  #writing: Promise<void> | undefined
  #written: { readonly marks: readonly ServiceMarks[]; readonly at: AdjustedInstant } | undefined
  #hasReplica: (service: ServiceName) => boolean = () => true
  #mayWrite = true
  #problem: string | undefined
  #reported: string | undefined

  constructor(directory: string, unusable: (file: string, reason: string) => void) {
    this.#path = join(directory, "marks.json")
    this.#unusable = unusable
  }

  read(): readonly ServiceMarks[] {
    try {
      if (!existsSync(this.#path)) return []
      const [record = "", digest] = readFileSync(this.#path, "utf8").split("\n")
      if (digest !== digestLine(record)) throw new Error("it is damaged")
      const { format, marks } = JSON.parse(record)
      if (format !== 1) throw new Error(`it has the unknown format ${format}`)
      return marks
    } catch (cause) {
      this.#problem = `${reasonOf(cause)}; the marks are learnt again from the other nodes and the witness`
      return []
    }
  }

  /** Only the first write after each `check` begins immediately. */
  write(marks: readonly ServiceMarks[], { config, self }: Place): void {
    this.#waiting = marks
    this.#hasReplica = (service) =>
      config.services.some(({ name, nodes }) => name === service && nodes.includes(self.id))
    if (this.#mayWrite && this.#isDue()) void this.#flush()
  }

  /** Call about once a second. Reports a new problem, and retries a failed write. */
  check(): void {
    const problem = this.#problem
    this.#problem = undefined
    if (problem !== undefined && problem !== this.#reported) {
      this.#reported = problem
      this.#unusable(this.#path, problem)
    }
    if (this.#isDue()) void this.#flush()
    this.#mayWrite = true
  }

  /** A mark of a new primary or a new history does not wait either. */
  #isDue(): boolean {
    const written = this.#written
    if (this.#waiting === undefined) return false
    if (written === undefined || elapsed(written.at, monotonicNow()) >= bystanderInterval) return true
    return this.#waiting.some(({ highest, own }) => {
      const before = written.marks.find((each) => each.highest.service === highest.service)
      if (before === undefined || own !== before.own) return true
      if (this.#hasReplica(highest.service)) return highest !== before.highest
      return highest.history !== before.highest.history || highest.epoch !== before.highest.epoch
    })
  }

  async finish(): Promise<void> {
    const written = this.#flush().then(() => this.#flush())
    await Promise.race([written, sleep(finishTimeout, undefined, { ref: false })])
  }

  async #flush(): Promise<void> {
    if (this.#waiting !== undefined) this.#writing ??= this.#replace(this.#waiting)
    await this.#writing
  }

  async #replace(marks: readonly ServiceMarks[]): Promise<void> {
    this.#mayWrite = false
    const record = JSON.stringify({ format: 1, marks })
    try {
      await replaceFile(this.#path, `${record}\n${digestLine(record)}\n`, {
        mode: 0o600,
        survives: "replacement",
      })
      if (this.#waiting === marks) this.#waiting = undefined
      this.#written = { marks, at: monotonicNow() }
      this.#reported = undefined
    } catch (cause) {
      this.#problem = reasonOf(cause)
    }
    this.#writing = undefined
  }
}
