/**
 * Sends the pages that `paging/pager.ts` decides on: reads the alert rules from this node's disk, sends
 * requests and keeps the timer.
 *
 * Runs in the control process, so its problems do not affect the ring. If the rules cannot be read, there are
 * no pages, but the node runs.
 */

import { randomInt } from "node:crypto"
import { lookup as systemLookup } from "node:dns"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { after, elapsed, millis, type WallTime, wallTime } from "../../protocol/units.ts"
import type { PageReport } from "../../protocol/witness/reported-pages.ts"
import { HttpClient, type Lookup } from "../host/http/http-post.ts"
import { monotonicNow, wallNow } from "../host/kernel/clock.ts"
import { referenceOf } from "../paging/conversations.ts"
import type { DirectProblems } from "../paging/listing.ts"
import { observationOf } from "../paging/observation.ts"
import {
  type AlertFile,
  addressed,
  classify,
  type HttpAnswer,
  type HttpRequest,
  type Notification,
  type Receiver,
  type RequestContext,
  refusedAddress,
  refusedTarget,
  requestFor,
  sendMail,
  skipReasonOf,
  testNotifications,
  timeoutOf,
} from "../paging/page.ts"
import {
  idlePager,
  nextDue,
  type Observation,
  observe,
  type Pager,
  type Result,
  type Setting,
  settled,
  takeDue,
  withReceivers,
} from "../paging/pager.ts"
import { merged, type SharedPage } from "../paging/shared/pages.ts"
import { type Destinations, destinationsOf, pageReportOf, share } from "../paging/shared/sharing.ts"
import type { FailingReceiver } from "../status/report/answer.ts"
import type { NodeStatus } from "../status/report/status.ts"
import type { Log } from "./log-writer.ts"
import { PagesFile } from "./pages-file.ts"
import { LastDeliveries } from "./receivers/deliveries.ts"
import { MailConnections } from "./receivers/mail-socket.ts"
import { NodeRules } from "./receivers/node-rules.ts"
import type { TestAttempt } from "./receivers/requests.ts"

export interface DirectPagesOptions {
  readonly config: ClusterConfig
  /** Alert rules with receivers and their secrets. Only its owner may read the file. */
  readonly file?: string
  /** The witness cannot reach these receivers, so the nodes page them as if there were none. */
  readonly isForRelays?: boolean
  /** Without it, open pages are forgotten at a restart. */
  readonly stateDirectory?: string
  readonly log: Log
  /** Called with the reason when the file cannot be used. */
  readonly unusable: (reason: string) => void
  /** The receivers of `alerts add`, as the same array until they change. */
  readonly added?: () => readonly Receiver[]
}

/**
 * Shortest and longest time in ms until the next update. The lower bound prevents a busy loop after a wrong
 * calculation.
 */
const updateSoonestMs = 50
const updateLatestMs = 60_000

type Due = ReturnType<typeof takeDue>["due"][number]

export class DirectPages {
  readonly rules: NodeRules
  /** Called when `shared` may have changed. */
  onShared: () => void = () => undefined
  #destinations: Destinations = new Map()
  readonly #deliveries = new LastDeliveries()
  readonly #options: DirectPagesOptions
  readonly #http = new HttpClient({ lookup: checkedLookup })
  readonly #mail = new MailConnections(checkedLookup)
  #config: ClusterConfig
  #file: AlertFile | undefined
  readonly #stored: PagesFile | undefined
  #pager: Pager
  #observation: Observation | undefined
  #timer: NodeJS.Timeout | undefined
  /**
   * The wall time at one reading of the monotonic clock, so that a step of the wall clock neither advances
   * nor delays a page.
   */
  #anchor = { wall: wallNow(), at: monotonicNow() }
  #closed = false

  constructor(options: DirectPagesOptions) {
    this.rules = new NodeRules(options)
    this.#options = options
    this.#config = options.config
    const { stateDirectory, config } = options
    const name = options.isForRelays ? "relay-pages.json" : undefined
    this.#stored = stateDirectory === undefined ? undefined : new PagesFile(stateDirectory, config.name, name)
    this.#pager = this.#stored?.restore() ?? idlePager
    this.#readFile()
  }

  /** Reloads the rules, because they refer to nodes and sites. */
  configure(config: ClusterConfig): void {
    this.#config = config
    this.rules.configure(config)
    this.#readFile()
  }

  /** To be called with each new status of the node, about once a second. */
  see(status: NodeStatus, problems?: DirectProblems): void {
    this.#readFile()
    if (this.#file === undefined) return
    const observation = observationOf(status, this.#config, problems)
    this.#observation = this.#options.isForRelays ? { ...observation, witness: "none" } : observation
    this.#update()
  }

  get shared(): readonly SharedPage[] {
    return this.#pager.pages
  }

  /** Whether it has this page, or its receiver. */
  knows({ id, destination }: SharedPage): boolean {
    return (
      [...this.#destinations.values()].includes(destination) ||
      this.#pager.pages.some((page) => page.id === id)
    )
  }

  /** Takes the pages of another member. */
  merge(pages: readonly SharedPage[]): void {
    this.#pager = { ...this.#pager, pages: merged(this.#pager.pages, pages) }
  }

  get report(): PageReport | undefined {
    return this.#file && pageReportOf(this.#pager, this.#destinations, this.#now())
  }

  get failing(): readonly FailingReceiver[] {
    return this.#deliveries.failingOf(this.#file?.receivers ?? [])
  }

  get canPage(): boolean {
    const { receivers = [] } = this.#file ?? {}
    return receivers.length > this.#deliveries.failingOf(receivers).length
  }

  /** Whether the nodes page, and not the witness. */
  get isPaging(): boolean {
    return this.#pager.mode === "paging"
  }

  /** Tests each receiver that the name may mean. */
  testNamed(name: string, node: string): readonly Promise<readonly TestAttempt[]>[] {
    // A test follows a change at once, and `failing` must already know the new settings when it ends.
    this.#readFile()
    return this.rules.named(name).map((receiver) => this.test(receiver, node))
  }

  /** Sends a test alert and its resolution, whether or not the witness is reachable. */
  async test(receiver: Receiver, node: string): Promise<readonly TestAttempt[]> {
    const attempts: TestAttempt[] = []
    let reference: string | undefined
    for (const notification of testNotifications(this.#config.name, receiver.name, wallNow(), node)) {
      const { action } = notification
      const startedAt = monotonicNow()
      const { outcome } = await this.#attempt(notification, receiver, {
        now: wallNow(),
        reference,
        rendering: "full",
      })
      if (outcome?.kind === "delivered") reference = outcome.reference ?? reference
      if (action === "trigger") this.#deliveries.note(receiver, outcome)
      attempts.push({
        action,
        outcome: outcome?.kind ?? "not-sent",
        reason: outcome?.reason ?? skipReasonOf(receiver, action),
        ms: Math.round(elapsed(startedAt, monotonicNow())),
      })
    }
    return attempts
  }

  close(): void {
    this.#closed = true
    clearTimeout(this.#timer)
    this.#http.close()
    this.#mail.close()
  }

  #update(): void {
    if (this.#closed || this.#observation === undefined || this.#file === undefined) return
    const { rules, receivers } = this.#file
    const before = this.#pager.mode
    if (before === "reachable") this.#anchor = { wall: wallNow(), at: monotonicNow() }
    const now = this.#now()
    const setting = { rules, cluster: this.#options.config.name }
    const pager = observe(this.#pager, this.#observation, setting, now)
    const next = takeDue(share(pager, this.#observation, this.#destinations, now), receivers, setting, now)
    this.#pager = next.pager
    void this.#stored?.keep(next.pager)
    this.onShared()
    if (pager.mode !== before) this.#options.log("warn", "direct-paging", { mode: pager.mode })
    for (const due of next.due) void this.#send(due, setting)
    clearTimeout(this.#timer)
    if (this.#pager.mode !== "paging") return
    const wait = (nextDue(this.#pager, receivers, setting, now) ?? now + updateLatestMs) - now
    this.#timer = setTimeout(() => this.#update(), Math.min(Math.max(wait, updateSoonestMs), updateLatestMs))
  }

  async #send(due: Due, setting: Setting): Promise<void> {
    const { queued, receiver } = due
    const { notification, rendering } = queued
    const reference = referenceOf(this.#pager, notification)
    const startedAt = this.#now()
    const { outcome, status } = await this.#attempt(addressed(notification), receiver, {
      now: startedAt,
      reference,
      rendering,
      behind: due.behind,
    })
    if (this.#closed) return
    const now = this.#now()
    const result: Result = { outcome, status, startedAt, now, chance: randomInt(2 ** 32) / 2 ** 32 }
    const { pager, ending } = settled(this.#pager, due, result, setting)
    this.#pager = pager
    if (notification.copy === undefined || ending !== "again") this.#deliveries.note(receiver, outcome)
    this.#logOutcome(notification, ending, outcome?.reason ?? skipReasonOf(receiver, notification.action))
    this.#update()
  }

  #logOutcome(
    notification: Notification,
    ending: ReturnType<typeof settled>["ending"],
    reason: string,
  ): void {
    const { receiver, action, incidents } = notification
    const [lead] = incidents
    const level = ending === "told" || ending === "not-told" ? "info" : ending === "again" ? "warn" : "error"
    this.#options.log(level, "page", {
      receiver,
      action,
      incident: lead.id,
      title: lead.title,
      ending,
      reason,
    })
  }

  async #attempt(
    notification: Notification,
    receiver: Receiver,
    context: RequestContext,
  ): Promise<Pick<Result, "outcome" | "status">> {
    if (receiver.kind === "mail")
      return { outcome: await sendMail(notification, receiver, context, this.#mail), status: undefined }
    const request = await requestFor(notification, receiver, context)
    const answer = request && (await this.#ask(request, receiver))
    const status = answer?.kind === "answered" ? answer.status : undefined
    return { outcome: answer && classify(receiver, answer, this.#now()), status }
  }

  async #ask(request: HttpRequest, receiver: Receiver): Promise<HttpAnswer> {
    const refused = refusedTarget(request.url)
    if (refused !== undefined) return { kind: "failed", reason: refused }
    const answer = await this.#http.ask(request, after(monotonicNow(), millis(timeoutOf(receiver))))
    return answer.kind === "ok"
      ? { kind: "answered", ...answer.value }
      : { kind: "failed", reason: answer.error }
  }

  #readFile(): void {
    const file = this.rules.current()
    if (file !== undefined && file !== this.#file) this.#take(file)
  }

  #take(file: AlertFile): void {
    const previous = this.#file?.receivers ?? []
    const setting = { rules: file.rules, cluster: this.#options.config.name }
    this.#pager = withReceivers(this.#pager, previous, file.receivers, { setting, now: this.#now() })
    this.#file = file
    this.#deliveries.keepOnly(file.receivers)
    this.#destinations = destinationsOf(setting.cluster, file.receivers)
  }

  #now(): WallTime {
    return wallTime(this.#anchor.wall + Math.round(elapsed(this.#anchor.at, monotonicNow())))
  }
}

/**
 * Returns only addresses that a page may go to. A name may resolve to other addresses between a separate
 * check and the connection.
 */
export const checkedLookup: Lookup = (hostname, options, callback) => {
  systemLookup(hostname, { ...options, all: true }, (error, addresses) => {
    if (error !== null) return callback(error, [])
    const allowed = addresses.filter(({ address }) => refusedAddress(address) === undefined)
    const [first] = allowed
    if (first === undefined) return callback(new Error(`${hostname} resolves to no allowed address`), [])
    if (options.all === true) callback(null, allowed)
    else callback(null, first.address, first.family)
  })
}
