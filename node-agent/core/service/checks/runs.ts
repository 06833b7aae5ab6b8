/** Which health checks a node runs, and how single runs add up to a result (SPEC CK2). */
import type { CheckConfig, ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../../protocol/units.ts"

export interface Tally {
  /** Undefined while the check is pending. */
  readonly passes: boolean | undefined
  /** Consecutive runs that contradict `passes`. */
  readonly against: number
}

export const noRuns: Tally = { passes: undefined, against: 0 }

/** The first success needs no `rise`, because there is no failure to recover from. */
export function withRun(
  { passes, against }: Tally,
  succeeded: boolean,
  { rise, fall }: Pick<CheckConfig, "rise" | "fall">,
): Tally {
  if (succeeded === passes) return { passes, against: 0 }
  const needed = succeeded ? (passes === undefined ? 1 : rise) : fall
  return against + 1 >= needed ? { passes: succeeded, against: 0 } : { passes, against: against + 1 }
}

export function checksOf({ require = [], prefer = [] }: ServiceConfig): readonly string[] {
  return [...require, ...prefer]
}

/** A node runs the checks that watch it (SPEC CK12), and those of the services that it may run. */
export function runsCheck({ nodes, services }: ClusterConfig, node: NodeId, check: CheckConfig): boolean {
  const isListed = nodes.some(({ id, name }) => id === node && (check.nodes?.includes(name) ?? true))
  if (check.isWatched && isListed) return true
  return services.some((service) => service.nodes.includes(node) && checksOf(service).includes(check.name))
}

export function checksOn(config: ClusterConfig, node: NodeId): readonly CheckConfig[] {
  return (config.checks ?? []).filter((check) => runsCheck(config, node, check))
}
