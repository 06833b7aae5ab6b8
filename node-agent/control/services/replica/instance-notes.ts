/** Reports the notes about the local instance to the core: the driver's, and why it fails to replicate. */
import { type InstanceNote, startTopics } from "../../../core/step/replica.ts"
import type { ReplicaResource } from "../../../resources/replica.ts"

/** Time in ms between two looks at the driver's notes. */
const interval = 1_000

/** Time in ms for which attempts must fail before that is a fault. Some fail during each failover. */
const failingMin = 10_000

export class InstanceNotes {
  /** A start is in progress. The driver ends one that stands still. */
  isStarting = false
  readonly #timer: NodeJS.Timeout
  readonly #replica: Pick<ReplicaResource, "notes">
  readonly #report: (notes: readonly InstanceNote[]) => void
  #isClosed = false
  #failure: string | undefined
  /** Time in ms since attempts began to fail. */
  #failingFor = 0
  /** Undefined at first, because the core may still have the notes of an earlier control process. */
  #reported: string | undefined

  constructor(replica: Pick<ReplicaResource, "notes">, report: (notes: readonly InstanceNote[]) => void) {
    this.#replica = replica
    this.#report = report
    this.#timer = setInterval(() => {
      if (this.#failure !== undefined) this.#failingFor += interval
      this.reportChanges()
    }, interval).unref()
  }

  reportChanges(): void {
    if (this.#isClosed) return
    const notes = [...this.#failureNotes(), ...(this.#replica.notes?.() ?? [])]
    const text = JSON.stringify(notes)
    if (text !== this.#reported) this.#report(notes)
    this.#reported = text
  }

  /** The outcome of the latest attempt to start the instance and make it follow. */
  noteAttempt(reason: string | undefined): void {
    this.#failure = reason
    if (reason === undefined) this.#failingFor = 0
  }

  close(): void {
    this.#isClosed = true
    clearInterval(this.#timer)
  }

  #failureNotes(): readonly InstanceNote[] {
    if (this.isStarting && this.#failure === undefined)
      return [{ topic: startTopics.recovering, effect: "info", text: "is starting" }]
    if (this.#failure === undefined || this.#failingFor < failingMin) return []
    const fix = "Correct the cause; the agent keeps retrying. Its log has more."
    return [{ topic: startTopics.failing, effect: "slow-failover", text: this.#failure, fix }]
  }
}
