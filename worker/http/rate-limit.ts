/**
 * Limits the requests for one cluster, so that no cluster can overload a shared witness. Only requests with a
 * valid signature or credential count (SPEC W21). Each isolate counts independently, before it wakes an
 * object: an exact count is not needed to stop a flood. Pure.
 */
import type { WallTime } from "../../protocol/units.ts"

export interface Bucket {
  readonly tokens: number
  readonly at: WallTime
}

export interface Limit {
  readonly perSecond: number
  readonly burst: number
}

/** Sixteen sites that post once a second, with room for bursts while memberships change. */
export const postLimit: Limit = { perSecond: 40, burst: 200 }
/** For operators, dashboards and scripts. */
export const requestLimit: Limit = { perSecond: 10, burst: 100 }
/** How often requests that fit no known key or credential make an isolate ask the registry. */
export const doubtLimit: Limit = { perSecond: 0.2, burst: 5 }
/** For each removed node that runs services. */
export const removedNodeLimit: Limit = { perSecond: 1 / 60, burst: 1 }

/** The bucket after one more request; `undefined` if the limit is reached. */
export function take(
  bucket: Bucket | undefined,
  { perSecond, burst }: Limit,
  now: WallTime,
): Bucket | undefined {
  // A step back counts as time too. Otherwise an empty bucket would stay empty until the clock has caught up.
  const gained = bucket === undefined ? burst : (Math.abs(now - bucket.at) * perSecond) / 1_000
  const tokens = Math.min(burst, (bucket?.tokens ?? 0) + gained)
  return tokens < 1 ? undefined : { tokens: tokens - 1, at: now }
}

/** The limit that the deployment sets. The burst is five seconds' worth of requests. */
export function limitOf(text: string | undefined, fallback: Limit): Limit {
  const perSecond = Number(text)
  return Number.isFinite(perSecond) && perSecond > 0 ? { perSecond, burst: 5 * perSecond } : fallback
}

/** The buckets of an isolate. All are dropped when there are too many. */
export class RateLimiter {
  #buckets = new Map<string, Bucket>()

  allows(key: string, limit: Limit, now: WallTime): boolean {
    const bucket = this.#buckets.get(key)
    const next = take(bucket, limit, now)
    if (next === undefined) return false
    if (this.#buckets.size >= bucketsMax && bucket === undefined) this.#buckets = new Map()
    this.#buckets.set(key, next)
    return true
  }
}

const bucketsMax = 10_000
