/** Services that start after others and stop before them, in virtual time, with the real core (SPEC S28). */
import { expect, test } from "vitest"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const [app, database, web] = ["app", "database", "web"]

/** `web` after `app` after `database`, all on node 1 by default. */
function formed(nodes: Readonly<Record<string, readonly string[]>> = {}): World {
  const of = (name: string, after?: string) =>
    service(name, {
      ...selfLease,
      nodes: nodes[name] ?? ["n1", "n2", "n3"],
      ...(after === undefined ? {} : { after: [after] }),
    })
  const world = new World(calmConfigOf("1x3", { service: [of(app, database), of(database), of(web, app)] }), {
    seed: 3,
    serviceDelay: 50,
  })
  world.start()
  return world
}

const runs = (world: World) => world.runUntil(() => isWhole(world), 20_000)
const isWhole = (world: World) => [app, database, web].every((name) => world.active(name).length === 1)

/** `event` of each service, in the order in which it happened since `from`. */
function orderOf(world: World, event: string, from = 0): readonly unknown[] {
  return world.log.slice(from).flatMap((line) => (line.event === event ? [line.fields.service] : []))
}

test("[S28] services start one after the other, also in a takeover, and on different nodes", () => {
  const world = formed({ [web]: ["n2", "n1"] })
  expect(runs(world)).toBe(true)
  expect(orderOf(world, "service-running")).toEqual([database, app, web])
  const before = world.log.length
  world.kill(1)
  expect(world.runUntil(() => !isWhole(world), 5_000)).toBe(true)
  expect(runs(world)).toBe(true)
  // The one on another node stays up.
  expect(orderOf(world, "service-running", before)).toEqual([database, app])
})

test.each([
  { what: "their node goes to standby", stop: (world: World) => standby(world) },
  { what: "their agent leaves", stop: (world: World) => world.event(nodeId(1), { kind: "stop-requested" }) },
  {
    what: "an operator stops them",
    stop: (world: World) => {
      // Node 2 has to wait for the token, so the three commands are ordered together.
      for (const name of [database, app, web])
        world.command(2, { kind: "service-stop", service: serviceName(name) })
    },
  },
])("[S28] services stop in reverse order when $what", ({ stop }) => {
  const world = formed()
  expect(runs(world)).toBe(true)
  const before = world.log.length
  stop(world)
  expect(world.runUntil(() => orderOf(world, "service-stopped", before).length >= 3, 5_000)).toBe(true)
  expect(orderOf(world, "service-stopped", before).slice(0, 3)).toEqual([web, app, database])
})

test("[S28] a service that an operator stopped is not waited for, and one that cannot start is", () => {
  const world = formed({ [database]: ["n3"] })
  expect(runs(world)).toBe(true)
  world.kill(3)
  world.kill(1)
  world.run(3_000)
  world.start(1)
  world.run(5_000)
  expect(world.active(app)).toEqual([])
  world.command(2, { kind: "service-stop", service: serviceName(database) })
  expect(world.runUntil(() => world.active(app).length === 1, 5_000)).toBe(true)
})

test("[S28] only the service that fails is restarted", () => {
  const world = formed()
  expect(runs(world)).toBe(true)
  const before = world.log.length
  world.die(1, database)
  expect(runs(world)).toBe(true)
  world.run(1_000)
  expect(orderOf(world, "service-stopped", before)).toEqual([database])
})

function standby(world: World): void {
  world.command(2, { kind: "node-standby", node: nodeId(1) })
}
