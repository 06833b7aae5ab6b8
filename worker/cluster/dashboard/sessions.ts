/**
 * The dashboard's sessions, as far as the objects must know them to make signing out final (SPEC W21).
 *
 * A session is an encrypted cookie. The registry knows which sessions have ended, but asking it would add a
 * request to each poll. So a cluster's object asks once per session and stores the answer. The registry notes
 * which clusters have asked, and signing out ends the session in each of them.
 */
import type { WallTime } from "../../../protocol/units.ts"
import { AlertTables } from "../../alert-service/tables.ts"
import type { CountedSql } from "../../storage/sql.ts"

/** Starts with the time at which the session expires, so that expired rows can be found by their key. */
export type SessionId = `${number}-${string}`

/** `ask-again`: the session is open, but the cluster will not be told when it ends. */
export type Admission = "open" | "ask-again" | "ended"

interface Stored {
  readonly isEnded: boolean
  /** Only in the registry. */
  readonly clusters: readonly string[]
}

/** Signing out takes up to two calls for each, and the free plan allows a request fifty. */
const clustersMax = 20
const prefix = "session:"

export class SessionStore {
  readonly #sql: CountedSql
  readonly #settings: AlertTables

  constructor(sql: CountedSql) {
    this.#sql = sql
    this.#settings = new AlertTables(sql)
  }

  isEnded(id: SessionId): boolean {
    return this.#read(id)?.isEnded ?? false
  }

  /** Returns the clusters that must end it too. Idempotent. */
  end(id: SessionId, now: WallTime): readonly string[] {
    const clusters = this.#read(id)?.clusters ?? []
    this.#store(id, { isEnded: true, clusters }, now)
    return clusters
  }

  /** The registry's answer to a cluster that does not know the session. */
  join(id: SessionId, cluster: string, now: WallTime): Admission {
    const { isEnded = false, clusters = [] } = this.#read(id) ?? {}
    if (isEnded) return "ended"
    if (clusters.includes(cluster)) return "open"
    if (clusters.length >= clustersMax) return "ask-again"
    this.#store(id, { isEnded, clusters: [...clusters, cluster] }, now)
    return "open"
  }

  /** Whether a cluster may serve the session. `join` asks the registry. */
  async admits(id: SessionId, join: () => Promise<Admission>, now: WallTime): Promise<boolean> {
    const known = this.#read(id)
    if (known !== undefined) return !known.isEnded
    const admission = await join()
    // The user may have signed out while the answer was on its way.
    if (admission === "ended" || this.isEnded(id)) return false
    if (admission === "open") this.#store(id, { isEnded: false, clusters: [] }, now)
    return true
  }

  #read(id: SessionId): Stored | undefined {
    const text = this.#settings.setting(prefix + id)
    return text === undefined ? undefined : JSON.parse(text)
  }

  #store(id: SessionId, stored: Stored, now: WallTime): void {
    // The margin covers the difference between the clocks of the Worker and the object.
    this.#sql.run("DELETE FROM settings WHERE name > ? AND name < ?", prefix, `${prefix}${now - 3_600_000}`)
    this.#settings.storeSetting(prefix + id, JSON.stringify(stored))
  }
}
