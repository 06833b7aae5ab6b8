/** The nodes register a configuration that came as a file with the witness automatically (SPEC W19). */
import { describe, expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { accepted, parse } from "../../support/config-builder.ts"
import { calmCluster } from "../../support/configurations.ts"
import type { LayoutName } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import type * as worlds from "../world/world.ts"
import { World } from "../world/world.ts"

type Worlds = Pick<typeof worlds, "World">

function edited(layout: LayoutName): { world: World; edit: (...ids: number[]) => void } {
  const world = new World(calmConfigOf(layout), { seed: 1 })
  world.start()
  world.run(20_000)
  const edit = (...ids: readonly number[]) => {
    world.kill(...ids)
    for (const id of ids) world.host(id).config = calmConfigOf(layout, { version: 2 })
    world.start(...ids)
    world.run(20_000)
  }
  return { world, edit }
}

const isOwned = (world: World) => () => world.active("ledger").length === 1

describe("[W19] a file with a new version", () => {
  test("is registered once all nodes were restarted with it, so the witness's vote is there when it is needed", () => {
    const { world, edit } = edited("1x2")
    edit(1, 2)
    expect(world.arbiter.rules.version).toBe(2)
    world.powerOff(1)
    expect(world.runUntil(isOwned(world), 60_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  test("is registered only once every site has it", () => {
    const { world, edit } = edited("2x2")
    edit(1, 2)
    expect(world.arbiter.rules.version).toBe(1)
    edit(3, 4)
    expect(world.arbiter.rules.version).toBe(2)
    expect(world.violations).toEqual([])
  })

  const agreed: Patch = {
    file: "node-agent/core/configuration/registering.ts",
    find: "const isOwnSite = isAgreed && haveSameConfiguration(node)",
    replace: "const isOwnSite = true",
  }

  /** One of four nodes has the edited file and is the coordinator. Then two are left, which need the witness. */
  function survives({ World: Engine }: Worlds): boolean {
    const world = new Engine(accepted(parse(calmCluster(4, 1))), { seed: 1 })
    world.start()
    world.run(5000)
    world.kill(1)
    world.host(1).config = accepted(parse(calmCluster(4, 2)))
    world.start(1)
    world.run(20_000)
    expect(world.core(1).view?.coordinator).toBe(1)
    world.powerOff(1, 2)
    return world.runUntil(isOwned(world), 60_000)
  }

  test("is not registered by one node that has it", async () => {
    expect(survives({ World })).toBe(true)
    expect(survives((await importPatched("test/simulation/world/world.ts", [agreed])) as Worlds)).toBe(false)
  })

  test("is not registered once the other nodes have gone back to the old file", () => {
    const world = new World(accepted(parse(calmCluster(4, 1))), { seed: 1 })
    const restart = (version: number, ...ids: readonly number[]) => {
      world.kill(...ids)
      for (const id of ids) world.host(id).config = accepted(parse(calmCluster(4, version)))
      world.start(...ids)
      world.run(10_000)
    }
    world.start()
    world.run(5000)
    world.witnessUp = false
    restart(2, 1, 2, 3, 4)
    for (const id of [2, 3, 4]) world.cut(1, id)
    restart(1, 2, 3, 4)
    world.heal()
    world.witnessUp = true
    world.run(60_000)
    expect(world.core(1).view?.coordinator).toBe(1)
    expect(world.arbiter.rules.version).toBe(1)
    world.powerOff(1, 2)
    expect(world.runUntil(isOwned(world), 60_000)).toBe(true)
    expect(world.violations).toEqual([])
  })
})
