/** `quorumbeat simulate` with the oracle watching. */
import {
  type Outcome,
  type Part,
  type WhatIfOptions,
  whatIf,
} from "../../../node-agent/simulation/what-if.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { World } from "./world.ts"

/** The what-if's own violations come before those of the oracle. `prepare` gets each world before it starts. */
export function checkedWhatIf(
  config: ClusterConfig,
  parts: readonly Part[],
  options: WhatIfOptions,
  prepare?: (world: World) => void,
): Outcome {
  const worlds: World[] = []
  const { violations, ...outcome } = whatIf(config, parts, {
    ...options,
    simulator: (...given) => {
      const world = new World(...given)
      prepare?.(world)
      worlds.push(world)
      return world
    },
  })
  return { ...outcome, violations: [...violations, ...worlds.flatMap((world) => world.violations)] }
}
