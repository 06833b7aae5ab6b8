/**
 * Finds the members that should page a problem and cannot, so that the next member does (SPEC A23.6). A
 * member is asked only while this node leaves a page to it.
 */
import { parseJson } from "../../../protocol/json.ts"
import type { ExchangeOptions } from "./exchange.ts"
import type { ListAnswer, ReceiverQuestion } from "./requests.ts"

/** In ms. */
const askInterval = 15_000

export class Senders {
  /** The members that have no receiver that works. */
  readonly unable = new Set<string>()
  readonly #askedAt = new Map<string, number>()
  readonly #options: Pick<ExchangeOptions, "ask" | "config">

  constructor(options: Pick<ExchangeOptions, "ask" | "config">) {
    this.#options = options
  }

  /** `now` is a reading of the monotonic clock. */
  async check(reliedOn: readonly string[], now: number): Promise<void> {
    for (const { id, name } of this.#options.config().nodes) {
      if (!reliedOn.includes(name)) this.unable.delete(name)
      else if (now - (this.#askedAt.get(name) ?? Number.NEGATIVE_INFINITY) >= askInterval) {
        this.#askedAt.set(name, now)
        const question: ReceiverQuestion = { kind: "receivers-list" }
        const result = await this.#options.ask(id, JSON.stringify(question))
        if (result?.kind === "done" && parseJson<ListAnswer>(result.message)?.can_page === false)
          this.unable.add(name)
      }
    }
  }
}
