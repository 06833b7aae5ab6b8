/** Questions between the faults of a seed, so that some are asked just before and after each restart (SPEC LN13). */

import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { World } from "../world/world.ts"

/** Each running node may ask one other node. No two questions of a run have the same text. */
export function askAround(world: World, random: Random): void {
  const ids = [...world.hosts.keys()]
  for (const { id, node, frozen } of world.hosts.values()) {
    const to = ids[Math.floor(draw(random) * ids.length)]
    if (node === undefined || frozen || to === undefined || to === id) continue
    world.command(id, { kind: "ask", node: to, text: `from ${id} at ${world.now}` })
  }
}
