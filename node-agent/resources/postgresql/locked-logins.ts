/**
 * Notices that logins wait for a lock, which needs no connection (SPEC PG29.2).
 *
 * A login reads catalogs before `lock_timeout` applies, and the first one after a start reads all of them. A
 * standby replays the primary's exclusive locks, so this happens there too. The login's process keeps its
 * connection slot until it gets the lock, even if its client has gone. So the agent does not add another.
 */
import { hasLockedLogin } from "./server.ts"

export class LockedLogins {
  readonly #data: string
  /** The databases that had a waiting login at the last look. */
  readonly #databases = new Set<string>()

  constructor(data: string) {
    this.#data = data
  }

  /** Whether a login to the database waits for a lock now. Scans all processes. */
  isWaiting(database: string): boolean {
    const isFound = hasLockedLogin(this.#data, database)
    if (isFound) this.#databases.add(database)
    else this.#databases.delete(database)
    return isFound
  }

  /** Like `isWaiting`, but looks only if the last look found one. */
  isStillWaiting(database: string): boolean {
    return this.#databases.has(database) && this.isWaiting(database)
  }
}
