/**
 * Passes the direct pages between the nodes of a site (SPEC A31). A node asks a peer when either has news for
 * the other, and when the peer returns. It does no I/O itself, so the simulator runs it too.
 */
import { createHash } from "node:crypto"
import * as v from "valibot"
import { parseJsonAs } from "../../../protocol/json.ts"
import { type NodeId, nodeId } from "../../../protocol/units.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import { type SharedPage, sharedPageSchema } from "../../paging/shared/pages.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { ReceiverQuestion } from "./requests.ts"

export type PagesQuestion = Extract<ReceiverQuestion, { kind: "pages" }>

interface PageExchangeOptions {
  readonly pages: () => readonly SharedPage[]
  readonly merge: (pages: readonly SharedPage[]) => void
  readonly ask: (
    to: NodeId,
    question: PagesQuestion,
    done: (result: CommandResult | undefined) => void,
  ) => void
}

const answerSchema = v.object({ digest: v.string(), pages: v.array(v.unknown()) })
/** An answer has room for 250,000 characters, and escapes make at most three of a byte. */
const answerBytesMax = 80_000
/** In calls of `see`. An older agent answers with an error, and so does one that is starting. */
const pauseMax = 60

interface Peer {
  /** This node's digest as the peer knows it, and the peer's at the last fetch. */
  told: string
  fetched: string
  hasNews: boolean
  isAsking: boolean
  failures: number
  pause: number
}

export class PageExchange {
  readonly #options: PageExchangeOptions
  /** Only those that are alive. */
  #peers = new Map<NodeId, Peer>()
  #digested: { readonly pages: readonly SharedPage[]; readonly digest: string } = { pages: [], digest: "" }

  constructor(options: PageExchangeOptions) {
    this.#options = options
  }

  /** To be called about once a second. */
  see({ node, peers }: NodeStatus): void {
    const fresh = { told: "", fetched: "", hasNews: false, isAsking: false, failures: 0, pause: 0 }
    const alive = peers.filter(({ state, site }) => state === "alive" && site === node.site)
    this.#peers = new Map(alive.map(({ id }) => [nodeId(id), this.#peers.get(nodeId(id)) ?? { ...fresh }]))
    for (const peer of this.#peers.values()) peer.pause = Math.max(0, peer.pause - 1)
    this.spread()
  }

  /** To be called when the pages may have changed. */
  spread(): void {
    for (const [id, peer] of this.#peers)
      if (!peer.isAsking && peer.pause === 0 && (peer.hasNews || peer.told !== this.#digest))
        this.#ask(id, peer)
  }

  answer(
    from: NodeId,
    { digest, fetched }: PagesQuestion,
  ): v.InferOutput<typeof answerSchema> | { error: string } {
    const peer = this.#peers.get(from)
    if (peer === undefined) return { error: "this node does not see the asking node yet" }
    if (digest !== this.#digest && digest !== peer.fetched) {
      peer.hasNews = true
      peer.pause = 0
      this.spread()
    }
    const pages: SharedPage[] = []
    let room = [digest, fetched].includes(this.#digest) ? 0 : answerBytesMax
    for (const page of this.#options.pages()) {
      const bytes = Buffer.byteLength(JSON.stringify(page))
      if (bytes > room) continue
      room -= bytes
      pages.push(page)
    }
    return { digest: this.#digest, pages }
  }

  #ask(id: NodeId, peer: Peer): void {
    peer.isAsking = true
    peer.hasNews = false
    peer.told = this.#digest
    this.#options.ask(id, { kind: "pages", digest: peer.told, fetched: peer.fetched }, (result) => {
      const answer = result?.kind === "done" ? parseJsonAs(answerSchema, result.message) : undefined
      peer.isAsking = false
      peer.failures = answer === undefined ? peer.failures + 1 : 0
      peer.pause = Math.min(peer.failures, pauseMax)
      if (answer === undefined) peer.hasNews = true
      else {
        peer.fetched = answer.digest
        const read = answer.pages.map((page) => v.safeParse(sharedPageSchema, page))
        this.#options.merge(read.flatMap((page) => (page.success ? [page.output] : [])))
        this.spread()
      }
    })
  }

  /** Empty without pages, so a site that has never paged asks nothing. */
  get #digest(): string {
    const pages = this.#options.pages()
    if (pages !== this.#digested.pages) {
      const stages = pages
        .map(({ id, stage }) => id + stage)
        .sort()
        .join()
      this.#digested = { pages, digest: stages && createHash("sha256").update(stages).digest("base64url") }
    }
    return this.#digested.digest
  }
}
