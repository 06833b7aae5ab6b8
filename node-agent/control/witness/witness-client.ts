/**
 * Sends this node's summaries to the witness for the core: signs them, posts them and verifies the replies.
 * Each post results in one event by its timeout, with one word as the reason if it failed. A reply that
 * arrives later is passed on too, because a lease is measured from when its claim was sent.
 */

import { existsSync } from "node:fs"
import { join } from "node:path"
import * as v from "valibot"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { parseJsonAs } from "../../../protocol/json.ts"
import { oneLine } from "../../../protocol/printable.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { type AdjustedInstant, after, type Millis } from "../../../protocol/units.ts"
import { ownHostHeader } from "../../../protocol/witness/place.ts"
import {
  encodePost,
  parsePostReplies,
  type Reply,
  type Summary,
} from "../../../protocol/witness/summaries.ts"
import { keyRefusals } from "../../core/quorum/witness-trouble.ts"
import { readAuthorities } from "../../host/files/authorities.ts"
import type { NodeKey } from "../../host/files/key.ts"
import { addressFileName } from "../../host/http/addresses.ts"
import { mayNeedAuthority } from "../../host/http/certificate-fault.ts"
import type { FirstHop, SourceChoice } from "../../host/http/dialer.ts"
import { type HttpAnswer, HttpClient } from "../../host/http/http-post.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { isPinned } from "../../host/witness/certificate-pin.ts"
import { Documents } from "../../host/witness/documents.ts"
import { edgeFault } from "../../host/witness/edge-fault.ts"
import type { EdgeFault, WitnessFault } from "../../status/report/witness-faults.ts"
import type { Log } from "../log-writer.ts"
import type { ControlEffect, ControlEvent } from "../messages.ts"
import { AnswerTimes } from "./answer-times.ts"
import { CertificateWatch } from "./certificate-watch.ts"
import { PassKeeper } from "./pass.ts"
import { onDifferentInterfaces } from "./route.ts"
import { UplinkWatch } from "./uplink-watch.ts"

export interface WitnessClientOptions {
  readonly config: Pick<ClusterConfig, "name" | "witness" | "sites"> & Partial<Pick<ClusterConfig, "nodes">>
  readonly self: Pick<NodeConfig, "site"> & Partial<Pick<NodeConfig, "id">>
  /** `undefined` if the key file cannot be used. Every post then fails. */
  readonly key: NodeKey | undefined
  /** Reads the key file again, because an operator may have replaced it (SPEC LC15). */
  readonly readKey?: () => NodeKey | undefined
  /** File with the certificates of a private CA. It need not exist yet. */
  readonly authorityFile: string | undefined
  /** Where the witness's addresses and the node's pass are kept over a restart. */
  readonly stateDirectory?: string
  readonly emit: (event: ControlEvent) => void
  readonly log: Log
}

/** Maximum concurrent posts. One is sent per renewal, and a timeout lasts several renewals. */
export const postsMax = 8
/** In ms. */
const handshakeTimeout = 20_000
/** A region, a jurisdiction and an airport code take about half of this. */
const locationCharactersMax = 80

export class WitnessClient {
  readonly #emit: WitnessClientOptions["emit"]
  /** Why posting is impossible while there is no URL. */
  #unable: "no-witness" | "no-key" = "no-witness"
  #documents: Documents | undefined
  #key: NodeKey | undefined
  readonly #readKey: WitnessClientOptions["readKey"]
  #config: WitnessClientOptions["config"]
  readonly #self: WitnessClientOptions["self"]
  #url: URL | undefined
  readonly #authorityFile: string | undefined
  readonly #http: HttpClient
  readonly #pass: PassKeeper
  #watch: UplinkWatch | undefined
  #certificateWatch: CertificateWatch | undefined
  /** The content of the CA file, as it was last read. */
  #authorities: readonly string[]
  readonly #log: Log
  #posts = 0
  /** The last answer came from a Worker at Cloudflare, and not from the edge or through a tunnel. */
  #isAtCloudflare = false
  /** Why the edge refused the last post, if it did. */
  #edgeFault: EdgeFault | undefined
  #lastRefusal = ""
  #route = { addresses: "", isApart: false }
  /** The location that the witness reports, for display. `undefined` before the first reply. */
  location: string | undefined
  #answerTimes = new AnswerTimes()

  constructor({
    config,
    self,
    key,
    readKey,
    authorityFile,
    stateDirectory,
    emit,
    log,
  }: WitnessClientOptions) {
    this.#emit = emit
    this.#log = log
    this.#self = self
    this.#authorityFile = authorityFile
    this.#authorities = this.#readAuthorities()
    this.#http = new HttpClient({
      authorities: this.#authorities,
      addressFile: stateDirectory && join(stateDirectory, addressFileName),
    })
    this.#pass = new PassKeeper(stateDirectory)
    this.#key = key
    this.#readKey = readKey
    this.#config = config
    this.#take(config)
  }

  /** Switches to the witness of a new configuration. Posts in progress finish with the old one. */
  configure(config: WitnessClientOptions["config"]): void {
    const previous = this.#url?.href
    this.#take(config)
    if (this.#url?.href === previous) return
    this.location = undefined
    this.#answerTimes = new AnswerTimes()
    this.#isAtCloudflare = false
    this.#edgeFault = undefined
    this.#watch?.close()
    this.#watch = undefined
    this.watch()
  }

  #take(config: WitnessClientOptions["config"]): void {
    this.#config = config
    const { witness } = config
    const key = this.#key
    this.#unable = witness === undefined ? "no-witness" : "no-key"
    const isAble = witness !== undefined && key !== undefined
    this.#url = isAble ? summariesUrl(config, this.#self) : undefined
    this.#documents = isAble ? new Documents(config, witness.publicKey, key) : undefined
    const keys = witness === undefined ? [] : [witness.publicKey]
    this.#http.trust({ isPinned: (certificate) => isPinned(certificate, keys) })
    this.#http.keepReady(this.#url)
  }

  /** Reports from now on whether the witness can be reached, also while there is nothing to post. */
  watch(): void {
    const url = this.#url
    this.#watchCertificate(url)
    if (url === undefined) {
      if (this.#unable === "no-key") this.#emit({ kind: "uplink-checked", problem: "no-key" })
      return
    }
    this.#watch = new UplinkWatch({
      attempt: async (timeout) => {
        const fault = await this.checkPath(timeout)
        if (fault === undefined) this.#noteRoute()
        // The next attempt with a new CA file would be half a minute away.
        return mayNeedAuthority(fault) && this.#reloadAuthorities() ? await this.checkPath(timeout) : fault
      },
      report: (problem) => this.#emit({ kind: "uplink-checked", problem }),
    })
    this.#watch.start()
  }

  #watchCertificate(url: URL | undefined): void {
    const previous = this.#certificateWatch
    previous?.close()
    const report = (warning: string | undefined): void => this.#emit({ kind: "certificate-checked", warning })
    if (url?.protocol !== "https:") {
      this.#certificateWatch = undefined
      // A warning about the previous witness ends.
      if (previous !== undefined) report(undefined)
      return
    }
    const inspect = () => {
      // A renewed CA certificate must end the warning while the old one is still accepted.
      this.#reloadAuthorities()
      return this.#http.certificateExpiry(url, AbortSignal.timeout(handshakeTimeout))
    }
    this.#certificateWatch = new CertificateWatch({ inspect, report })
  }

  /**
   * Tests the path without a post. A tunnel or reverse proxy accepts connections even if nothing is behind
   * it, so only an answer proves the path. A request to a Worker costs quota, so Cloudflare itself is asked.
   */
  async checkPath(timeout: Millis): Promise<WitnessFault | undefined> {
    const url = this.#url
    if (url === undefined) return this.#unable
    const deadline = after(monotonicNow(), timeout)
    const get = (path: string) =>
      this.#http.ask({ method: "GET", url: new URL(path, url).href, headers: {}, body: "" }, deadline)
    if (url.protocol === "https:" && this.#isAtCloudflare) {
      const fault = await this.#http.connect(url, timeout)
      if (fault !== undefined) return fault
      // The handshake may have ended at a proxy. Cloudflare's edge answers this path without the Worker.
      const traced = await get("/cdn-cgi/trace")
      if (traced.kind === "error") return traced.error
      if (traced.value.headers["cf-ray"] !== undefined) return undefined
    }
    const answer = await get("../../health")
    if (answer.kind === "error") return answer.error
    this.#noteHost(answer.value)
    // The quota covers all routes, but the edge's rules may let only the posts pass.
    const edge = edgeFault(answer.value)
    if (edge !== undefined && (edge === "cloudflare-quota" || edge === this.#edgeFault)) return edge
    // A proxy may forward the posts and refuse this route. It reports a dead upstream as a server error.
    return answer.value.status < 500 ? undefined : `http-${answer.value.status}`
  }

  #noteHost(answer: HttpAnswer): void {
    const isServed =
      answer.status < 500 ? edgeFault(answer) === undefined : refusalIn(answer.body) !== undefined
    this.#isAtCloudflare =
      isServed && answer.headers["cf-ray"] !== undefined && answer.headers[ownHostHeader] === undefined
  }

  /** Emits its outcome, at the latest at the instant `timeout`. */
  async post({ post, summary, timeout }: Extract<ControlEffect, { kind: "post-summary" }>): Promise<void> {
    const sent = monotonicNow()
    const replied = (reply: Reply): void => {
      this.#answerTimes.note(sent, monotonicNow())
      this.#watch?.answered()
      this.#emit({ kind: "witness-replied", post, reply })
      this.#noteRoute()
    }
    const answer = await this.#ask(summary, timeout, replied)
    if (answer.kind === "ok") return replied(answer.value)
    this.#watch?.failed()
    this.#emit({ kind: "witness-failed", post, reason: answer.error })
  }

  /** Tells the core when the witness starts or stops being reached over another interface than the ring. */
  #noteRoute(): void {
    const link = this.#config.nodes?.find(({ id }) => id === this.#self.id)?.links[0]?.host
    const { source } = this.#http
    const addresses = `${link} ${source}`
    if (link === undefined || source === undefined || addresses === this.#route.addresses) return
    const isApart = onDifferentInterfaces(link, source)
    if (isApart !== this.#route.isApart) this.#emit({ kind: "uplink-checked", problem: undefined, isApart })
    this.#route = { addresses, isApart }
    this.checkRoutes?.()
  }

  /** Called when the witness was reached from another local address than before. */
  protected checkRoutes?(): void

  protected preferSource(choice: SourceChoice): void {
    this.#http.preferSource(choice)
  }

  protected get firstHop(): (FirstHop & { readonly lastSource: string | undefined }) | undefined {
    return this.#url && { ...this.#http.firstHopTo(this.#url), lastSource: this.#http.source }
  }

  /** How long the last answers took, in ms. The slowest is first. */
  get answerTimes(): readonly number[] {
    return this.#answerTimes.slowestFirst
  }

  /** The address of the last connection. `undefined` before the first. */
  get address(): string | undefined {
    return this.#http.remoteAddress
  }

  close(): void {
    this.#watch?.close()
    this.#certificateWatch?.close()
    this.#http.close()
  }

  async #ask(
    summary: Summary,
    timeout: AdjustedInstant,
    onLateReply: (reply: Reply) => void,
  ): Promise<Result<Reply, WitnessFault>> {
    // A configuration change may replace them, or remove the witness, while the post is in progress.
    const documents = this.#documents
    if (documents === undefined) return err(this.#unable)
    const body = encodePost([await documents.sign(summary)], documents.witnessKey)
    const read = async (answer: HttpAnswer): Promise<Result<Reply, WitnessFault>> => {
      const document = this.#documentIn(answer)
      const reply = document.kind === "ok" ? await documents.verify(document.value, summary) : document
      if (reply.kind === "ok") this.#pass.answered(answer.headers)
      return reply
    }
    const answer = await this.#post(body, timeout, async (late) => {
      const reply = await read(late)
      if (reply.kind === "ok") onLateReply(reply.value)
    })
    return answer.kind === "ok" ? await read(answer.value) : answer
  }

  #readAuthorities(): readonly string[] {
    if (this.#authorityFile === undefined || !existsSync(this.#authorityFile)) return []
    const read = readAuthorities(this.#authorityFile)
    if (read.kind === "ok") return read.value
    this.#log("error", "witness-authority-unusable", { reason: read.error })
    return []
  }

  /** An operator may have created or replaced the CA file. Returns whether it has changed. */
  #reloadAuthorities(): boolean {
    const authorities = this.#readAuthorities()
    // A file that is being replaced must not cost the trust that the node has.
    if (authorities.length === 0 || authorities.join() === this.#authorities.join()) return false
    this.#authorities = authorities
    this.#http.trust({ authorities })
    return true
  }

  async #post(
    body: string,
    timeout: AdjustedInstant,
    onLateAnswer: (answer: HttpAnswer) => void,
  ): Promise<Result<HttpAnswer, WitnessFault>> {
    if (this.#url === undefined) return err(this.#unable)
    if (this.#posts >= postsMax) return err("busy")
    const headers = { "content-type": "application/json", ...this.#pass.next() }
    const question = { method: "POST", url: this.#url.href, headers, body, onLateAnswer }
    this.#posts += 1
    const answer = await this.#http.ask(question, timeout)
    this.#posts -= 1
    if (answer.kind === "error" && mayNeedAuthority(answer.error)) this.#reloadAuthorities()
    return answer
  }

  /** The signed reply to one summary, not yet verified. */
  #documentIn(answer: HttpAnswer): Result<string, WitnessFault> {
    this.#noteHost(answer)
    this.#edgeFault = edgeFault(answer)
    const { status, headers, body: text } = answer
    const location = headers["witness-location"]
    if (location !== undefined) this.location = oneLine(location).slice(0, locationCharactersMax)
    if (status !== 200) {
      const refusal = refusalIn(text)
      return err<WitnessFault>(
        refusal === undefined ? (this.#edgeFault ?? `http-${status}`) : this.#refused(refusal),
      )
    }
    const replies = parsePostReplies(text)
    if (replies.kind === "error") return err("garbage")
    const [reply] = replies.value
    if (reply === undefined) return err("garbage")
    return reply.kind === "signed" ? ok(reply.document) : err(this.#refused(reply))
  }

  /**
   * The core uses the reason's word. The message may name a wrong field, so it is logged whenever it changes.
   */
  #refused({ reason, message }: Refusal): WitnessFault {
    if (message !== this.#lastRefusal) this.#log("warn", "witness-refused", { reason, message })
    this.#lastRefusal = message
    if (keyRefusals.includes(reason)) this.#renewKey()
    return reason === "quota-exceeded" ? "cloudflare-quota" : `refused:${reason}`
  }

  /** Reloads the key file, so that the next post is signed with the current key. */
  #renewKey(): void {
    const key = this.#readKey?.()
    if (key === undefined || key.publicKey === this.#key?.publicKey) return
    this.#log("info", "node-key-changed", { publicKey: key.publicKey })
    this.#key = key
    this.#take(this.#config)
  }
}

function summariesUrl(
  { name, sites, witness }: WitnessClientOptions["config"],
  self: WitnessClientOptions["self"],
): URL | undefined {
  const base = sites.find((site) => site.name === self.site)?.witnessUrl ?? witness?.url
  if (base === undefined) return undefined
  const root = base.endsWith("/") ? base : `${base}/`
  return new URL(`v1/clusters/${encodeURIComponent(name)}/summaries`, root)
}

interface Refusal {
  readonly reason: string
  readonly message: string
}

/**
 * Reads the witness's refusal, `{"error": {"reason", "message"}}`. `undefined` if another program, such as a
 * proxy, answered.
 */
function refusalIn(body: string): Refusal | undefined {
  return parseJsonAs(refusalSchema, body)?.error
}

const refusalSchema = v.object({
  error: v.object({
    reason: v.pipe(v.string(), v.regex(/^[a-z0-9-]{1,64}$/)),
    message: v.pipe(v.string(), v.maxLength(1_000), v.transform(oneLine)),
  }),
})
