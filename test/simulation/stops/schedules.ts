/** A shop that needs its disk, amid stops that are slow, fail or do not last (SPEC S28, S38, S39). */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { type Plain, resource, service } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import type { Schedule } from "../schedules.ts"
import { World } from "../world/world.ts"

export const [disk, shop] = [serviceName("disk"), serviceName("shop")]

export function shopTables(
  ofDisk: Plain = {},
  ofShop: Plain = {},
  needs: Plain = { after: [disk], only_with: [disk] },
): Plain {
  return {
    timings: calmRing,
    service: [
      service(disk, { ...selfLease, resource: [resource("mount", { restart_limit: 1 })], ...ofDisk }),
      service(shop, {
        ...(ofShop.proof === undefined && selfLease),
        ...needs,
        resource: [resource("cache"), resource("writer")],
        ...ofShop,
      }),
    ],
    fence: [{ name: "power", agent: "fence_apc", nodes: ["n1", "n2", "n3"] }],
  }
}

/** Everything runs on node 1, where the shop is slow to stop. */
export function formed(config: ClusterConfig): World {
  const world = new World(config, { seed: 3, serviceDelay: 20 })
  world.start()
  if (!world.runUntil(() => world.active(shop)[0] === 1, 30_000)) throw new Error("the shop is not on node 1")
  world.run(1_000)
  world.services.stopDurations.set("1:shop", 2_000)
  return world
}

export function move(world: World, name = disk): void {
  world.command(2, { kind: "service-move", service: name, to: nodeId(2) })
}

const isOff = (world: World, id: number): boolean => world.host(id).node === undefined

function schedule(play: (world: World) => string | undefined, config = shopTables()): Schedule {
  return {
    layout: "1x3",
    config,
    play(read) {
      const world = formed(read)
      const wrong = play(world)
      return world.violations[0] ?? wrong
    },
  }
}

/** Undefined if the shop is started again on that node. */
export function notRestarted(world: World, id: number, within = 30_000): string | undefined {
  const before = world.epochOf(1, shop)
  const isBack = () => world.active(shop)[0] === id && world.epochOf(id, shop) !== before
  return world.runUntil(isBack, within) ? undefined : `the shop was not started on node ${id}`
}

export const stopSchedules = {
  "disk-fails": schedule((world) => {
    world.die(1, disk)
    return notRestarted(world, 1)
  }),
  "disk-fails-under-maintenance": schedule((world) => {
    world.command(1, { kind: "maintenance-on", service: shop })
    world.run(1_000)
    world.die(1, disk)
    world.run(5_000)
    return world.host(1).running.has(shop) ? "the shop runs without its disk" : undefined
  }),
  "disk-moves": schedule((world) => {
    move(world)
    world.run(1_500)
    return world.active(disk)[0] === 1 ? notRestarted(world, 2) : "the disk lost its right under the shop"
  }),
  "dependent-cannot-stop": schedule((world) => {
    world.services.stopFailing.add("1:shop")
    move(world)
    return notRestarted(world, 2) ?? (isOff(world, 1) ? undefined : "node 1 was not fenced")
  }),
  "standby-in-order": schedule(
    (world) => {
      world.services.stopDurations.set("1:disk", 2_000)
      world.command(2, { kind: "node-standby", node: nodeId(1) })
      return notRestarted(world, 2) ?? (world.active(disk)[0] === 2 ? undefined : "the shop started first")
    },
    shopTables({}, {}, { after: [disk] }),
  ),
  "writer-hangs": schedule((world) => {
    world.services.resources.troubles.set("1:shop:writer", "hangs")
    move(world)
    world.run(5_000)
    world.services.resources.troubles.clear()
    return notRestarted(world, 2) ?? (isOff(world, 1) ? "node 1 was fenced for one failed stop" : undefined)
  }),
  "writer-lies": schedule((world) => {
    world.services.resources.troubles.set("1:shop:writer", "lies")
    move(world)
    return world.runUntil(() => isOff(world, 1), 30_000) ? notRestarted(world, 2) : "node 1 was not fenced"
  }),
  "stray-comes-back": schedule((world) => {
    for (let times = 0; times < 3; times++) {
      if (isOff(world, 3)) return "node 3 was fenced before its second failed stop"
      world.startByHand(3, shop)
      world.run(10_000)
    }
    return isOff(world, 3) && world.active(shop)[0] === 1 ? undefined : "node 3 was not fenced"
  }),
}
