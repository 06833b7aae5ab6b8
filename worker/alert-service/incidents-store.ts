/**
 * The incidents, groups, silences and rules of one cluster. They stay in memory while they can change. The
 * pure router (`alerts/router.ts`) decides, and this class writes what changed. Everything is synchronous and
 * runs in the caller's transaction, so that a change and the notifications about it are stored together or
 * not at all (SPEC A7).
 */
import { assert } from "../../protocol/assert.ts"
import { type WallTime, wallTime } from "../../protocol/units.ts"
import type { Evidence } from "../portable/alerts/evidence.ts"
import type { Group, RoutingContext } from "../portable/alerts/groups.ts"
import type { Incident, PlacedEvent } from "../portable/alerts/incident.ts"
import { acknowledged, resolvedBy } from "../portable/alerts/incidents.ts"
import type { Notification } from "../portable/alerts/notification.ts"
import {
  type Advanced,
  type AlertState,
  advance,
  isContradicted,
  nextAdvance,
  noAlerts,
  recheckGroups,
  reroute,
  withIncident,
} from "../portable/alerts/router.ts"
import { type AlertRules, noRules } from "../portable/alerts/rules/rules.ts"
import type { Silence } from "../portable/alerts/suppression.ts"
import type { AlertTables } from "./tables.ts"

export interface StoreDependencies {
  readonly cluster: () => string
  readonly publicUrl: () => string | undefined
  /** Queues a notification within the open transaction. */
  readonly post: (notification: Notification, now: WallTime) => void
}

/** Expired silences are kept this long, so that operators can still see them. */
const silenceKeptMs = 7 * 86_400_000
export const silencesMax = 200

export class IncidentsStore {
  readonly #tables: AlertTables
  readonly #dependencies: StoreDependencies
  #state: AlertState = noAlerts
  #silences: readonly Silence[] = []
  #rules: AlertRules = noRules

  constructor(tables: AlertTables, dependencies: StoreDependencies) {
    this.#tables = tables
    this.#dependencies = dependencies
  }

  /** Reads everything from storage, at startup and after a failed transaction. */
  load(now: WallTime): void {
    this.#state = { incidents: this.#tables.liveIncidents(now), groups: this.#tables.groups() }
    this.#silences = this.#tables.silences(now)
    const rules = this.#tables.setting("rules")
    this.#rules = rules === undefined ? noRules : JSON.parse(rules)
  }

  get rules(): AlertRules {
    return this.#rules
  }

  /** All stored silences, expired ones included. */
  storedSilences(): readonly Silence[] {
    return this.#tables.silences(wallTime(0))
  }

  /** The silences that can still apply. */
  get silences(): readonly Silence[] {
    return this.#silences
  }

  /** All incidents that can still change. */
  get all(): readonly Incident[] {
    return [...this.#state.incidents.values()]
  }

  get groups(): readonly Group[] {
    return [...this.#state.groups.values()]
  }

  /** Applies new events and everything that is due at `now`. */
  take(events: readonly PlacedEvent[], evidence: Evidence, now: WallTime): void {
    const cluster = this.#dependencies.cluster()
    const signals = events.map((event) => ({ event, cluster }))
    this.#apply(advance(this.#state, signals, { ...this.#circumstances(), evidence }, now), now)
  }

  /** Whether the evidence changes an incident without a new event. */
  isContradicted(evidence: Evidence): boolean {
    return isContradicted(this.#state, evidence)
  }

  /** When something is due without a new event. */
  nextAt(): WallTime | undefined {
    return nextAdvance(this.#state)
  }

  /** Finds an incident by its id or by a unique prefix of it. */
  find(id: string): Incident | undefined {
    const found = this.all.filter((incident) => incident.id.startsWith(id))
    return found.length === 1 ? found[0] : undefined
  }

  change(kind: "acknowledge" | "resolve", id: string, by: string, now: WallTime): void {
    const change = (incident: Incident) => (kind === "resolve" ? resolvedBy : acknowledged)(incident, by, now)
    this.#apply(withIncident(this.#state, change, id, this.#circumstances(), now), now)
  }

  silence(silence: Silence, now: WallTime): void {
    this.#tables.storeSilence(silence)
    this.#tables.removeSilences(wallTime(now - silenceKeptMs))
    this.#silences = [...this.#silences.filter(({ id }) => id !== silence.id), silence]
    this.#apply(recheckGroups(this.#state, this.#circumstances(), now), now)
  }

  endSilence(silence: Silence, now: WallTime): void {
    this.silence({ ...silence, startsAt: wallTime(Math.min(silence.startsAt, now)), endsAt: now }, now)
  }

  /** `carried` returns an open group as it continues under the new rules; `undefined` if it is closed. */
  replaceRules(rules: AlertRules, carried: (group: Group) => Group | undefined, now: WallTime): void {
    this.#tables.storeSetting("rules", JSON.stringify(rules))
    this.#rules = rules
    this.#apply(reroute(this.#state, this.#circumstances(), now, carried), now)
  }

  #circumstances(): RoutingContext {
    const { cluster, publicUrl } = this.#dependencies
    return { cluster: cluster(), publicUrl: publicUrl(), rules: this.#rules, silences: this.#silences }
  }

  #apply({ state, notifications }: Advanced, now: WallTime): void {
    const before = this.#state
    for (const [symptom, incident] of state.incidents) {
      if (before.incidents.get(symptom) !== incident) this.#tables.storeIncident(incident)
    }
    for (const [key, group] of state.groups) {
      if (before.groups.get(key) !== group) this.#tables.storeGroup(group)
    }
    for (const key of before.groups.keys()) if (!state.groups.has(key)) this.#tables.removeGroup(key)
    this.#state = state
    for (const notification of notifications) {
      assert(notification.incidents.length > 0, "a notification is about something")
      this.#dependencies.post(notification, now)
    }
  }
}
