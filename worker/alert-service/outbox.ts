/**
 * Sends notifications: at least once, in order for each receiver and group, and one at a time for each
 * receiver. `alerts/outbox/` decides; this class stores what changed and makes the requests.
 *
 * 1. `post` stores a notification in the transaction of the change that it reports.
 * 2. The alarm calls `start` for what is due, and again whenever `changed` resolves. The platform's output
 *    gate holds the request back until the notification is stored. Its result is stored after the answer. If
 *    the object is stopped between the two, the notification is sent again, and the receiver recognises it by
 *    its id.
 *
 * A hanging receiver does not delay the others (SPEC A8): no other work waits for its response, and one of
 * the platform's connections is reserved for receivers whose latest attempt succeeded.
 */

import { earliest, type WallTime, wallTime } from "../../protocol/units.ts"
import { readClock } from "../common/clock.ts"
import { timeoutOf } from "../portable/alerts/delivery.ts"
import type { Group } from "../portable/alerts/groups.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import { sendMail } from "../portable/alerts/mail/send.ts"
import type { Notification, Outcome, RequestContext } from "../portable/alerts/notification.ts"
import { afterNodes } from "../portable/alerts/outbox/after-nodes.ts"
import { failureOf, replaceReceivers, tested } from "../portable/alerts/outbox/failures.ts"
import { closeAt, isInUse } from "../portable/alerts/outbox/former.ts"
import { addressed } from "../portable/alerts/outbox/other-senders.ts"
import {
  type Attempt,
  begin,
  drop,
  nextBegin,
  post,
  released,
  replay,
  type SendContext,
  settle,
} from "../portable/alerts/outbox/outbox.ts"
import {
  type Changed,
  emptyOutbox,
  isFormer,
  type Outbox,
  openConversations,
  type QueuedNotification,
} from "../portable/alerts/outbox/state.ts"
import type { ProblemList } from "../portable/alerts/problems.ts"
import { restoredLimit } from "../portable/alerts/rate-limit.ts"
import type { Traits } from "../portable/alerts/receivers/kind.ts"
import {
  classify,
  type Receiver,
  requestFor,
  skipReasonOf,
  traitsOf,
} from "../portable/alerts/receivers/receiver.ts"
import type { TargetPolicy } from "../portable/alerts/target.ts"
import { witnessMailRuntime } from "./mail-socket.ts"
import { attempt } from "./notify.ts"
import type { AlertTables } from "./tables.ts"

export interface OutboxDependencies {
  readonly cluster: () => string
  /** The receivers with their secrets, decrypted when needed. */
  readonly receivers: () => Promise<readonly Receiver[]>
  readonly groups: () => readonly Group[]
  /** The latest reports of the nodes, which say what they have paged. */
  readonly lists: () => readonly ProblemList[]
  readonly policy: () => TargetPolicy
  /** Runs `work` in one transaction, and stores the events that it returns. */
  readonly commit: (now: WallTime, work: () => readonly PlacedEvent[]) => void
  /** Called when `nextAt` may have changed. */
  readonly changed: () => void
}

/** The platform allows six outgoing connections at a time. One is left for the heartbeat. */
const connections = 5
/** Connections available to receivers whose latest attempt failed. */
const connectionsForFailing = 4
/** An attempt without a result after this time was lost, because the object was stopped. It is retried. */
const attemptLostMs = 25_000

/** The result of one attempt of a test, for the operator. */
export interface TestResult {
  readonly action: Notification["action"]
  readonly outcome: Outcome["kind"] | "not-sent"
  readonly status: number | undefined
  readonly reason: string
  readonly ms: number
}

export class StoredOutbox {
  readonly #tables: AlertTables
  readonly #dependencies: OutboxDependencies
  #outbox: Outbox = emptyOutbox
  /** Stored separately from the receivers, so that reading them needs no decryption. */
  #receivers: ReadonlyMap<string, Traits> = new Map()
  /** By receiver. */
  readonly #sending = new Map<string, Promise<void>>()
  /** The limits and the times of reminders as they are stored, by the name of their setting. */
  readonly #stored = new Map<string, string>()
  #posted = Promise.withResolvers<void>()

  constructor(tables: AlertTables, dependencies: OutboxDependencies) {
    this.#tables = tables
    this.#dependencies = dependencies
  }

  /** Reads everything from storage, at startup and after a failed transaction. */
  load(now: WallTime): void {
    const traits = this.#tables.setting("traits")
    this.#receivers = new Map(traits === undefined ? [] : Object.entries<Traits>(JSON.parse(traits)))
    this.#stored.clear()
    const limits = Object.entries<object>(this.#readSetting("paces"))
    const { underWay } = this.#outbox
    this.#outbox = {
      pending: new Map(this.#tables.pendingNotifications().map((queued) => [queued.id, queued])),
      underWay: new Map([...underWay].filter(([receiver]) => this.#sending.has(receiver))),
      limits: new Map(limits.map(([name, limit]) => [name, restoredLimit(limit, now)])),
      reminders: this.#remindersAfterStart(now),
    }
  }

  /** Adds a notification, within the transaction of the change that it reports. */
  post(notification: Notification, now: WallTime): void {
    this.#store(post(this.#outbox, notification, now))
    this.#wake()
  }

  replay(previous: QueuedNotification, now: WallTime): void {
    this.#store(replay(this.#outbox, previous, now))
    this.#wake()
  }

  /** Switches to new receivers, within the transaction that stores them. Returns the events to store. */
  replaceReceivers(
    receivers: readonly Receiver[],
    previous: readonly Receiver[],
    now: WallTime,
  ): readonly PlacedEvent[] {
    this.#receivers = new Map(receivers.map((receiver) => [receiver.name, traitsOf(receiver)]))
    this.#tables.storeSetting("traits", JSON.stringify(Object.fromEntries(this.#receivers)))
    return this.#store(replaceReceivers(this.#outbox, previous, receivers, now))
  }

  /** Whether a receiver has an open group or a notification that waits. */
  isInUse(receiver: string): boolean {
    return isInUse(this.#outbox, this.#dependencies.groups(), receiver)
  }

  /** The former receivers that have nothing left to deliver. */
  get finished(): readonly string[] {
    return [...this.#receivers.keys()].filter((name) => isFormer(name) && !this.isInUse(name))
  }

  /** Removes former receivers, within the transaction that removes their secrets. */
  forget(names: readonly string[]): void {
    this.#receivers = new Map([...this.#receivers].filter(([name]) => !names.includes(name)))
    this.#tables.storeSetting("traits", JSON.stringify(Object.fromEntries(this.#receivers)))
  }

  /** Applies `closeAt` within the transaction that replaces a receiver. Returns the groups that it closed. */
  close(receiver: string, former: string, now: WallTime): readonly Group[] {
    const { groups, cluster } = this.#dependencies
    const { closed, ...change } = closeAt(this.#outbox, {
      receiver,
      former,
      now,
      groups: groups(),
      cluster: cluster(),
      lastDelivered: (key) => this.#tables.lastDelivered(receiver, key)?.notification,
      reference: (key) => this.#tables.reference(receiver, key),
    })
    this.#store(change)
    this.#wake()
    return closed
  }

  /** Why a receiver is failing; `undefined` if it works. */
  failing(receiver: string, now: WallTime): string | undefined {
    return failureOf(this.#outbox, receiver, now)
  }

  /** Whether any receiver works. Without receivers there is nothing to deliver. */
  hasWorkingReceiver(now: WallTime): boolean {
    const names = [...this.#receivers.keys()].filter((name) => !isFormer(name))
    return names.length === 0 || names.some((name) => this.failing(name, now) === undefined)
  }

  /** When `start` next has work to do. */
  nextAt(): WallTime | undefined {
    const now = readClock()
    const lost = [...this.#outbox.underWay.values()].map(({ from }) => from + attemptLostMs)
    const next = nextBegin(this.#outbox, this.#sendContext(now))
    return earliest(...lost.filter((at) => at > now).map(wallTime), next)
  }

  get isIdle(): boolean {
    return this.#sending.size === 0
  }

  /** Starts at most `most` attempts that are due, and returns how many it started. */
  start(most: number): number {
    const now = readClock()
    const { attempts, ...begun } = begin(this.#outbox, this.#sendContext(now), most)
    this.#commit(begun, now)
    for (const each of attempts) this.#track(each.queued.notification.receiver, this.#send(each))
    return attempts.length
  }

  /** Resolves when an attempt ends or a notification is added. Rejects after an error in this code. */
  changed(): Promise<void> {
    return Promise.race([this.#posted.promise, ...this.#sending.values()])
  }

  /** Sends a test notification and resolves it immediately. A success shows that the receiver works. */
  async test(receiver: Receiver, opened: Notification, ended: Notification): Promise<readonly TestResult[]> {
    const results: TestResult[] = []
    let reference: string | undefined
    for (const notification of [opened, ended]) {
      const made = await this.#attempt(notification, receiver, { reference, rendering: "full" })
      if (made.outcome?.kind === "delivered") {
        reference = made.outcome.reference ?? reference
        const now = readClock()
        if (notification.action === "trigger") this.#commit(tested(this.#outbox, receiver.name, now), now)
      }
      results.push({
        action: notification.action,
        outcome: made.outcome?.kind ?? "not-sent",
        status: made.status,
        reason: made.outcome?.reason ?? skipReasonOf(receiver, notification.action),
        ms: made.ms,
      })
    }
    return results
  }

  #sendContext(now: WallTime): SendContext {
    const { groups, cluster } = this.#dependencies
    const open = openConversations(groups(), cluster())
    return { receivers: this.#receivers, open, connections, connectionsForFailing, now }
  }

  #track(receiver: string, sent: Promise<void>): void {
    const sending = sent.finally(() => {
      // The next attempt may have started already.
      if (this.#sending.get(receiver) === sending) {
        this.#sending.delete(receiver)
        this.#outbox = released(this.#outbox, receiver)
      }
      this.#dependencies.changed()
    })
    // Logged here as well, because no run of the alarm may be waiting for `changed`.
    sending.catch((error) =>
      console.error({ message: "a notification could not be sent", receiver, error: String(error) }),
    )
    this.#sending.set(receiver, sending)
  }

  async #send(due: Attempt): Promise<void> {
    const { notification, rendering } = due.queued
    const receivers = await this.#dependencies.receivers()
    const receiver = receivers.find(({ name }) => name === notification.receiver)
    if (receiver === undefined) return this.#drop(due, "the receiver was removed")
    const decision = afterNodes(this.#outbox, due, {
      receiver,
      lists: this.#dependencies.lists(),
      previous: this.#tables.lastDelivered(receiver.name, notification.dedupKey)?.notification,
      now: readClock(),
    })
    if (decision.kind === "skip") return this.#commit(decision.change, readClock())
    const reference = due.isReminder
      ? undefined
      : this.#tables.reference(receiver.name, notification.dedupKey)
    const context = { reference, rendering, behind: due.behind }
    const outgoing = addressed(decision.attempt.queued.notification)
    const { outcome, ...made } = await this.#attempt(outgoing, receiver, context)
    if (outcome === undefined) return this.#drop(due, skipReasonOf(receiver, notification.action))
    const now = readClock()
    const result = { ...made, outcome, now, chance: chance() }
    this.#commit(settle(this.#outbox, decision.attempt, traitsOf(receiver), result), now)
  }

  #drop(due: Attempt, reason: string): void {
    this.#commit(drop(this.#outbox, due, reason), readClock())
  }

  async #attempt(
    notification: Notification,
    receiver: Receiver,
    context: Omit<RequestContext, "now">,
  ): Promise<AttemptResult> {
    const startedAt = readClock()
    if (receiver.kind === "mail") {
      const runtime = witnessMailRuntime(this.#dependencies.policy())
      const outcome = await sendMail(notification, receiver, { now: startedAt, ...context }, runtime)
      return { startedAt, ms: readClock() - startedAt, status: undefined, outcome }
    }
    const request = await requestFor(notification, receiver, { now: startedAt, ...context })
    if (request === undefined) return { startedAt, ms: 0, status: undefined, outcome: undefined }
    const timeoutMs = timeoutOf(traitsOf(receiver).lane)
    const answer = await attempt(request, { policy: this.#dependencies.policy(), timeoutMs })
    const endedAt = readClock()
    const status = answer.kind === "answered" ? answer.status : undefined
    return { startedAt, ms: endedAt - startedAt, status, outcome: classify(receiver, answer, endedAt) }
  }

  /** Stores a change in its own transaction, together with the effects of its events. */
  #commit(change: Changed, now: WallTime): void {
    const isReminded = change.outbox.reminders !== this.#outbox.reminders
    if (change.changed.length === 0 && change.events.length === 0 && !isReminded) this.#outbox = change.outbox
    else this.#dependencies.commit(now, () => this.#store(change))
  }

  /**
   * Applies a change within a transaction. Limits and reminders are stored with it, because the object
   * hibernates during a pause that a service asks for, between two failures, and between two reminders.
   */
  #store({ outbox, changed, events }: Changed): readonly PlacedEvent[] {
    for (const queued of changed) this.#tables.storeNotification(queued)
    this.#storeSetting("paces", Object.fromEntries(outbox.limits))
    if (outbox.reminders !== this.#outbox.reminders) {
      const times = [...outbox.reminders].map(([conversation, { at }]) => [conversation, at])
      this.#storeSetting("reminders", Object.fromEntries(times))
    }
    this.#outbox = outbox
    return events
  }

  #readSetting<Value>(name: string): Readonly<Record<string, Value>> {
    const text = this.#tables.setting(name) ?? "{}"
    this.#stored.set(name, text)
    return JSON.parse(text)
  }

  #storeSetting(name: string, value: object): void {
    const text = JSON.stringify(value)
    if (text !== this.#stored.get(name)) this.#tables.storeSetting(name, text)
    this.#stored.set(name, text)
  }

  /** The last notification about each open group is due again at its stored time, or else at once. */
  #remindersAfterStart(now: WallTime): Outbox["reminders"] {
    const { groups, cluster } = this.#dependencies
    const reminded = groups().filter(({ receiver, toldAt }) => {
      return toldAt !== undefined && this.#receivers.get(receiver)?.reminderEvery !== undefined
    })
    const times = reminded.length === 0 ? {} : this.#readSetting<WallTime>("reminders")
    return new Map(
      reminded.flatMap(({ receiver, lead }) => {
        const dedupKey = `${cluster()}:${lead}`
        const queued = this.#tables.lastDelivered(receiver, dedupKey)
        const conversation = `${receiver} ${dedupKey}`
        const latest = now + (this.#receivers.get(receiver)?.reminderEvery ?? 0)
        const at = wallTime(Math.min(times[conversation] ?? now, latest))
        return queued === undefined ? [] : [[conversation, { queued, at }] as const]
      }),
    )
  }

  #wake(): void {
    this.#posted.resolve()
    this.#posted = Promise.withResolvers()
  }
}

interface AttemptResult {
  readonly startedAt: WallTime
  readonly ms: number
  readonly status: number | undefined
  /** `undefined` if nothing was sent, because the service does not support the action. */
  readonly outcome: Outcome | undefined
}

/** A number in [0, 1), for the jitter of retries. */
function chance(): number {
  const [word] = crypto.getRandomValues(new Uint32Array(1))
  return (word ?? 0) / 2 ** 32
}
