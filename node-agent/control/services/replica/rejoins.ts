/**
 * The attempts to replace a replica's data: which orders cancel one, and when a failed one is repeated (SPEC
 * RS39). Each attempt may cost the primary a checkpoint and a full copy.
 */
import { isSameData } from "../../../../protocol/canonical.ts"
import type { ReplicaOrder } from "../../../core/step/replica.ts"
import { failureOf } from "../../../resources/resource.ts"

export type Follow = ReplicaOrder & { readonly kind: "follow" }

/** Delays in ms after a failure. Each is twice the previous one. */
const delayMin = 1_000
const delayMax = 300_000

export class Rejoins {
  /** Settles when no attempt is in progress. */
  idle: Promise<unknown> = Promise.resolve()
  #backoff: { delay: number; until: number; failure?: string | undefined } = { delay: delayMin, until: 0 }

  /** Time in ms until the next attempt is due. */
  get dueIn(): number {
    return Math.max(0, this.#backoff.until - performance.now())
  }

  /** Ends the backoff. An attempt that is in progress starts no new one if it fails. */
  reset(): void {
    this.#backoff = { delay: delayMin, until: 0 }
  }

  /** Throws the last failure again while no attempt is due. */
  async attempt(rejoin: () => Promise<void>): Promise<void> {
    const backoff = this.#backoff
    if (this.dueIn === 0) {
      const failure = failureOf(rejoin())
      this.idle = failure
      backoff.failure = await failure
      if (backoff.failure === undefined) return this.reset()
      backoff.until = performance.now() + backoff.delay
      backoff.delay = Math.min(2 * backoff.delay, delayMax)
    }
    throw new Error(backoff.failure)
  }
}

/** Whether the work for `before` has to end. That the node enters the set is a result of this work. */
export function supersedes(next: Follow, before: Follow | undefined): boolean {
  if (before === undefined || !isSameData(next.primary, before.primary)) return true
  const keepsMore = offsetToShare(next) > offsetToShare(before)
  return before.mayReplace && next.isInSet !== true && (!next.mayReplace || keepsMore)
}

/** The whole old copy is kept unless the primary has the replica's data up to this offset. */
function offsetToShare({ keep, markOffset = Number.POSITIVE_INFINITY }: Follow): number {
  return keep === "diverged-writes" ? 0 : markOffset
}
