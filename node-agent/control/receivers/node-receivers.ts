/** The direct receivers of this node: carries out `alerts add`, `remove` and `test`, and reports faults. */

import { setTimeout as sleep } from "node:timers/promises"
import { reasonOf } from "../../../protocol/result.ts"
import type { NodeId } from "../../../protocol/units.ts"
import { addReceiver, isRelay, noRules } from "../../paging/page.ts"
import type { FileFault, StatusAnswer } from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { DirectPages } from "../direct-pages.ts"
import { faultOf } from "../start-files.ts"
import { type ExchangeOptions, ReceiverExchange } from "./exchange.ts"
import { PageExchange } from "./page-exchange.ts"
import type {
  ChangeAnswer,
  ListAnswer,
  ReceiverQuestion,
  ReceiverRequest,
  SettingsAnswer,
  TestAnswer,
  TestAttempt,
} from "./requests.ts"
import { Senders } from "./senders.ts"
import type { ReceiverStore } from "./store.ts"

/** In ms. No question waits longer for a test, because it blocks the sender's other questions. */
const testWait = 500
/** In ms. Longer than a command waits for a test. */
const testKeepTime = 120_000

export class NodeReceivers {
  readonly #store: ReceiverStore
  readonly exchange: ReceiverExchange
  readonly senders: Senders
  readonly #pageExchange: PageExchange
  readonly #node: string
  readonly #pages: DirectPages
  readonly #tests = new Map<string, Promise<readonly TestAttempt[]>>()

  constructor(node: string, pages: DirectPages, options: ExchangeOptions) {
    this.#node = node
    this.#pages = pages
    this.#store = options.store
    this.senders = new Senders(options)
    this.exchange = new ReceiverExchange(options)
    this.#pageExchange = new PageExchange({
      pages: () => pages.shared,
      merge: (offered) => pages.merge(offered),
      ask: (to, question, done) =>
        void options.ask(to, JSON.stringify(question)).then(done, () => done(undefined)),
    })
    pages.onShared = () => this.#pageExchange.spread()
  }

  /** To be called about once a second. */
  see(status: NodeStatus): void {
    this.exchange.see(status.peers)
    this.#pageExchange.see(status)
  }

  get fileFaults(): readonly FileFault[] {
    const { file, fault } = this.#store
    const { rules } = this.#pages
    return [
      ...faultOf("alerts", rules.file, rules.fault),
      ...faultOf("receivers", file, fault && `${file}: ${fault}`),
    ]
  }

  get status(): Pick<StatusAnswer, "failing_receivers" | "unequal_receivers"> {
    const { failing } = this.#pages
    const { unequal } = this.exchange
    return {
      failing_receivers: failing.length > 0 ? failing : undefined,
      unequal_receivers: unequal.length > 0 ? unequal : undefined,
    }
  }

  /** Never rejects: a failure is an answer with `error`. */
  async answer(request: ReceiverRequest | (ReceiverQuestion & { readonly from: NodeId })): Promise<object> {
    try {
      switch (request.kind) {
        case "receivers-copy":
          return this.exchange.answer(request.from, request)
        case "pages":
          return this.#pageExchange.answer(request.from, request)
        case "receivers-list":
          return this.#list()
        case "receivers-test":
          return await this.#test(request.name, request.id)
        case "settings":
          return { receivers: this.#store.receivers } satisfies SettingsAnswer
        case "add":
          return await this.#add(request)
        case "remove":
          return await this.#remove(request)
      }
    } catch (cause) {
      return { error: reasonOf(cause) }
    }
  }

  #list(): ListAnswer {
    const { digest, receivers } = this.#store
    return {
      digest,
      added: receivers.map(({ name }) => name),
      relays: receivers.filter(isRelay).map(({ name }) => name),
      written: this.#pages.rules.writtenNames,
      can_page: this.#pages.canPage,
    }
  }

  async #add({ settings, isWhole }: ReceiverRequest & { kind: "add" }): Promise<ChangeAnswer> {
    const { receivers } = this.#store
    const kept = isWhole ? receivers.filter(({ name }) => name !== settings.name) : receivers
    const added = addReceiver({ rules: noRules, receivers: kept }, settings, "private-allowed")
    if (added.kind === "error") throw new Error(added.error.join("; "))
    const { receiver } = added.value
    const { name } = receiver
    const before = receivers.find((known) => known.name === name)
    // Also if it is unchanged, so that it wins over an earlier change which this node has missed.
    await this.#store.set(name, receiver)
    if (before === undefined) return { name, change: "added" }
    return { name, change: JSON.stringify(before) === JSON.stringify(receiver) ? "unchanged" : "updated" }
  }

  async #remove({ name, isKnown }: ReceiverRequest & { kind: "remove" }): Promise<ChangeAnswer> {
    const isHere = this.#store.receivers.some((known) => known.name === name)
    if (isHere || isKnown) await this.#store.set(name, undefined)
    return { name, change: isHere ? "removed" : "unchanged" }
  }

  async #test(name: string, id: string): Promise<TestAnswer> {
    if (!this.#tests.has(id)) {
      const tests = this.#pages.testNamed(name, this.#node)
      this.#tests.set(
        id,
        Promise.all(tests).then((attempts) => attempts.flat()),
      )
      setTimeout(() => this.#tests.delete(id), testKeepTime).unref()
    }
    return { attempts: await Promise.race([this.#tests.get(id), sleep(testWait, undefined, { ref: false })]) }
  }
}
