/**
 * Shares the request limit of a provider among all pointers that use it (SPEC PT16).
 *
 * Nodes cannot count each other's requests, so each node that has such a pointer gets an equal part. Checks
 * and probes use at most 30 % of the limit, and so do repeated attempts. The rest is left for takeovers,
 * which never wait.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { appliesTo } from "../../../protocol/configuration/scope.ts"
import { pointerDriverOf } from "../../resources/drivers.ts"
import type { Quota } from "../../resources/pointer.ts"

/** `confirm` is a check of a pointer that is in doubt. */
export type Errand = "set" | "confirm" | "check" | "probe"

const poolShare = 0.3
/** The part of a pool that may be used at once. The rest becomes available evenly over the period. */
const burstShare = 1 / 3
/** How often a new owner may set and confirm a pointer without waiting. */
const freeAttempts = 3

/** A token bucket that serves its callers in order. Times are in ms. */
class Pool {
  #fullAt = -Infinity

  /** Returns when the requests may be sent, such that no period has more than `size`. */
  reserve(requests: number, size: number, period: number, now: number): number {
    const timePerRequest = period / (size * (1 - burstShare))
    const from = Math.max(this.#fullAt, now)
    this.#fullAt = from + requests * timePerRequest
    return this.#fullAt - Math.max(requests, size * burstShare) * timePerRequest
  }
}

/** The budgets of one node. */
export class PointerBudgets {
  readonly #config: () => ClusterConfig
  readonly #pools = new Map<string, Pool>()

  constructor(config: () => ClusterConfig) {
    this.#config = config
  }

  /** Returns when the errand may begin. */
  reserve(quota: Quota, errand: Errand, now: number): number {
    const key = `${isRoutine(errand) ? "routine" : "repair"} ${quota.provider}`
    const pool = this.#pools.get(key) ?? new Pool()
    this.#pools.set(key, pool)
    return pool.reserve(costOf(quota, errand), poolShare * this.#partOf(quota), quota.period, now)
  }

  /** This node's part of the limit. If pointers state different limits, the lowest applies. */
  #partOf({ provider, requests }: Quota): number {
    const { services, nodes } = this.#config()
    const users = new Set<number>()
    let limit = requests
    for (const service of services)
      for (const pointer of service.pointers ?? []) {
        const quota = pointerDriverOf(pointer).quota(pointer)
        if (quota?.provider !== provider) continue
        limit = Math.min(limit, quota.requests)
        for (const node of nodes)
          if (service.nodes.includes(node.id) && appliesTo(pointer, node)) users.add(node.id)
      }
    return limit / Math.max(1, users.size)
  }
}

/** What one pointer may still spend, and its places in the queues. */
export class Allowance {
  readonly #budgets: PointerBudgets
  readonly #quota: Quota
  /** Reservations outlast an activation, so that restarts do not lengthen the queue. */
  readonly #turns = new Map<Errand, number>()
  /** Requests that were sent without a reservation, and when that was last counted. */
  #free = { used: 0, at: 0 }

  constructor(budgets: PointerBudgets, quota: Quota) {
    this.#budgets = budgets
    this.#quota = quota
  }

  /** Another node has the service, so the next activation here is a takeover. */
  renew(): void {
    this.#free.used = 0
  }

  /** When the errand may begin. Unless that is after `now`, its requests count as sent. */
  turnOf(errand: Errand, now: number): number {
    if (!isRoutine(errand) && this.#takeFree(errand, now)) return now
    const turn = this.#turns.get(errand) ?? this.#budgets.reserve(this.#quota, errand, now)
    if (turn > now) this.#turns.set(errand, turn)
    else this.#turns.delete(errand)
    return turn
  }

  /** One attempt returns in each period, because a node that was cut off has not seen the other owner. */
  #takeFree(errand: Errand, now: number): boolean {
    const { costs, period } = this.#quota
    const attempt = costs.set + costs.check
    const returned = (attempt * (now - this.#free.at)) / period
    const used = Math.max(0, this.#free.used - returned) + costOf(this.#quota, errand)
    if (used > freeAttempts * attempt) return false
    this.#free = { used, at: now }
    return true
  }
}

function isRoutine(errand: Errand): boolean {
  return errand === "check" || errand === "probe"
}

function costOf({ costs }: Quota, errand: Errand): number {
  return costs[errand === "confirm" ? "check" : errand]
}
