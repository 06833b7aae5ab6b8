/** Files that are edited on some nodes of a cluster that never changed live: which one wins (SPEC LC12). */
import { describe, expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { calmRing } from "../../support/calm.ts"
import { type Plain, service, sitesOf, witness } from "../../support/config-builder.ts"
import { calmCluster } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import { documentOfFile, fileOf, readDocument } from "../faults/documents.ts"
import type * as worlds from "../world/world.ts"
import { World } from "../world/world.ts"

const first = (count: number) => fileOf(calmCluster(count, 1))
const edited = (count: number, version = 1) =>
  fileOf(calmCluster(count, version, { witness, timings: { voice_ttl_ms: 11_000 } }))

type Worlds = Pick<typeof worlds, "World">

function startedWorld(count: number, { World: Engine }: Worlds = { World }): World {
  const world = new Engine(first(count), {
    seed: 5,
    readConfiguration: readDocument,
    documentOf: documentOfFile,
  })
  world.start()
  world.run(10_000)
  return world
}

function restart(world: World, file: ClusterConfig, ...ids: readonly number[]): void {
  world.kill(...ids)
  for (const id of ids) world.host(id).config = file
  world.start(...ids)
}

const inUse = (world: World) => [...world.hosts.values()].map(({ node }) => node?.config.checksum)
const isWhole = (world: World) => (): boolean =>
  [...world.hosts.values()].every(
    ({ node }) => node?.view?.members.length === world.hosts.size && node.leaving === "no",
  )

describe("[LC12] a file that the site has not agreed on", () => {
  test.each([1, 2])(
    "does not take effect on one node, with version %i, and no service notices",
    (version) => {
      const world = startedWorld(3)
      const [owner = 1] = world.active("ledger")
      const epoch = world.epochOf(owner, "ledger")
      const other = owner === 3 ? 2 : 3
      restart(world, edited(3, version), other)
      for (let time = 0; time < 10_000; time += 50) {
        world.run(50)
        expect(world.active("ledger")).toEqual([owner])
      }
      expect(world.epochOf(owner, "ledger")).toBe(epoch)
      expect(isWhole(world)()).toBe(true)
      expect(new Set(inUse(world))).toEqual(new Set([first(3).checksum]))
      world.powerOff(owner)
      expect(world.runUntil(() => world.active("ledger").some((id) => id !== owner), 3000)).toBe(true)
      expect(world.violations).toEqual([])
    },
  )

  test.each([2, 3])(
    "never stops a cluster of %i whose agents are restarted with it one after another",
    (count) => {
      const world = startedWorld(count)
      for (const id of world.hosts.keys()) {
        restart(world, edited(count), id)
        world.run(10_000)
        expect(world.active("ledger")).toHaveLength(1)
      }
      expect(new Set(inUse(world))).toEqual(new Set([first(count).checksum]))
      expect(world.violations).toEqual([])
    },
  )

  test("takes effect once all agents were stopped for it, even on a node that was away then", () => {
    const world = startedWorld(3)
    world.kill(1, 2, 3)
    restart(world, edited(3), 1, 2)
    world.run(10_000)
    expect(world.active("ledger")).toHaveLength(1)
    world.start(3)
    world.run(10_000)
    expect(new Set(inUse(world))).toEqual(new Set([edited(3).checksum]))
    expect(world.violations).toEqual([])
  })

  test("does not take effect again once the site has gone back to the old file", () => {
    const world = startedWorld(3)
    world.kill(3)
    restart(world, edited(3), 1, 2)
    world.run(10_000)
    world.kill(2)
    restart(world, first(3), 1)
    world.start(3)
    world.run(10_000)
    expect(world.active("ledger")).toHaveLength(1)
    // Node 3 had the old file all the time, and is the only one to tell node 2 that it applies again.
    world.kill(1)
    world.start(2)
    world.run(20_000)
    expect(world.active("ledger")).toHaveLength(1)
    expect([2, 3].map((id) => world.core(id).config.checksum)).toEqual([first(3).checksum, first(3).checksum])
    expect(world.violations).toEqual([])
  })

  test("does not take effect after a power failure of both nodes, if one has the old file", () => {
    const world = startedWorld(2)
    world.powerOff(1, 2)
    restart(world, edited(2), 1)
    world.start(2)
    expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
    expect(world.runUntil(isWhole(world), 10_000)).toBe(true)
    expect(new Set(inUse(world))).toEqual(new Set([first(2).checksum]))
    expect(world.violations).toEqual([])
  })

  test("counts where one node acted with it while the other one was away", () => {
    const world = startedWorld(2)
    world.kill(1, 2)
    restart(world, edited(2), 1)
    world.run(60_000)
    world.start(2)
    world.run(10_000)
    expect(world.active("ledger")).toEqual([1])
    expect(new Set(inUse(world))).toEqual(new Set([edited(2).checksum]))
    expect(world.violations).toEqual([])
  })

  const taken: Patch = {
    file: "node-agent/core/configuration/agreed-file.ts",
    find: "if (!isLater(piece, agreementOf(node)) && !givesWay(step, piece.of)) return",
    replace: "if (isLater(piece, undefined)) return",
  }

  /** Whether another node takes over from the owner after one node got an edited file. */
  function failsOver(engine?: Worlds): boolean {
    const world = startedWorld(3, engine)
    const [owner = 1] = world.active("ledger")
    restart(world, edited(3), owner === 3 ? 2 : 3)
    world.run(10_000)
    world.powerOff(owner)
    return world.runUntil(() => world.active("ledger").some((id) => id !== owner), 20_000)
  }

  test("would keep every node from taking over if no node took the file of the others", async () => {
    expect(failsOver()).toBe(true)
    expect(failsOver((await importPatched("test/simulation/world/world.ts", [taken])) as Worlds)).toBe(false)
  })
})

describe("[LC12] where sites have different files, one site's file wins", () => {
  const threeSites = (timings: Plain, margin = 20): ClusterConfig =>
    fileOf({
      ...sitesOf({ north: 2, south: 2, west: 2 }),
      witness,
      timings: { ...calmRing, ...timings },
      service: [service("ledger", { proof: "self-lease", self_lease_margin_ms: margin })],
    })
  const previous = threeSites({ mandate_ttl_ms: 8000 })
  const shorter = threeSites({ mandate_ttl_ms: 5000 }, 200)

  /** All agents were stopped, and one site was forgotten when the file was edited. */
  function forgotten(engine: Worlds = { World }): World {
    const world = new engine.World(previous, {
      seed: 5,
      readConfiguration: readDocument,
      documentOf: documentOfFile,
    })
    world.start()
    world.run(20_000)
    world.kill(1, 2, 3, 4, 5, 6)
    for (const id of [1, 2, 3, 4]) world.host(id).config = shorter
    world.start()
    // Services outlive their agents at first.
    world.run(10_000)
    world.runUntil(() => world.active("ledger").length === 1, 60_000)
    return world
  }

  test("after a stop of all agents that left out the file of one site", () => {
    const world = forgotten()
    expect(world.active("ledger")).toHaveLength(1)
    expect(world.runUntil(() => new Set(inUse(world)).size === 1, 30_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  test("which is that of the site that runs the service, and nothing interrupts it", () => {
    const world = new World(previous, {
      seed: 6,
      readConfiguration: readDocument,
      documentOf: documentOfFile,
    })
    world.start()
    world.run(20_000)
    const [owner = 1] = world.active("ledger")
    const epoch = world.epochOf(owner, "ledger")
    const others = [1, 2, 3, 4, 5, 6].filter((id) => world.host(id).site !== world.host(owner).site)
    for (const ids of [others.slice(0, 2), others.slice(2)]) {
      restart(world, shorter, ...ids)
      world.run(20_000)
    }
    expect(new Set(inUse(world))).toEqual(new Set([previous.checksum]))
    expect(world.epochOf(owner, "ledger")).toBe(epoch)
    expect(world.violations).toEqual([])
  })

  test("also at a site that has it on one node only, which tells the others", () => {
    const file = (version: number) =>
      fileOf({
        ...sitesOf({ north: 1, south: 2 }),
        version,
        timings: calmRing,
        service: [service("ledger", selfLease)],
      })
    const world = new World(file(1), { seed: 5, readConfiguration: readDocument, documentOf: documentOfFile })
    world.start()
    world.run(10_000)
    world.kill(1, 2, 3)
    restart(world, file(2), 1, 3)
    world.start(2)
    expect(world.runUntil(() => new Set(inUse(world)).size === 1, 30_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  const never: Patch = {
    file: "node-agent/core/configuration/site-files.ts",
    find: "if (a.checksum === b.checksum) return false",
    replace: "if (a.checksum !== undefined) return false",
  }

  test("or no site would get the ticket", async () => {
    const world = forgotten((await importPatched("test/simulation/world/world.ts", [never])) as Worlds)
    expect(world.active("ledger")).toEqual([])
  })
})
