/** Schedules in which the next membership stands long before the old lease expires (SPEC S33). */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { oneSite, type Plain, service } from "../../support/config-builder.ts"
import { ipService } from "../../support/layouts.ts"
import { editFiles, withService } from "../configuration/edited-files.ts"
import { World } from "../world/world.ts"

export const longLease = { lease_ms: 3000 }

const withProof = (proof: Plain): Plain => ({
  timings: longLease,
  service: [service("web", { ...ipService, ...proof })],
})

export const gated = withProof({})
const withMargin = withProof({ proof: "self-lease", self_lease_margin_ms: 8000 })

/** Node 1 runs `web`. The `older` nodes have version 0.2.0. */
export function formed(config: ClusterConfig, ...older: readonly number[]): World {
  const world = new World(config, { seed: 1 })
  for (const id of older) world.host(id).versions = { min: 2, max: 3 }
  world.start()
  world.run(8_000)
  if (world.active("web").join() !== "1") throw new Error("the service does not run on node 1")
  return world
}

/** The owner's agent dies, and its service continues for as long as it may. */
function ownerDies(world: World): string | undefined {
  world.kill(1)
  world.run(15_000)
  return world.violations[0] ?? (world.active("web").join() === "2" ? undefined : "no failover")
}

/** The others get a file with `gate`, while the owner still relies on its margin. */
function marginRemoved(config: ClusterConfig): string | undefined {
  const world = formed(config)
  for (const id of [2, 3, 4, 5]) {
    editFiles(world, withService(config, { proof: { kind: "gate" } }), id)
    world.run(5_000)
  }
  world.kill(1)
  world.run(5_000)
  // The next membership waits for another old lease, while the margin still runs.
  world.kill(5)
  world.run(10_000)
  return world.violations[0]
}

/** [L2] The owner retransmits a token that the others have handled. It is cut off, and the token returns late. */
function lastTokenLate(config: ClusterConfig): string | undefined {
  const world = formed(config)
  world.runUntil(() => world.core(1).ring?.holding !== undefined, 1_000)
  world.cuts.add("2>1")
  world.slowed.set("3>1/0", () => 130)
  const handled = world.core(3).ring?.handled
  world.runUntil(() => world.core(3).ring?.handled !== handled, 1_000)
  for (const id of [2, 3]) world.cut(1, id)
  world.run(2_000)
  return world.violations[0]
}

const play = (config: ClusterConfig) => ownerDies(formed(config))

export const earlySchedules = {
  "last-token-late": { layout: "1x3", config: { ...gated, timings: {} }, play: lastTokenLate },
  "early-gate": { layout: "1x3", config: gated, play },
  "early-margin": { layout: "1x3", config: withMargin, play },
  "early-old-margin": { layout: "1x3", config: { ...oneSite(5), ...withMargin }, play: marginRemoved },
  "early-witness": { layout: "1x2", config: gated, play },
  "early-older-agent": {
    layout: "1x3",
    config: gated,
    play: (config: ClusterConfig) => ownerDies(formed(config, 3)),
  },
} as const
