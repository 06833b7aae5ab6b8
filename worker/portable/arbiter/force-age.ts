/** A force ages between its posts. Otherwise a node that was off would refute it (FQ12). */

import { millis } from "../../../protocol/units.ts"
import type { Reply } from "../../../protocol/witness/summaries.ts"

export interface TimedForce extends Pick<Reply, "forced"> {
  /** When `forced` was stored, in ms of the witness's clock. */
  readonly forcedAt?: number | undefined
}

export function timedForce(before: TimedForce, forced: Reply["forced"], now: number): TimedForce {
  return { forced, forcedAt: forced && (forced === before.forced ? before.forcedAt : now) }
}

export function forceInReply({ forced, forcedAt }: TimedForce, now: number): Pick<Reply, "forced"> {
  if (forced === undefined) return {}
  const stored = Math.max(0, Math.floor(now - (forcedAt ?? now)))
  return { forced: { ...forced, age_ms: millis(forced.age_ms + stored) } }
}
