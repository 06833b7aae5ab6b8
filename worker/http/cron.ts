/** The work of the cron trigger. */
import { wallTime } from "../../protocol/units.ts"
import type { ClusterWitness } from "../cluster/cluster.ts"
import type { Meter } from "../cluster/meter.ts"
import type { OverdueCluster } from "../cluster/registry.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import { objectAt, registryOf } from "./clusters.ts"

/** The free plan allows fifty requests in one run of the cron trigger. */
const calledAtOnce = 40
/** Delay after a failed call, so that the failing cluster does not stay at the front of the queue. */
const calledAgainMs = 60_000
/** The embedded witness runs all objects on one thread, where a burst of calls would delay the votes. */
const embeddedPauseMs = 50
/** A run ends before the next one begins. */
const runLongestMs = 55_000

/**
 * Runs each minute. A cluster whose alarm was lost would otherwise not notice silent sites. Only clusters
 * whose alarm should have fired are called, because each call counts towards the quota. A run that reaches
 * the plan's limit of requests ends there, and the next one continues.
 */
export async function visitClusters(
  environment: Environment<ClusterWitness>,
  isEmbedded: boolean,
): Promise<void> {
  const registry = registryOf(environment)
  const from = readClock()
  for (let isMore = true; isMore;) {
    const overdue: readonly OverdueCluster[] = await registry.overdueClusters(calledAtOnce)
    const meters: Record<string, Meter> = {}
    const listed: string[] = []
    const calls = overdue.map(async ({ name, place, shortage, budget }, index) => {
      if (isEmbedded) await scheduler.wait(index * embeddedPauseMs)
      const later = wallTime(readClock() + calledAgainMs)
      const visited = await objectAt(environment, place)
        .visit(shortage, budget)
        .catch(() => undefined)
      if (visited?.meter !== undefined) meters[name] = visited.meter
      if (visited?.isListed === true) listed.push(name)
      return [name, visited?.next ?? later] as const
    })
    const next = Object.fromEntries(await Promise.all(calls))
    if (overdue.length > 0) await registry.noteCalled(next, meters, listed)
    isMore = overdue.length === calledAtOnce && readClock() - from < runLongestMs
  }
}
