/**
 * Timings for tests whose subject is not the ring. A cluster is idle most of the time, and these timings shorten
 * the waits. A long run leaves the timings of the profiles as they are.
 */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { Plain } from "./config-builder.ts"
import { configOf, type LayoutName } from "./layouts.ts"
import { isLongRun } from "./long-run.ts"

/** A fifth of the heartbeats. A dead node is noticed after a second, and the ring lease is longer by the same amount (SPEC T1). */
export const calmRing = isLongRun ? {} : { heartbeat_ms: 1_000, lease_ms: 1_200 }

/** Sites renew their votes for each other every two seconds. A lost site is replaced after 16 s. */
export const calmVotes = isLongRun ? {} : { mandate_ttl_ms: 16_000 }

/** Like `configOf`, with a calm ring. */
export function calmConfigOf(layout: LayoutName, more: Plain = {}): ClusterConfig {
  return configOf(layout, { ...more, timings: { ...calmRing, ...(more.timings as Plain | undefined) } })
}
