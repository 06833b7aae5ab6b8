/** A schedule in which a ticket vote reaches the disk of one member only, which returns later (SPEC M5). */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { ticketName } from "../../../protocol/units.ts"
import type { Schedule } from "../schedules.ts"
import { World } from "../world/world.ts"

const main = ticketName("main")

function expectSoon(world: World, what: string, condition: () => boolean): void {
  if (!world.runUntil(condition, 60_000)) throw new Error(`expected that ${what}`)
}

const isActiveInNorth = (world: World): boolean => world.active("ledger").some((id) => id <= 3)

/**
 * South's vote for north expires. Node 4 orders a vote for south, stores it and dies. Nodes 5 and 6 restart,
 * which revives the vote for north, and renew it. Node 4 returns while north relies on that renewal.
 */
function revivedVote(config: ClusterConfig): string | undefined {
  const world = new World(config, { seed: 1 })
  world.start()
  expectSoon(world, "north runs the service", () => isActiveInNorth(world))
  world.cut("north", "@witness")
  world.cut("north", "south")
  expectSoon(world, "node 4 orders a vote", () => world.core(4).tickets.get(main)?.ordering?.site === "south")
  for (const id of [5, 6]) world.host(id).diskFull = true
  expectSoon(world, "node 4 stores its vote", () => world.host(4).disk?.pledges[0]?.site === "south")
  world.powerOff(4, 5, 6)
  for (const id of [5, 6]) world.host(id).diskFull = false
  world.heal()
  // The witness would tell of south's epoch, and north would claim a higher one instead of renewing.
  world.witnessUp = false
  world.start(5, 6)
  expectSoon(world, "north runs the service again", () => isActiveInNorth(world))
  world.cut("north", "south")
  world.cut("north", "@witness")
  world.witnessUp = true
  world.start(4)
  expectSoon(world, "south takes over", () => world.active("ledger").some((id) => id > 3))
  return world.violations[0]
}

const config = { timings: { heartbeat_ms: 1_000, lease_ms: 1_200, mandate_ttl_ms: 16_000 } }

export const hiddenVoteSchedules = {
  "revived-vote": { layout: "2x3", config, play: revivedVote },
} satisfies Record<string, Schedule>
