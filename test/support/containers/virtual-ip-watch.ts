/**
 * Watches a web server at a virtual IP from two sides. A client records which node answers. And because a client
 * sees only one of two owners, the nodes themselves are sampled every 10 ms.
 */
import { join } from "node:path"
import { Child } from "../cluster/child.ts"
import { now, waitFor } from "../cluster/waiting.ts"
import { NewLines } from "../new-lines.ts"
import type { Container } from "./container.ts"
import type { Containers } from "./containers.ts"

interface Answer {
  readonly at: number
  readonly node: string
}

/** Whether a node has something that only one may have. */
export type Has = (node: Container) => boolean

/** A node serves steadily once it has given this many answers in a row. */
const steadyAnswers = 50

export class VirtualIpWatch {
  readonly #containers: Containers
  readonly #address: string
  readonly #logFile: string
  readonly #lines: NewLines
  readonly #answers: Answer[] = []
  readonly #overlaps = new Set<string>()
  #client: Child | undefined
  #sampler: NodeJS.Timeout | undefined

  constructor(containers: Containers, address: string, logFile: string) {
    this.#containers = containers
    this.#address = address
    this.#logFile = logFile
    this.#lines = new NewLines(logFile)
  }

  /** `exclusive` names what else, besides the address, no two nodes may have. */
  start(exclusive: Readonly<Record<string, Has>> = {}): void {
    const client = [process.execPath, join(import.meta.dirname, "web-client.ts"), `http://${this.#address}`]
    const program = [...this.#containers.outside, ...client]
    this.#client = new Child({ name: "the client", logFile: this.#logFile, program })
    const hasAddress: Has = (node) => node.peek("net/fib_trie")?.includes(`-- ${this.#address}\n`) === true
    this.#sampler = setInterval(() => {
      for (const [what, has] of Object.entries({ [this.#address]: hasAddress, ...exclusive })) {
        const [first, second] = this.#containers.all.filter(has)
        // The first is asked again, because it may have handed over between the two samples.
        if (first !== undefined && second !== undefined && has(first)) this.#overlaps.add(what)
      }
    }, 10)
  }

  /** What two nodes have had at once since the last call. */
  takeOverlaps(): readonly string[] {
    const found = [...this.#overlaps]
    this.#overlaps.clear()
    return found
  }

  async servedBy(node: string): Promise<void> {
    const from = now()
    const what = `${node} serves the client`
    await waitFor({ what, limit: 120_000, interval: 100 }, () => {
      const latest = this.#read().slice(-steadyAnswers)
      const own = latest.filter((answer) => answer.node === node && answer.at > from)
      return own.length === steadyAnswers || undefined
    })
  }

  /** The longest time in ms between two answers, of which the later came after `from`. */
  gapSince(from: number): number {
    return this.#read().reduce(
      (longest, { at }, index, all) => (at > from ? Math.max(longest, at - (all[index - 1]?.at ?? from)) : 0),
      0,
    )
  }

  async end(): Promise<void> {
    clearInterval(this.#sampler)
    await this.#client?.kill()
  }

  #read(): readonly Answer[] {
    for (const line of this.#lines.next()) {
      const [at, node = ""] = line.split(" ")
      this.#answers.push({ at: Number(at), node })
    }
    return this.#answers
  }
}
