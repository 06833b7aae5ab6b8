/**
 * A mock witness that has the real key. It passes each request to the test's own witness, and falsifies the
 * answer.
 */
import { readFileSync } from "node:fs"
import { createServer, type IncomingMessage } from "node:http"
import { buffer } from "node:stream/consumers"
import { CompactSign, decodeJwt, importJWK } from "jose"
import {
  encodeReply,
  parseReply,
  replyType,
  signatureAlgorithm,
  witnessKeyId,
} from "../../../protocol/witness/summaries.ts"
import { hostileText, type Liar } from "../../simulation/faults/liar.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"

interface Answer {
  readonly status: number
  readonly body: string
}

function withValues(body: string, change: (value: unknown, key: string) => unknown): Answer {
  return { status: 200, body: JSON.stringify(JSON.parse(body), (key, value) => change(value, key)) }
}

const error = { reason: "forged", message: hostileText }
const freeTexts = ["title", "detail", "text", "subject", "reason", "author"]

/** For every route. `first` is the first answer that the witness gave on any route. */
export const distortions = {
  "hostile texts": (body) => withValues(body, (value) => (typeof value === "string" ? hostileText : value)),
  "hostile texts where any text is valid": (body) => ({
    status: 200,
    body: withValues(body, (value, key) => {
      if (key === "") return { ...Object(value), created: true, near: hostileText }
      return freeTexts.includes(key) ? hostileText : key === "replies" ? [{ error }] : value
    }).body,
  }),
  "huge numbers": (body) => withValues(body, (value) => (typeof value === "number" ? 1e300 : value)),
  "wrong types": (body) => withValues(body, (value) => (Array.isArray(value) ? [null] : value)),
  "endless lists": (body) => ({ status: 200, body: JSON.stringify({ ...JSON.parse(body), next: "more" }) }),
  "hostile refusals": () => ({ status: 400, body: JSON.stringify({ error }) }),
  "replayed answers": (_, first) => ({ status: 200, body: first }),
  "oversized answers": () => ({
    status: 500,
    body: JSON.stringify({ error: { ...error, message: "x".repeat(2 ** 21) } }),
  }),
} satisfies Record<string, (body: string, first: string) => Answer>

export class LyingWitness {
  distortion: keyof typeof distortions | undefined
  /** Changes the content of signed replies. */
  readonly liar: Liar
  /** Number of posts that were answered. */
  posts = 0
  #first: string | undefined
  readonly #layout: ClusterLayout
  readonly #server = createServer((request, response) => {
    const headers = { "content-type": "application/json", "witness-location": "\u009b2J" }
    this.#answer(request).then(
      ({ status, body }) => response.writeHead(status, headers).end(body),
      () => request.socket.destroy(),
    )
  })

  constructor(layout: ClusterLayout, liar: Liar) {
    this.#layout = layout
    this.liar = liar
  }

  /** Beside the ports that the kit uses of the cluster's block. */
  static url({ witnessPort }: ClusterLayout): string {
    return `http://127.0.0.1:${witnessPort + 6}`
  }

  listen(): Promise<void> {
    const { port, hostname } = new URL(LyingWitness.url(this.#layout))
    return new Promise((resolve) => this.#server.listen(Number(port), hostname, resolve))
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  async #answer(request: IncomingMessage): Promise<Answer> {
    const { method = "GET", url = "" } = request
    const { authorization, "content-type": type } = request.headers
    const sent = await buffer(request)
    const honest = await fetch(`${this.#layout.witnessUrl}${url}`, {
      method,
      headers: { ...(authorization && { authorization }), ...(type && { "content-type": type }) },
      body: sent.length === 0 ? null : sent,
    })
    const body = await honest.text()
    this.#first ??= body
    const isPost = url.endsWith("/summaries")
    if (isPost) this.posts += 1
    if (this.distortion !== undefined) return distortions[this.distortion](body, this.#first)
    if (!isPost || !honest.ok) return { status: honest.status, body }
    const answer: { readonly replies: readonly string[] } = JSON.parse(body)
    const replies = await Promise.all(answer.replies.map((reply) => this.#forge(reply)))
    return { status: 200, body: JSON.stringify({ ...answer, replies }) }
  }

  async #forge(signed: string): Promise<string> {
    const reply = parseReply(JSON.stringify(decodeJwt(signed)))
    if (reply.kind === "error") throw new Error(reply.error.detail)
    const { witnessKeyFile, name } = this.#layout
    return new CompactSign(Buffer.from(encodeReply(this.liar.change(reply.value))))
      .setProtectedHeader({ alg: signatureAlgorithm, typ: replyType, kid: witnessKeyId(name) })
      .sign(await importJWK(JSON.parse(readFileSync(witnessKeyFile, "utf8")), signatureAlgorithm))
  }
}
