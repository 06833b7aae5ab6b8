/**
 * The alert service of one cluster: the incidents store decides what to report, the outbox sends it, and the
 * heartbeat shows an external monitoring service that the witness works. This class also handles operator
 * commands. Each command stores its changes atomically.
 */

import { never } from "../../protocol/assert.ts"
import { earliest, type WallTime, wallTime } from "../../protocol/units.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import {
  formatTimeCursor,
  nextOf,
  type PageQuery,
  pageById,
  readTimeCursor,
  type TimeCursor,
} from "../common/page.ts"
import { type Incident, isFiring, type PlacedEvent } from "../portable/alerts/incident.ts"
import type { QueuedNotification } from "../portable/alerts/outbox/state.ts"
import type { ProblemList } from "../portable/alerts/problems.ts"
import { describeReceiver } from "../portable/alerts/receivers/receiver.ts"
import { testNotifications } from "../portable/alerts/receivers/test-notifications.ts"
import { adviceOnMatchers, type KnownNames } from "../portable/alerts/rules/advice.ts"
import { formatMatcher } from "../portable/alerts/rules/matchers.ts"
import type { TargetPolicy } from "../portable/alerts/target.ts"
import { Counter } from "../storage/counters.ts"
import type { Tables } from "../storage/schema.ts"
import type { CountedSql } from "../storage/sql.ts"
import { type AlertAnswer, type AlertCommand, refused } from "./commands.ts"
import { Heartbeat } from "./heartbeat.ts"
import { isPingNews, notePing } from "./heartbeat-failures.ts"
import { IncidentsStore, silencesMax } from "./incidents-store.ts"
import { StoredOutbox } from "./outbox.ts"
import { byUrgency, describeDelivery, describeIncident, describeSilence, explain } from "./overview.ts"
import { dropReceiver, forgetFormer, type RuleParts, takeReceiver, takeRules } from "./rule-changes.ts"
import { StoredSecrets } from "./secrets.ts"
import { AlertTables } from "./tables.ts"

export interface ServiceDependencies {
  readonly cluster: () => string
  /** The latest reports of the nodes, which say what they have paged. */
  readonly lists: () => readonly ProblemList[]
  /** The names in the cluster's configuration, used to warn about unknown names. */
  readonly names: () => KnownNames | undefined
  readonly environment: Environment
  readonly events: Tables
  /** Runs `work` in one transaction, and stores the events that it returns. */
  readonly commit: (now: WallTime, work: () => readonly PlacedEvent[]) => void
  /** Called when `nextAt` may have changed. */
  readonly changed: () => void
  /** When the cluster's object next has work to do, for alerts or anything else. */
  readonly dueAt: () => WallTime | undefined
}

const eventsListedMs = 7 * 86_400_000
/** The free plan allows fifty requests in one run of the alarm. The next run continues. */
const requestsPerRun = 40
/** A run of the alarm starts nothing new after this time. */
const runMs = 30_000
/** Shortest and longest wait within a run before it checks for new work. */
const waitMinMs = 50
const waitMaxMs = 1_000

export class AlertService {
  readonly tables: AlertTables
  readonly incidents: IncidentsStore
  readonly #dependencies: ServiceDependencies
  readonly #outbox: StoredOutbox
  readonly #heartbeat: Heartbeat
  readonly #secrets: StoredSecrets
  readonly #ruleParts: RuleParts

  constructor(sql: CountedSql, dependencies: ServiceDependencies) {
    this.#dependencies = dependencies
    const { cluster, environment, commit, changed } = dependencies
    const policy = (): TargetPolicy =>
      environment.ALLOW_PRIVATE_RECEIVERS === "1" ? "private-allowed" : "public"
    this.tables = new AlertTables(sql)
    this.#secrets = new StoredSecrets({ tables: this.tables, cluster, environment })
    this.incidents = new IncidentsStore(this.tables, {
      cluster,
      publicUrl: () => pageOf(environment.PUBLIC_URL, cluster()),
      post: (notification, now) => this.#outbox.post(notification, now),
    })
    this.#outbox = new StoredOutbox(this.tables, {
      cluster,
      receivers: async () => {
        const { receivers, former = [] } = await this.#secrets.read()
        return [...receivers, ...former]
      },
      groups: () => this.incidents.groups,
      lists: dependencies.lists,
      policy,
      commit,
      changed,
    })
    this.#heartbeat = new Heartbeat({
      cluster,
      lastAt: new Counter(sql, "heartbeat"),
      target: async () => (await this.#secrets.read()).heartbeat,
      policy,
      pinged: (failure) => {
        const now = readClock()
        if (isPingNews(this.tables, failure)) commit(now, () => notePing(this.tables, failure, now))
      },
      isHeard: () => this.#outbox.hasWorkingReceiver(readClock()),
      changed,
    })
    this.#ruleParts = {
      tables: this.tables,
      secrets: this.#secrets,
      incidents: this.incidents,
      outbox: this.#outbox,
      policy,
      names: dependencies.names,
      commit,
      stored: (every) => this.#heartbeat.restart(every),
    }
  }

  load(now: WallTime): void {
    this.incidents.load(now)
    this.#outbox.load(now)
    const every = this.tables.setting("heartbeat_every_ms")
    this.#heartbeat.load(every === undefined || every === "" ? undefined : Number(every), now)
    this.#secrets.forget()
  }

  /** Whether the receivers' secrets would be lost with the witness's own key. */
  needsWitnessKey(): Promise<boolean> {
    return this.#secrets.needWitnessKey()
  }

  /** When `work` next needs to run. */
  nextAt(): WallTime | undefined {
    return earliest(this.incidents.nextAt(), this.#outbox.nextAt(), this.#heartbeat.nextAt())
  }

  /**
   * One run of the alarm. Does all work that is due, including work that becomes due while it waits for
   * receivers. A hanging receiver does not delay the rest, because a run that reaches its time limit leaves
   * the response to the next run. `expire` does the work that is due outside the alert service.
   */
  async work(expire: () => void): Promise<void> {
    const from = readClock()
    for (let requests = 0; ;) {
      expire()
      this.#advance()
      requests += this.#outbox.start(requestsPerRun - requests)
      requests += this.#heartbeat.start()
      const isIdle = this.#outbox.isIdle && this.#heartbeat.underWay === undefined
      if (isIdle || requests >= requestsPerRun || readClock() - from >= runMs)
        return forgetFormer(this.#ruleParts)
      await this.#nextChange()
    }
  }

  #advance(): void {
    const now = readClock()
    const next = this.incidents.nextAt()
    if (next !== undefined && next <= now) this.#dependencies.commit(now, () => [])
  }

  /** Waits for a response, a new notification, or the time at which something else is due. */
  async #nextChange(): Promise<void> {
    const due = (this.#dependencies.dueAt() ?? Number.POSITIVE_INFINITY) - readClock()
    const wait = Math.min(Math.max(due, waitMinMs), waitMaxMs)
    const stop = new AbortController()
    const time = scheduler.wait(wait, { signal: stop.signal }).catch(() => undefined)
    try {
      await Promise.race([time, this.#outbox.changed(), this.#heartbeat.underWay ?? time])
    } finally {
      stop.abort()
    }
  }

  async run(command: AlertCommand): Promise<AlertAnswer> {
    const now = readClock()
    switch (command.kind) {
      case "list-incidents":
        return this.#listIncidents(command)
      case "explain":
        return this.#explain(command.incident)
      case "acknowledge":
      case "resolve":
        return this.#change(command, now)
      case "list-silences":
        return this.#listSilences(command, now)
      case "silence":
        return this.#silence(command, now)
      case "end-silence":
        return this.#endSilence(command.id, now)
      case "show-rules":
        return ok(await this.#showRules())
      case "check-rules":
      case "replace-rules":
        return takeRules(this.#ruleParts, command.kind, command.text)
      case "add-receiver":
        return takeReceiver(this.#ruleParts, command.settings)
      case "remove-receiver":
        return dropReceiver(this.#ruleParts, command.receiver)
      case "list-events":
        return this.#listEvents(command, now)
      case "list-deliveries":
        return this.#listDeliveries(command)
      case "replay":
        return this.#replayOne(command.id, now)
      case "replay-dead":
        return this.#replay(this.#deadOf(command.receiver), now)
      case "test":
        return this.#test(command.receiver, now)
      default:
        return never(command)
    }
  }

  #listIncidents({ state, after, limit }: AlertCommand & { readonly kind: "list-incidents" }): AlertAnswer {
    if (state === "worst-first") {
      const live = this.incidents.all.filter(isLive).toSorted(byUrgency)
      const resolved = this.tables.newestIncidents(limit).filter((incident) => !isLive(incident))
      const incidents = [...live.slice(0, limit), ...resolved].map(describeIncident)
      return ok({ incidents, omitted: Math.max(live.length - limit, 0) })
    }
    const cursor = readTimeCursor(after)
    const cursorOf = ({ since, id }: Incident): string => formatTimeCursor({ time: since, id })
    if (state === "all") {
      const page = this.tables.newestIncidents(limit, cursor)
      return ok({ incidents: page.map(describeIncident), next: nextOf(page, limit, cursorOf) })
    }
    // The newest incidents, sorted oldest first within each page.
    const live = this.incidents.all.filter((incident) => isLive(incident) && isBefore(incident, cursor))
    const page = live.toSorted((a, b) => (isBefore(a, { time: b.since, id: b.id }) ? -1 : 1)).slice(-limit)
    return ok({ incidents: page.map(describeIncident), next: nextOf(page.toReversed(), limit, cursorOf) })
  }

  #listSilences(query: PageQuery, now: WallTime): AlertAnswer {
    const { page, next } = pageById(this.incidents.storedSilences(), query)
    return ok({ silences: page.map((silence) => describeSilence(silence, now)), next })
  }

  #explain(id: string): AlertAnswer {
    const incident = this.incidents.find(id) ?? this.tables.incident(id)
    if (incident === undefined) return refused("unknown-incident", id)
    const notifications = this.tables.notificationsAbout(incident.id)
    const { rules, silences, all: incidents, groups } = this.incidents
    const now = readClock()
    return ok(explain(incident, { rules, silences, incidents, groups, notifications, now }))
  }

  #change(
    { kind, incident: id, by }: AlertCommand & { readonly kind: "acknowledge" | "resolve" },
    now: WallTime,
  ): AlertAnswer {
    const incident = this.incidents.find(id)
    if (incident === undefined) return refused("unknown-incident", id)
    if (!isFiring(incident)) return refused("incident-not-open", `${incident.title}: ${incident.phase}`)
    this.#dependencies.commit(now, () => {
      this.incidents.change(kind, incident.id, by, now)
      return []
    })
    return this.#explain(incident.id)
  }

  #silence({ silence }: AlertCommand & { readonly kind: "silence" }, now: WallTime): AlertAnswer {
    const { starts_at_ms: startsAt = now, ends_at_ms: endsAt, ...rest } = silence
    if (endsAt <= now)
      return refused(
        "body-malformed",
        "ends_at_ms: the silence would already be over; choose a later start or a longer duration",
      )
    if (endsAt <= startsAt)
      return refused("body-malformed", "ends_at_ms: the silence must end after its start")
    if (this.incidents.storedSilences().length >= silencesMax)
      return refused("limit-reached", `${silencesMax} silences`)
    const id = crypto.randomUUID().slice(0, 8)
    const set = { ...rest, id, startsAt: wallTime(startsAt), endsAt: wallTime(endsAt) }
    this.#dependencies.commit(now, () => {
      this.incidents.silence(set, now)
      return []
    })
    const advice = adviceOnMatchers(set.match, this.#dependencies.names())
    const warnings = advice.map(({ path: [index = 0], message }) => {
      const matcher = set.match[Number(index)]
      return matcher === undefined ? message : `${formatMatcher(matcher)} ${message}`
    })
    return ok({ ...describeSilence(set, now), warnings })
  }

  #endSilence(id: string, now: WallTime): AlertAnswer {
    const silence = this.incidents.silences.find((each) => each.id === id && each.endsAt > now)
    if (silence === undefined) return refused("unknown-silence", id)
    this.#dependencies.commit(now, () => {
      this.incidents.endSilence(silence, now)
      return []
    })
    return ok(describeSilence({ ...silence, endsAt: now }, now))
  }

  async #showRules(): Promise<object> {
    const { receivers, heartbeat } = await this.#secrets.read()
    const shown = receivers.map((receiver) => ({
      ...describeReceiver(receiver),
      failing: this.#outbox.failing(receiver.name, readClock()),
    }))
    const beat = heartbeat && {
      origin: new URL(heartbeat.url).origin,
      every_ms: heartbeat.every,
      method: heartbeat.method,
    }
    return { rules: { ...this.incidents.rules, receiver: undefined }, receivers: shown, heartbeat: beat }
  }

  #listEvents({ after, limit }: AlertCommand & { readonly kind: "list-events" }, now: WallTime): AlertAnswer {
    const events = this.#dependencies.events.eventsAfter(after, wallTime(now - eventsListedMs), limit)
    return ok({
      events: events.map(({ recordedAt, at, ...event }) => ({
        ...event,
        at_ms: at,
        recorded_at_ms: recordedAt,
      })),
      next: nextOf(events, limit, ({ id }) => id),
    })
  }

  #listDeliveries({ state, after, limit }: AlertCommand & { readonly kind: "list-deliveries" }): AlertAnswer {
    const known = (["pending", "delivered", "dead", "dropped"] as const).find((each) => each === state)
    if (known === undefined && state !== "")
      return refused("body-malformed", `state: there is no state ${state}`)
    const page = this.tables.newestNotifications(limit, known, readTimeCursor(after))
    const next = nextOf(page, limit, ({ postedAt, id }) => formatTimeCursor({ time: postedAt, id }))
    return ok({ deliveries: page.map(describeDelivery), next })
  }

  #deadOf(receiver: string): readonly QueuedNotification[] {
    const dead = this.tables.newestNotifications(1_000, "dead")
    return dead.filter(({ notification }) => notification.receiver === receiver)
  }

  #replayOne(id: string, now: WallTime): AlertAnswer {
    const queued = this.tables.notification(id)
    if (queued === undefined) return refused("unknown-delivery", id)
    return queued.state === "pending" ? refused("delivery-pending", id) : this.#replay([queued], now)
  }

  #replay(found: readonly QueuedNotification[], now: WallTime): AlertAnswer {
    this.#dependencies.commit(now, () => {
      for (const queued of found) this.#outbox.replay(queued, now)
      return []
    })
    return ok({ replayed: found.map(({ id }) => id) })
  }

  async #test(name: string, now: WallTime): Promise<AlertAnswer> {
    const receiver = (await this.#secrets.read()).receivers.find((each) => each.name === name)
    if (receiver === undefined) return refused("unknown-receiver", name)
    const [opened, ended] = testNotifications(this.#dependencies.cluster(), name, now)
    return ok({ receiver: name, attempts: await this.#outbox.test(receiver, opened, ended) })
  }
}

function isLive({ phase }: Incident): boolean {
  return phase !== "resolved"
}

function isBefore({ since, id }: Incident, cursor: TimeCursor | undefined): boolean {
  if (cursor === undefined) return true
  return since < cursor.time || (since === cursor.time && id < cursor.id)
}

function ok(body: object): AlertAnswer {
  return { kind: "ok", body }
}

function pageOf(publicUrl: string | undefined, cluster: string): string | undefined {
  return publicUrl === undefined
    ? undefined
    : `${publicUrl.replace(/\/+$/, "")}/dashboard/${cluster}/incidents`
}
