/** Tells the operator when a change to shorter timings takes effect (SPEC LC5). */

import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { instant } from "../../../../protocol/units.ts"
import { settlingEnd } from "../../../core/configuration/spread.ts"
import { longestOf } from "../../../core/step/durable.ts"

export function shorterTimingsLines(active: ClusterConfig, next: ClusterConfig): readonly string[] {
  const from = active.timings
  const to = next.timings
  if (to.lease >= from.lease && (next.sites.length < 2 || to.mandateTtl >= from.mandateTtl)) return []
  const wait = settlingEnd({ config: next, configuration: { longest: longestOf([from, to]) } }, instant(0))
  return [
    `the shorter failover times take effect automatically about ${Math.round(wait / 1_000)} s after the change. ` +
      "Until then the previous times apply, and the timings cannot be changed back",
  ]
}
