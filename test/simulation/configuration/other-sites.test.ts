/** Sites that have different configurations while no witness orders changes: how the cluster agrees again (SPEC LC6). */

import { expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId } from "../../../protocol/units.ts"
import { accepted, type Plain, parse, service, siteNode, sitesOf } from "../../support/config-builder.ts"
import { change } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import { documentOf, readDocument } from "../faults/documents.ts"
import type * as worlds from "../world/world.ts"
import { World } from "../world/world.ts"

type Worlds = Pick<typeof worlds, "World">

/** Both sites have two nodes and a service of their own. `strong` has two votes at its site. */
const twoPairs = (version: number, strong: number): Plain => ({
  ...sitesOf({ north: 2, south: 2 }),
  version,
  node: [1, 2, 3, 4].map((id) => ({
    ...siteNode(id, id < 3 ? "north" : "south"),
    votes: id === 1 || id === strong ? 2 : 1,
  })),
  ticket: [
    { name: "here", sites: ["north"] },
    { name: "there", sites: ["south"] },
  ],
  service: [
    service("ledger", { ticket: "here", nodes: ["n1", "n2"], ...selfLease }),
    service("pumps", { ticket: "there", nodes: ["n3", "n4"], ...selfLease }),
  ],
})

test("a service whose ticket only the other site can hold is not down here", () => {
  const world = new World(accepted(parse(twoPairs(1, 4))), { seed: 3 })
  world.start()
  world.run(10_000)
  const { services } = statusOf(world.core(3), localTime(world.host(3), world.now))
  expect(services.find(({ name }) => name === "ledger")).toMatchObject({
    down: false,
    expected: false,
    active_site: "north",
  })
})

test("the status shows that such a service waits, or is down, at its site", () => {
  const world = new World(accepted(parse(twoPairs(1, 4))), { seed: 3 })
  const shown = () => statusOf(world.core(3), localTime(world.host(3), world.now)).services[0]
  world.start(2, 3, 4)
  world.run(10_000)
  expect(shown()?.pending_at).toBe("north")
  world.start(1)
  world.run(10_000)
  expect(shown()).toMatchObject({ pending_at: undefined, at_holder: { state: "running" } })
  for (const id of [1, 2]) world.command(1, { kind: "node-standby", node: nodeId(id) })
  world.run(10_000)
  expect(shown()?.at_holder).toEqual({ site: "north", state: "down" })
})

/** North made a change active that gives south's votes to n3. The files of south give them to n4. */
function changedAtNorth({ World: Engine }: Worlds = { World }): World {
  const world = new Engine(accepted(parse(twoPairs(1, 4))), { seed: 3, readConfiguration: readDocument })
  world.start()
  world.run(5000)
  world.kill(1, 2)
  for (const id of [1, 2]) {
    const host = world.host(id)
    const configuration = {
      document: documentOf(twoPairs(2, 3)),
      prepared: null,
      longest: host.config.timings,
    }
    if (host.disk !== undefined) host.disk = { ...host.disk, configuration }
  }
  return world
}

test("[LC6] the ring of a site orders what another site has ordered, and no service notices", () => {
  const world = changedAtNorth()
  const [owner = 0] = world.active("pumps")
  const epoch = world.epochOf(owner, "pumps")
  world.start(1, 2)
  const isTaken = () => [3, 4].every((id) => world.core(id).config.version === 2)
  expect(world.runUntil(isTaken, 10_000)).toBe(true)
  world.run(10_000)
  expect(world.epochOf(owner, "pumps")).toBe(epoch)
  expect(world.active("ledger")).toHaveLength(1)
  expect(world.violations).toEqual([])
})

/** n3 hears north, and n4 hears no node. Each would be a majority of south, by one of the two configurations. */
function parted(engine?: Worlds): readonly string[] {
  const world = changedAtNorth(engine)
  for (const other of [1, 2, 3]) world.cut(nodeId(4), nodeId(other))
  world.run(5000)
  world.start(1, 2)
  world.run(20_000)
  return world.violations
}

const takenAtOnce: Patch = {
  file: "node-agent/core/configuration/received.ts",
  find: "if (!needsOwnRing(node, config))",
  replace: "if (config !== undefined)",
}

test("[LC6] without that rule, two parts of a site act by different votes", async () => {
  expect(parted()).toEqual([])
  const broken = (await importPatched("test/simulation/world/world.ts", [takenAtOnce])) as Worlds
  expect(parted(broken)).not.toEqual([])
})

test.each([
  { sites: { north: 1, south: 1 }, isolated: 2, other: 1 },
  { sites: { north: 1, south: 1, west: 1 }, isolated: 1, other: 3 },
])("[LC6] only one side of a cut accepts a change: $sites", ({ sites, isolated, other }) => {
  const file = (version: number, ...added: readonly string[]): Plain => ({
    ...sitesOf(sites),
    version,
    ticket: [{ name: "main", sites: Object.keys(sites) }],
    service: ["ledger", ...added].map((name) => service(name, { ticket: "main", ...selfLease })),
  })
  const world = new World(accepted(parse(file(1))), { seed: 3, readConfiguration: readDocument })
  world.start()
  world.run(10_000)
  for (const id of world.hosts.keys()) if (id !== isolated) world.cut(id, isolated)
  world.run(20_000)
  expect(change(world, isolated, file(2, "pumps"))).toContain("could accept a different change")
  expect(change(world, other, file(2, "valves"))).toContain("is active")
  world.heal()
  world.run(60_000)
  expect(world.core(isolated).config.checksum).toBe(world.core(other).config.checksum)
  expect(world.active("valves")).toHaveLength(1)
})
