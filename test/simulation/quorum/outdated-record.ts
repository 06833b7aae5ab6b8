/** A node returns with a record from before later starts, and a peer that remembers them rejects it (SPEC V12.14). */

import { changeableWorld, cluster } from "../../support/configurations.ts"
import { patch } from "../../support/removed-rules.ts"
import type { Mutation } from "../mutations.ts"
import { ledger } from "../replicas/setup.ts"
import type { World } from "../world/world.ts"

export interface Return {
  readonly seed: number
  /** The starts of n1 that its record lacks. */
  readonly forgotten: number
  /** How often an operator restarts n1 after the rejection. */
  readonly restarts: number
}

export function restart(world: World, id: number): void {
  world.kill(id)
  world.run(1_000)
  world.start(id)
  world.run(3_000)
}

/**
 * n1 and n2 continue without n3. Then n1 is reverted, n2 rejects it and dies, and n3 returns. Now no running
 * node knows what n1 and n2 have decided, so n1 and n3 must not act.
 */
export function meetsUninformedNode({ seed, forgotten, restarts }: Return): string | undefined {
  const world = changeableWorld(cluster(3, 1, {}), seed)
  // With an old record, the node uses a ring id a second time.
  world.tolerate((rule) => rule === "R9")
  world.start()
  world.run(10_000)
  world.kill(3)
  const snapshot = world.snapshot(1, ledger)
  for (let count = 0; count < forgotten; count += 1) restart(world, 1)
  const acts = (): boolean => world.active(ledger).length > 0
  if (!world.runUntil(acts, 20_000)) return "not active on two of three"
  world.revert(snapshot, "data-and-state")
  world.start(1)
  world.run(5_000)
  world.powerOff(2)
  for (let count = 0; count < restarts; count += 1) restart(world, 1)
  world.start(3)
  if (world.runUntil(acts, 60_000)) return "V12: acts on the vote of a node whose record is outdated"
  world.start(2)
  if (!world.runUntil(acts, 60_000)) return "not active although all nodes are back"
  world.run(20_000)
  // n1 has caught up by now, so its vote counts again.
  world.powerOff(2)
  world.run(20_000)
  return acts() ? world.violations[0] : "n1 has not regained its vote"
}

export const outdatedRecordSchedules = {
  "record-outdated": {
    layout: "1x3",
    play: () => meetsUninformedNode({ seed: 1, forgotten: 2, restarts: 2 }),
  },
} as const

export const outdatedRecordMutations: readonly Mutation[] = [
  {
    name: "outdated-record-votes",
    rule: "[V12] a node whose record a peer has shown to be outdated has no vote",
    patches: [patch("node-agent/core/node.ts", "distrustRecord(step, from)", "undefined")],
    shown: { by: "schedule", schedule: "record-outdated" },
  },
]
