/**
 * A simulated cluster whose posts reach the real alert router, as in the witness's object: each event
 * is processed once, and the latest reports are the evidence about incidents.
 */

import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { registrationOf } from "../../protocol/configuration/registration.ts"
import { type WallTime, wallTime } from "../../protocol/units.ts"
import { expire, newRecord, type Receipt, receive, type WitnessRecord } from "../../worker/cluster/record.ts"
import { conditionStateOf } from "../../worker/cluster/watch/evidence.ts"
import { type Evidence, isOutdatedBy } from "../../worker/portable/alerts/evidence.ts"
import type { Incident, PlacedEvent } from "../../worker/portable/alerts/incident.ts"
import { type AlertState, advance, nextAdvance, noAlerts } from "../../worker/portable/alerts/router.ts"
import { parseConfiguration, type WitnessConfiguration } from "../../worker/portable/arbiter/configuration.ts"
import type { WorldOptions } from "../simulation/world/world.ts"
import { World } from "../simulation/world/world.ts"
import { circumstances } from "../unit/worker/alerts/alert-builder.ts"

export class WitnessedWorld {
  readonly world: World
  /** `action: title, title`, as sent to the only receiver. */
  readonly told: string[] = []
  #record: WitnessRecord
  readonly #configuration: WitnessConfiguration
  #alerts: AlertState = noAlerts
  readonly #circumstances = circumstances()
  readonly #events = new Map<string, PlacedEvent>()
  /** Time that passed for the alerts only. */
  #ahead = 0

  constructor(config: ClusterConfig, options: WorldOptions) {
    this.world = new World(config, options)
    const { witness } = this.world
    const parsed = parseConfiguration(JSON.stringify({ ...registrationOf(config), preferred_nodes: [] }))
    if (parsed.kind === "error") throw new Error(parsed.error.detail)
    this.#configuration = parsed.value
    this.#record = newRecord(witness.state.witness, this.now)
    const answer = witness.receive.bind(witness)
    witness.receive = (summary, ...rest) => {
      this.#take(receive(this.#configuration, this.#record, [summary], this.now))
      answer(summary, ...rest)
    }
  }

  get now(): WallTime {
    return wallTime(1_000_000_000 + Math.round(this.world.now) + this.#ahead)
  }

  /** Incidents that are not resolved. */
  get live(): readonly Incident[] {
    return [...this.#alerts.incidents.values()].filter(({ phase }) => phase !== "resolved")
  }

  get incidents(): readonly Incident[] {
    return [...this.#alerts.incidents.values()]
  }

  run(seconds: number, each: () => void = () => undefined): void {
    for (let second = 0; second < seconds; second += 1) {
      this.world.run(1_000)
      this.#take(expire(this.#configuration, this.#record, this.now))
      each()
    }
  }

  /** Advances only the alerts, as if nothing else changed. */
  wait(seconds: number): void {
    const end = this.now + seconds * 1_000
    for (;;) {
      const next = nextAdvance(this.#alerts)
      if (next === undefined || next > end) return
      this.#ahead += Math.max(next - this.now, 1)
      this.#advance([])
    }
  }

  #take({ record, events }: Omit<Receipt, "outcomes">): void {
    this.#record = record
    const fresh = events.filter(({ id }) => !this.#events.has(id))
    for (const event of fresh) this.#events.set(event.id, event)
    this.#advance(fresh)
  }

  #advance(events: readonly PlacedEvent[]): void {
    const around = { ...this.#circumstances, evidence: this.#evidence() }
    const signals = events.map((event) => ({ event, cluster: around.cluster }))
    const { state, notifications } = advance(this.#alerts, signals, around, this.now)
    this.#alerts = state
    for (const { action, incidents } of notifications)
      this.told.push(`${action}: ${incidents.map(({ title }) => title).join(", ")}`)
  }

  #evidence(): Evidence {
    return {
      standing: (condition) => conditionStateOf(condition, this.#record.watch, this.#configuration),
      isOutdated: (event) => isOutdatedBy(event, this.#events.values()),
    }
  }
}
