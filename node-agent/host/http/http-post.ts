/**
 * The HTTP client of the agent, qnetd and all commands. A request has a deadline, a limit for the size of the
 * response and a word for each kind of failure.
 *
 * Uses Node's own client on the connections of a `Pool`. The package undici would add 24 MB of memory to this
 * process (measured: 88 instead of 64 MB).
 */
import type { ClientRequest, IncomingMessage } from "node:http"
import type { LookupFunction, Socket } from "node:net"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { type AdjustedInstant, after, type Millis } from "../../../protocol/units.ts"
import type { PostFault } from "../../status/report/witness-faults.ts"
import { monotonicNow } from "../kernel/clock.ts"
import type { CertificateExpiry } from "./certificate-expiry.ts"
import {
  type Connection,
  Dialer,
  type DialerOptions,
  type FirstHop,
  type SourceChoice,
  type Trust,
  userAgent,
} from "./dialer.ts"
import { faultOf } from "./faults.ts"
import { http } from "./node-http.ts"
import { Pool, timeLeft } from "./pool.ts"

/**
 * A reply is a few KB, plus a checkpoint ("memo") for each quorum lease. A larger response is not from a
 * witness.
 */
export const answerBytesMax = 256 * 1024
/** In ms after the timeout of a request. */
const lateAnswerTimeout = 10_000

export interface HttpAnswer {
  readonly status: number
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

export interface HttpQuestion {
  readonly method: string
  readonly url: string
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | Uint8Array
  readonly signal?: AbortSignal | undefined
  /** Replaces `answerBytesMax`. */
  readonly bytesMax?: number
  /** Receives a response that arrives after the request was reported as timed out. */
  readonly onLateAnswer?: (answer: HttpAnswer) => void
}

/** Replaces the system resolver, and may reject addresses. */
export type Lookup = LookupFunction

type Outcome = Result<HttpAnswer, PostFault>

export class HttpClient {
  readonly #dialer: Dialer
  readonly #pools = new Map<string, Pool>()
  #isClosed = false
  /** The address that was last reached: the server, or a proxy. */
  remoteAddress: string | undefined
  /** The local address of the latest connection that succeeded. */
  source: string | undefined

  constructor(options: DialerOptions = {}) {
    this.#dialer = new Dialer(options)
  }

  /** The subjectAltName of the last certificate that was refused. */
  get refusedNames(): string | undefined {
    return this.#dialer.refusedNames
  }

  /** Replaces the given parts, for new connections. */
  trust(trust: Trust): void {
    this.#dialer.trust(trust)
  }

  preferSource(choice: SourceChoice): void {
    this.#dialer.sourceFor = choice
  }

  firstHopTo(url: URL): FirstHop {
    return this.#dialer.firstHopTo(url)
  }

  /** Keeps a connection to this server open, and to no other. That costs no request. */
  keepReady(url: URL | undefined): void {
    const wanted = url && this.#poolFor(url)
    for (const pool of this.#pools.values()) pool.keepSpare(pool === wanted)
  }

  /**
   * Checks that a server is reachable by the same path as requests: opens a new connection, and keeps it for
   * the next request. Returns the fault, if any.
   */
  async connect(url: URL, timeout: Millis): Promise<PostFault | undefined> {
    const opened = await this.#poolFor(url).renew(after(monotonicNow(), timeout))
    if (opened.kind === "error") return opened.error
    this.#noteAddresses(opened.value.socket)
    return undefined
  }

  /** Reads the dates of the server's certificates in a handshake of its own. */
  certificateExpiry(
    url: URL,
    signal: AbortSignal,
  ): Promise<Result<CertificateExpiry | undefined, PostFault>> {
    return this.#dialer.certificateExpiry(url, signal)
  }

  /**
   * Returns the response regardless of its status, and never follows a redirect. Retries once if an idle
   * connection had been closed.
   */
  async ask(question: HttpQuestion, timeout: AdjustedInstant, mayRetry = true): Promise<Outcome> {
    const pool = this.#poolFor(new URL(question.url))
    const taken = await pool.take(timeout, question.signal)
    if (taken.kind === "error") return taken
    const sentAt = monotonicNow()
    const { outcome, isAnswered } = await this.#exchange(pool, taken.value, question, timeout)
    if (outcome.kind === "ok") return outcome
    pool.discardIdle(sentAt)
    const isStale = taken.value.wasIdle && !isAnswered && outcome.error === "connection-lost"
    return isStale && mayRetry && !this.#isClosed ? await this.ask(question, timeout, false) : outcome
  }

  /** Ends all requests and connections. */
  close(): void {
    this.#isClosed = true
    for (const pool of this.#pools.values()) pool.close()
  }

  #poolFor(url: URL): Pool {
    if (url.protocol !== "https:" && url.protocol !== "http:")
      throw new Error(`expected an https:// or http:// URL, found ${url.protocol}`)
    const pool = this.#pools.get(url.origin) ?? new Pool(new URL(url.origin), this.#dialer)
    this.#pools.set(url.origin, pool)
    return pool
  }

  #noteAddresses({ remoteAddress, localAddress }: Socket): void {
    this.remoteAddress = remoteAddress
    this.source = localAddress
  }

  #exchange(
    pool: Pool,
    connection: Connection,
    question: HttpQuestion,
    timeout: AdjustedInstant,
  ): Promise<{ readonly outcome: Outcome; readonly isAnswered: boolean }> {
    const { socket, forwarder } = connection
    const { onLateAnswer, bytesMax = answerBytesMax } = question
    return new Promise((resolve) => {
      const request = requestOn(connection, question)
      let isAnswered = false
      let isLate = false
      const finish = (outcome: Outcome): void => {
        clearTimeout(timer)
        resolve({ outcome, isAnswered })
        if (outcome.kind === "error") request.destroy()
        else if (isLate) onLateAnswer?.(outcome.value)
      }
      let timer = setTimeout(() => {
        if (onLateAnswer === undefined) return finish(err("timeout"))
        isLate = true
        resolve({ outcome: err("timeout"), isAnswered })
        timer = setTimeout(() => finish(err("timeout")), lateAnswerTimeout)
      }, timeLeft(timeout))
      request.on("error", (cause) => finish(err(faultOf(cause))))
      request.on("upgrade", () => finish(err("connection-lost")))
      request.on("response", (response) => {
        const { statusCode = 0 } = response
        isAnswered = true
        this.#noteAddresses(socket)
        if (forwarder !== undefined && statusCode === 407) return finish(err("proxy-password"))
        // After a server has moved, its old address may continue to answer with errors.
        socket.once("free", () =>
          (statusCode < 300 || connection.isCurrent()) && !connection.hasBetterSource()
            ? pool.release(connection)
            : socket.destroy(),
        )
        collect(response, bytesMax, finish)
      })
      request.end(question.body)
    })
  }
}

/** Destroys the connection and throws if the method or a header is invalid. */
function requestOn({ socket, forwarder }: Connection, question: HttpQuestion): ClientRequest {
  const { method, headers, body, signal } = question
  const { origin, host, pathname, search, username, password } = new URL(question.url)
  try {
    const auth = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`
    return http.request({
      method,
      signal,
      path: `${forwarder === undefined ? "" : origin}${pathname}${search}`,
      auth: auth === ":" ? undefined : auth,
      createConnection: () => socket,
      headers: {
        host,
        connection: "keep-alive",
        ...userAgent,
        ...forwarder?.headers,
        ...headers,
        ...((method !== "GET" || body.length > 0) && { "content-length": Buffer.byteLength(body) }),
      },
    })
  } catch (cause) {
    socket.destroy()
    throw cause
  }
}

function collect(response: IncomingMessage, bytesMax: number, finish: (outcome: Outcome) => void): void {
  const status = response.statusCode ?? 0
  const headers = Object.fromEntries(
    Object.entries(response.headers).map(([name, each]) => [name, `${each}`]),
  )
  const chunks: Buffer[] = []
  let length = 0
  response.on("data", (chunk: Buffer) => {
    length += chunk.length
    if (length > bytesMax) finish(err("oversized"))
    else chunks.push(chunk)
  })
  response.on("error", () => finish(err("connection-lost")))
  response.on("end", () => {
    if (!response.complete) finish(err("connection-lost"))
    else if (length <= bytesMax) finish(ok({ status, headers, body: Buffer.concat(chunks).toString("utf8") }))
  })
}
