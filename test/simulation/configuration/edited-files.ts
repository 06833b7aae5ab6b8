/** Schedules with files that an operator has edited on some nodes only, each written for one rule. */

import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis } from "../../../protocol/units.ts"
import type { World } from "../world/world.ts"

/** The file as an operator edited it. */
export function edited(config: ClusterConfig, change: Partial<ClusterConfig>): ClusterConfig {
  return { ...config, ...change, checksum: config.checksum.split("").reverse().join("") }
}

function withVotes(config: ClusterConfig, id: number, votes: number): ClusterConfig {
  return edited(config, { nodes: config.nodes.map((node) => (node.id === id ? { ...node, votes } : node)) })
}

/** The agents of these nodes start again with another file. */
export function editFiles(world: World, file: ClusterConfig, ...ids: readonly number[]): void {
  world.kill(...ids)
  for (const id of ids) world.host(id).config = file
  world.start(...ids)
}

const others = (world: World, id: number): readonly number[] =>
  [...world.hosts.keys()].filter((each) => each !== id)

/** [V13] By its own file a node is a majority alone, while the others continue by theirs. It is restarted once more. */
export function votesEdited(world: World): string | undefined {
  const [owner = 1] = world.active("ledger")
  const [id = 1] = others(world, owner)
  for (const other of others(world, id)) world.cut(id, other)
  for (let count = 0; count < 2; count++) {
    editFiles(world, withVotes(world.config, id, 5), id)
    world.run(10_000)
  }
  return world.violations[0]
}

/**
 * [V13] Two of three nodes agree on a file by which the first is a majority alone. Then the second meets the third, which
 * missed that: by the file of the third these two are a majority.
 */
export function votesHalfEdited(world: World): string | undefined {
  for (const other of [1, 2]) world.cut(3, other)
  editFiles(world, withVotes(world.config, 1, 5), 1, 2)
  world.run(10_000)
  world.heal()
  for (const other of [2, 3]) world.cut(1, other)
  world.run(20_000)
  return world.violations[0]
}

/** The service's fencing method and nodes in the edited file. */
export function withService(config: ClusterConfig, change: Partial<ServiceConfig>): ClusterConfig {
  return edited(config, { services: config.services.map((service) => ({ ...service, ...change })) })
}

const selfLease = (margin: number): Partial<ServiceConfig> => ({
  proof: { kind: "self-lease", margin: millis(margin) },
})

/** [S27] All nodes but the owner get the edited file, one after another. Then the owner's agent dies, and its service continues. */
function takenOver(world: World, change: Partial<ServiceConfig>): string | undefined {
  const [owner = 1] = world.active("ledger")
  for (const id of others(world, owner)) {
    editFiles(world, withService(world.config, change), id)
    world.run(5000)
  }
  world.kill(owner)
  world.run(10_000)
  return world.violations[0]
}

export const marginShortened = (world: World) => takenOver(world, selfLease(20))

/** The owner is no longer among the nodes of the service. */
export function ownerLeftOut(world: World): string | undefined {
  const owner = world.active("ledger")[0]
  const nodes = world.config.nodes.map(({ id }) => id).filter((id) => id !== owner)
  return takenOver(world, { nodes, ...selfLease(20) })
}

/**
 * [S27] South has a file by which the service takes longer to end. It must not take the service over, because north, which has
 * the old file, would not wait long enough when south dies.
 */
export function marginLengthened(world: World): string | undefined {
  editFiles(world, withService(world.config, selfLease(30_000)), 3, 4)
  world.run(10_000)
  world.cut("north", "south")
  world.cut("north", "@witness")
  world.run(60_000)
  world.heal()
  world.kill(3, 4)
  world.run(30_000)
  return world.violations[0]
}
