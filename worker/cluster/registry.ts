/**
 * The list of all clusters, kept in a separate object: where their objects are located, who may call them,
 * when the cron trigger has to, and how they are.
 */
import type { WallTime } from "../../protocol/units.ts"
import { AlertTables } from "../alert-service/tables.ts"
import { type KnownPlace, movedFrom, type Place } from "../common/place.ts"
import type { ClusterDigest, ClusterRow } from "../portable/dashboard/pages/clusters.ts"
import type { Tables } from "../storage/schema.ts"
import type { CountedSql } from "../storage/sql.ts"
import type { Access } from "./access.ts"
import type { Shortage } from "./budget/account.ts"
import type { Budget } from "./budget/budget.ts"
import type { Meter } from "./meter.ts"

/** `access` is missing until the object of a cluster that an earlier release registered is first called. */
export interface Listed extends KnownPlace {
  readonly access?: Access | undefined
}

export type Directory = readonly { readonly name: string; readonly listed: Listed }[]

/** A cluster's answer to the cron trigger. */
export interface Visited {
  /** When its alarm will be overdue. */
  readonly next: WallTime
  readonly meter: Meter | undefined
  /** Whether the registry has its current state. */
  readonly isListed: boolean
}

export interface OverdueCluster {
  readonly name: string
  readonly place: Place
  readonly shortage?: Shortage | undefined
  readonly budget?: Budget | undefined
}

export interface Move {
  readonly from: Place
  readonly next: Place
}

/** A cluster's state was true `at` this time. If it stays so, a call at `next` confirms it. */
interface Confirmation {
  readonly at: WallTime
  readonly next: WallTime
}

/** No cluster can have this name. */
const confirmations = ":confirmed"
type Calls = Readonly<Record<string, number>> & {
  readonly [confirmations]?: Readonly<Record<string, Confirmation>>
}

/** The cron trigger runs once a minute, and may miss a run. */
const confirmationGraceMs = 120_000

export class Registry {
  readonly #storage: DurableObjectStorage
  readonly #tables: Tables
  readonly #settings: AlertTables

  constructor(storage: DurableObjectStorage, tables: Tables, sql: CountedSql) {
    this.#storage = storage
    this.#tables = tables
    this.#settings = new AlertTables(sql)
  }

  register(name: string): void {
    this.#storage.transactionSync(() => {
      this.#tables.migrate()
      this.#tables.registerCluster(name)
    })
  }

  unregister(name: string): void {
    if (!this.#tables.exist()) return
    this.#tables.unregisterCluster(name)
    // Without a copy the Worker asks the object, so this cannot lock out a cluster that is being recreated.
    this.#settings.removeSetting(`access:${name}`)
    this.#settings.removeSetting(`digest:${name}`)
  }

  noteDigest(cluster: string, digest: ClusterDigest, confirmation: Confirmation): void {
    this.#tables.migrate()
    // The registry is outside the jurisdiction, so it keeps none of the cluster's words and names.
    const isConfined = this.#tables.place(cluster)?.jurisdiction !== undefined
    const kept = isConfined ? { ...digest, reason: "", vote: digest.vote && "some nodes" } : digest
    this.#settings.storeSetting(`digest:${cluster}`, JSON.stringify({ digest: kept, ...confirmation }))
    // A cluster that was silent is called only once an hour.
    if ((this.#nextCalls()[cluster] ?? 0) > confirmation.next + confirmationGraceMs / 2)
      this.noteCalled({ [cluster]: confirmation.next }, [], confirmation.at)
  }

  /** Reads two rows for each cluster. */
  rows(only: string | undefined, now: WallTime): readonly ClusterRow[] {
    const confirmed = this.#nextCalls()[confirmations] ?? {}
    const names = only === undefined ? this.names() : this.placeOf(only) === undefined ? [] : [only]
    return names.map((name) => {
      const text = this.#settings.setting(`digest:${name}`)
      if (text === undefined) return { name, isOutdated: true }
      const sent: Confirmation & { readonly digest: ClusterDigest } = JSON.parse(text)
      const called = Object.hasOwn(confirmed, name) ? confirmed[name] : undefined
      const { at, next } = called !== undefined && called.at >= sent.at ? called : sent
      return { name, digest: sent.digest, confirmedAt: at, isOutdated: now > next + confirmationGraceMs }
    })
  }

  noteAccess(cluster: string, access: Access): void {
    this.#tables.migrate()
    this.#settings.storeSetting(`access:${cluster}`, JSON.stringify(access))
  }

  listed(cluster: string): Listed | undefined {
    const place = this.placeOf(cluster)
    return place && { ...place, access: this.#accessOf(cluster) }
  }

  directory(): Directory {
    return this.names().map((name) => ({
      name,
      listed: { ...(this.#tables.place(name) ?? { object: name }), access: this.#accessOf(name) },
    }))
  }

  names(): readonly string[] {
    return this.#tables.exist() ? this.#tables.registeredClusters() : []
  }

  /** Clusters whose alarm should have fired by now, as far as known, the most overdue first. */
  overdue(limit: number, now: WallTime): readonly OverdueCluster[] {
    const next = this.#nextCalls()
    return this.names()
      .filter((name) => (next[name] ?? 0) <= now)
      .toSorted((a, b) => (next[a] ?? 0) - (next[b] ?? 0))
      .slice(0, limit)
      .map((name) => ({ name, place: this.placeOf(name) ?? { object: name } }))
  }

  /** Records when the cron trigger must next call each cluster, and whose state it has confirmed. */
  noteCalled(next: Readonly<Record<string, WallTime>>, listed: readonly string[], at: WallTime): void {
    const before = this.#nextCalls()
    const names = this.names()
    const current = (all: Readonly<Record<string, unknown>>): object =>
      Object.fromEntries(names.map((name) => [name, all[name]]))
    const confirmed = Object.fromEntries(listed.map((name) => [name, { at, next: next[name] }]))
    const calls = {
      ...current({ ...before, ...next }),
      [confirmations]: current({ ...before[confirmations], ...confirmed }),
    }
    this.#settings.storeSetting("next_calls", JSON.stringify(calls))
  }

  /** The location of a registered cluster's object. */
  placeOf(cluster: string): KnownPlace | undefined {
    if (!this.#tables.exist() || !this.#tables.isRegistered(cluster)) return undefined
    return this.#tables.place(cluster) ?? { object: cluster }
  }

  /**
   * The location of the object for a cluster that is about to be registered. `wanted` applies only to a
   * cluster that has never had an object.
   */
  assignPlace(cluster: string, wanted: Place): KnownPlace {
    return this.#storage.transactionSync(() => {
      this.#tables.migrate()
      const place = this.#tables.place(cluster)
      if (place !== undefined) return place
      if (this.#tables.isRegistered(cluster)) return { object: cluster }
      this.#tables.storePlace(cluster, wanted)
      return wanted
    })
  }

  /**
   * Starts moving a cluster. An interrupted move resumes with its original destination, because the object
   * there may already be active. `undefined` if there is no such cluster.
   */
  beginMove(cluster: string, wanted: Omit<Place, "object">): Move | undefined {
    const known = this.placeOf(cluster)
    if (known === undefined) return undefined
    const { next = movedFrom(known, wanted), ...from } = known
    this.#tables.storePlace(cluster, { ...from, next })
    return { from, next }
  }

  /** Records that the cluster is now at `place`. Returns false if its object is no longer `from`. */
  endMove(cluster: string, from: string, place: Place): boolean {
    if (this.placeOf(cluster)?.object !== from) return false
    this.#tables.storePlace(cluster, place)
    return true
  }

  #accessOf(cluster: string): Access | undefined {
    const text = this.#settings.setting(`access:${cluster}`)
    return text === undefined ? undefined : JSON.parse(text)
  }

  /** One row for all clusters, because each written row counts towards the quota. */
  #nextCalls(): Calls {
    return this.#tables.exist() ? JSON.parse(this.#settings.setting("next_calls") ?? "{}") : {}
  }
}
