/** Tells the core how far the local instance is: its position as a replica, and its progress as primary. */
import { setTimeout as sleep } from "node:timers/promises"
import type { Millis } from "../../../../protocol/units.ts"
import { commitWaits, type InstanceNote, type InstanceReport } from "../../../core/step/replica.ts"
import type { DriverContext } from "../../../resources/context.ts"
import type { ReplicaResource } from "../../../resources/replica.ts"
import { detailsReporter } from "./details.ts"
import type { InstanceJobs } from "./instance-jobs.ts"

/** Time in ms between progress reports of a primary. They reveal a replica that falls behind. */
const progressInterval = 250

/** Time in ms until an instance that gave no position is asked again. */
const positionRetry = 1_000

interface Keeper extends Pick<DriverContext, "nodes">, Pick<InstanceJobs, "verified"> {
  role(): "stopped" | "replica" | "primary" | "ended"
  hasPrimary(): boolean
  isOpen(): boolean
  report(reported: InstanceReport): void
}

export class InstanceReporter {
  /** The offset in the latest progress report of this promotion. */
  offset: number | undefined
  /** A later resource has failed to start, so no commit is worth giving up the way back (SPEC RS41.2). */
  hasStartFailed = false
  readonly details: () => Promise<void>
  readonly #replica: ReplicaResource
  readonly #keeper: Keeper
  /** The in-sync set about which the core has last asked. */
  #asked: string | undefined
  #promotions = 0
  #isCommitWaiting = false

  constructor(replica: ReplicaResource, interval: Millis, keeper: Keeper) {
    this.#replica = replica
    this.#keeper = keeper
    this.details = detailsReporter(replica, interval, keeper.report)
  }

  get notes(): readonly InstanceNote[] {
    const isShown = this.#isCommitWaiting && !this.hasStartFailed && this.#keeper.role() === "primary"
    return isShown ? [{ topic: commitWaits, effect: "info", text: "a commit waits for a replica" }] : []
  }

  /** Retries until the instance answers, or the core asks about another set. */
  async position(set = this.#asked): Promise<void> {
    this.#asked = set
    while (set !== undefined && this.#asked === set && this.#keeper.role() === "replica") {
      const position = await this.#replica.position(this.#keeper.hasPrimary()).catch(() => undefined)
      if (this.#asked !== set || this.#keeper.role() !== "replica") return
      if (position !== undefined)
        return this.#keeper.report({ kind: "position", set, position: this.#keeper.verified(position) })
      await sleep(positionRetry)
    }
  }

  /** Reports until the role changes or a later promotion takes over the reporting. */
  async progress(epoch: string | undefined): Promise<void> {
    this.#promotions += 1
    const promotion = this.#promotions
    this.offset = undefined
    this.#isCommitWaiting = false
    this.hasStartFailed = false
    while (this.#keeper.role() === "primary" && promotion === this.#promotions) {
      const progress = await this.#replica.progress(epoch).catch(() => undefined)
      if (progress !== undefined && this.#keeper.role() === "primary") {
        const { isCommitWaiting = false, ...reported } = progress
        this.#isCommitWaiting = isCommitWaiting
        this.offset = Math.max(reported.offset, this.offset ?? 0)
        const known = reported.replicas.flatMap(({ name, ...reached }) => {
          const node = this.#keeper.nodes().find((each) => each.name === name)?.id
          return node === undefined ? [] : [{ node, ...reached }]
        })
        const openEpoch = this.#keeper.isOpen() ? epoch : undefined
        this.#keeper.report({ kind: "progress", ...reported, replicas: known, openEpoch })
      }
      await this.details()
      await sleep(this.#replica.progressInterval ?? progressInterval)
    }
  }
}
