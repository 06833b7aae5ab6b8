/**
 * The alerting half of the witness's object: the real record, router and outbox, without their tables. As in
 * the object, the router runs only for a new event, for evidence against an incident, or at its own deadline.
 */

import { asRegistered } from "../../../node-agent/simulation/witness.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { encodeSummary, parseSummary, type Summary } from "../../../protocol/witness/summaries.ts"
import { expire, type Receipt, receive, type WitnessRecord } from "../../../worker/cluster/record.ts"
import { verdictOfSite } from "../../../worker/cluster/verdicts.ts"
import { evidenceOf } from "../../../worker/cluster/watch/evidence.ts"
import { isOutdatedBy } from "../../../worker/portable/alerts/evidence.ts"
import type { Incidents, PlacedEvent, Signal } from "../../../worker/portable/alerts/incident.ts"
import { symptomIn } from "../../../worker/portable/alerts/new-incident.ts"
import type { Notification } from "../../../worker/portable/alerts/notification.ts"
import { afterNodes } from "../../../worker/portable/alerts/outbox/after-nodes.ts"
import { type Attempt, begin, post, settle } from "../../../worker/portable/alerts/outbox/outbox.ts"
import {
  type Changed,
  conversationOf,
  emptyOutbox,
  openConversations,
} from "../../../worker/portable/alerts/outbox/state.ts"
import { traitsOf } from "../../../worker/portable/alerts/receivers/receiver.ts"
import { advance, isContradicted, nextAdvance, noAlerts } from "../../../worker/portable/alerts/router.ts"
import type { Silence } from "../../../worker/portable/alerts/suppression.ts"
import type { WitnessConfiguration } from "../../../worker/portable/arbiter/configuration.ts"
import { alertFile, type SimulatedReceiver } from "./receiver.ts"

const receivers = new Map(alertFile.receivers.map((receiver) => [receiver.name, traitsOf(receiver)]))

export class PagingWitness {
  alerts = noAlerts
  configuration: WitnessConfiguration
  silences: readonly Silence[] = []
  /** What counts against the quota. A write is a stored record or a run of the router. */
  readonly usage = { posts: 0, writes: 0 }
  readonly violations: string[] = []
  #record: WitnessRecord
  #outbox = emptyOutbox
  readonly #events = new Map<string, PlacedEvent>()
  /** The last one of each conversation. */
  readonly #delivered = new Map<string, Notification>()
  readonly #cluster: string
  readonly #receiver: SimulatedReceiver

  constructor(config: ClusterConfig, record: WitnessRecord, receiver: SimulatedReceiver) {
    this.configuration = asRegistered(config)
    this.#cluster = config.name
    this.#record = record
    this.#receiver = receiver
  }

  /** The state that the dashboard shows for a site that is heard. */
  verdictOf(site: string, now: WallTime): string {
    const { configuration } = this
    return verdictOfSite(site, { configuration, watch: this.#record.watch, heard: configuration.sites, now })
      .state
  }

  receive(summary: Summary, now: WallTime): void {
    const parsed = parseSummary(encodeSummary(summary))
    if (parsed.kind === "error") throw new Error(`post does not parse: ${JSON.stringify(parsed.error)}`)
    this.usage.posts += 1
    this.#take(receive(this.configuration, this.#record, [parsed.value], now), now)
  }

  checkSilence(now: WallTime): void {
    const receipt = expire(this.configuration, this.#record, now)
    if (receipt.storing === "required") this.#take(receipt, now)
  }

  /** Sends what is due. */
  page(now: WallTime): void {
    if ((nextAdvance(this.alerts) ?? Infinity) <= now) this.#route([], now)
    const open = openConversations(this.alerts.groups.values(), this.#cluster)
    const begun = begin(this.#outbox, { receivers, open, connections: 1, connectionsForFailing: 1, now }, 1)
    this.#changeOutbox(begun, now)
    for (const attempt of begun.attempts) this.#send(attempt, now)
  }

  #send(due: Attempt, now: WallTime): void {
    const [receiver] = alertFile.receivers
    if (receiver === undefined) return
    const previous = this.#delivered.get(conversationOf(due.queued.notification))
    const lists = this.#record.watch.problems ?? []
    const decision = afterNodes(this.#outbox, due, { receiver, lists, previous, now })
    if (decision.kind === "skip") return this.#changeOutbox(decision.change, now)
    const result = this.#receiver.attempt("witness", decision.attempt.queued.notification, now)
    this.#changeOutbox(settle(this.#outbox, decision.attempt, traitsOf(receiver), result), now)
  }

  #changeOutbox({ outbox, events, changed }: Changed, now: WallTime): void {
    for (const { state, notification } of changed)
      if (state === "delivered") this.#delivered.set(conversationOf(notification), notification)
    this.#outbox = outbox
    if (events.length > 0) this.#route(events, now)
  }

  #take({ record, events, storing, configuration }: Omit<Receipt, "outcomes">, now: WallTime): void {
    this.configuration = configuration ?? this.configuration
    this.#record = storing === "required" ? { ...record, storedAt: now } : record
    if (storing === "required") this.usage.writes += 1
    this.#route(events, now)
  }

  #route(events: readonly PlacedEvent[], now: WallTime): void {
    const cluster = this.#cluster
    const signals = events.filter(({ id }) => !this.#events.has(id)).map((event) => ({ event, cluster }))
    for (const { event } of signals) this.#events.set(event.id, event)
    const evidence = evidenceOf(this.#record, this.configuration, {
      isEachEventNew: true,
      isOutdated: (event) => isOutdatedBy(event, this.#events.values()),
    })
    const isDue = (nextAdvance(this.alerts) ?? Infinity) <= now
    if (signals.length === 0 && !isDue && !isContradicted(this.alerts, evidence)) return
    const { silences } = this
    const context = { cluster, rules: alertFile.rules, silences, publicUrl: undefined, evidence }
    const { state, notifications } = advance(this.alerts, signals, context, now)
    this.violations.push(...misplaced(this.alerts.incidents, state.incidents, signals))
    this.alerts = state
    this.usage.writes += 1
    for (const notification of notifications) this.#changeOutbox(post(this.#outbox, notification, now), now)
  }
}

/** Routes and silences match the site, so an incident that recurs must name a site that has reported it. */
function misplaced(before: Incidents, after: Incidents, signals: readonly Signal[]): readonly string[] {
  return [...Map.groupBy(signals, ({ event }) => symptomIn(event))].flatMap(([symptom, own]) => {
    const [was, is] = [before.get(symptom), after.get(symptom)]
    if (was === undefined || is?.phase !== "open" || was.phase === "open" || was.phase === "pending")
      return []
    const isReported = own.some(({ event }) => (event.site ?? "") === is.labels.site)
    return isReported ? [] : [`A6 ${symptom} has recurred elsewhere, but still names site ${is.labels.site}`]
  })
}
