/** A client of databases in the network of a lab, and the acknowledgements it received. */
import { join } from "node:path"
import type { Child } from "../cluster/child.ts"
import { now, waitFor } from "../cluster/waiting.ts"
import type { Machines } from "../machines/machines.ts"
import { longestPause, type Write, Writes } from "./writes.ts"

export interface WatchedPlan {
  readonly machines: Machines
  readonly folder: string
  readonly port: number
  /** Where an application of this database connects. */
  readonly addresses: readonly string[]
  /** Written to as well, because an old primary may still accept writes there. */
  readonly others: readonly string[]
  /** Time in ms between two writes at each address. */
  readonly interval: number
  /** The site of a client beside the one at the third location. It writes other numbers than that one. */
  readonly site?: string
}

/** A write is recent if it was acknowledged within this time in ms. */
const recent = 200
const numbersPerClient = 100_000_000

export class Watched {
  readonly #plan: WatchedPlan
  readonly #writes: Writes
  readonly #client: Child

  /** The table `written` must exist. */
  constructor(plan: WatchedPlan) {
    const { machines, folder, port, addresses, others, interval, site } = plan
    this.#plan = plan
    const suffix = site === undefined ? "" : `-${site}`
    const first = 1 + numbersPerClient * (1 + machines.sites.findIndex(({ name }) => name === site))
    const logFile = join(folder, `writes${suffix}.log`)
    const all = new Set([...addresses, ...others])
    const client = [
      process.execPath,
      join(import.meta.dirname, "client.ts"),
      ...[port, interval, first].map(String),
    ]
    // The client shares the CPUs with everything that it measures.
    const program = ["chrt", "--rr", "60", ...client, ...all]
    this.#client = machines.addGuest(`client${suffix}`, site).startOnNetwork("client", program, logFile)
    this.#writes = new Writes(logFile)
  }

  /** Every write that was acknowledged, wherever it was sent. */
  all(): readonly Write[] {
    if (!this.#client.isRunning)
      throw new Error(`the client ${this.#client.fate}: ${this.#client.lastWords()}`)
    return this.#writes.all()
  }

  /** The longest time in ms after `from` in which an application could not write. */
  pauseSince(from: number): number {
    return longestPause(this.#ofApplication(), from)
  }

  /** Resolves with the last write when an application can write, to a machine other than the old primary. */
  async writing(limit: number, previous?: string): Promise<Write> {
    return await waitFor({ what: "writes are acknowledged", limit }, () => {
      const last = this.all().findLast(({ address }) => this.#plan.addresses.includes(address))
      const isPresent = last !== undefined && now() - last.acknowledged < recent && last.machine !== previous
      return isPresent ? last : undefined
    })
  }

  /** Resolves with the first write of an application that was sent after `from`. */
  async writtenAfter(from: number, limit: number): Promise<Write> {
    return await waitFor({ what: "writes continue", limit, interval: 100 }, () =>
      this.#ofApplication().find(({ sent }) => sent > from),
    )
  }

  /** The last write of an application, if it was sent after `from` and another machine has acknowledged it. */
  writtenElsewhere(machine: string, from: number): Write | undefined {
    const last = this.all().findLast(({ address }) => this.#plan.addresses.includes(address))
    return last !== undefined && last.sent > from && last.machine !== machine ? last : undefined
  }

  /** No writes until `resume`, so that the servers leave the CPUs to others. */
  suspend(): void {
    this.#client.signal("SIGSTOP")
  }

  resume(): void {
    this.#client.signal("SIGCONT")
  }

  async end(): Promise<void> {
    await this.#client.kill()
  }

  #ofApplication(): readonly Write[] {
    return this.all().filter(({ address }) => this.#plan.addresses.includes(address))
  }
}
