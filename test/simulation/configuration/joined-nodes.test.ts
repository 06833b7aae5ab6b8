/** [LC7] A node that got the active configuration as a file keeps it, like a node that took part in the change. */
import { expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { type Plain, service, sitesOf, witness } from "../../support/config-builder.ts"
import { calmCluster, change, versions } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { documentOfFile, fileOf, readDocument } from "../faults/documents.ts"
import { World } from "../world/world.ts"

/** n2 adds n3 to its site, and n3 starts from the file. */
function joined(before: Plain, after: Plain): World {
  const world = new World(fileOf(before), {
    seed: 5,
    readConfiguration: readDocument,
    documentOf: documentOfFile,
  })
  world.start()
  world.run(10_000)
  expect(change(world, 2, after)).toContain("version 2 is active")
  world.install(fileOf(after), nodeId(3))
  world.start(3)
  world.run(10_000)
  return world
}

function restartWith(world: World, id: number, file: Plain): void {
  world.kill(id)
  world.host(id).config = fileOf(file)
  world.start(id)
}

function loseRecord(world: World): void {
  world.kill(3)
  world.loseDisk(3)
  world.start(3)
  world.run(60_000)
}

test.each([
  ["has joined", undefined],
  ["has lost its record", loseRecord],
])("[LC7] an edited file does not shut out a node that %s", (_, prepare) => {
  const world = joined(calmCluster(2, 1), calmCluster(3, 2))
  prepare?.(world)
  restartWith(world, 3, calmCluster(3, 3))
  world.run(10_000)
  expect(versions(world)).toEqual(["1:2", "2:2", "3:2"])
  const [owner = 0] = world.active("ledger")
  world.kill(owner)
  expect(world.runUntil(() => world.active("ledger").some((id) => id !== owner), 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

const sites = (south: number, version: number): Plain => ({
  ...sitesOf({ north: 1, south }),
  version,
  site: [{ name: "north" }, { name: "south", ...(south > 1 && { tie_breaker: "n2" }) }],
  ticket: [{ name: "main", sites: ["north", "south"] }],
  service: [service("ledger", { ticket: "main", nodes: ["n1", "n2"], ...selfLease })],
})
const withWitness: Plain = { ...sites(2, 3), site: [{ name: "north" }, { name: "south" }], witness }

/** North has added a witness. South cannot order that change, because n3 went down at the same moment. */
function witnessAtNorth(): World {
  const world = joined(sites(1, 1), sites(2, 2))
  world.kill(3)
  for (const id of [2, 3]) world.cut(nodeId(1), nodeId(id))
  expect(change(world, 1, withWitness)).toContain("version 3 is active")
  world.witness.register(fileOf(withWitness))
  world.run(5_000)
  world.heal()
  world.run(5_000)
  expect(versions(world)).toEqual(["1:3", "2:2"])
  return world
}

test("[LC14] a site adds the witness although its new node returns with the other site's file", () => {
  const world = witnessAtNorth()
  restartWith(world, 3, withWitness)
  world.run(20_000)
  expect(versions(world)).toEqual(["1:3", "2:3", "3:3"])
  expect(world.core(3).view?.members).toEqual([2, 3])
  expect(world.violations).toEqual([])
})

test("[LC7] a node does not store its file on the word of another site", () => {
  const world = witnessAtNorth()
  world.loseDisk(3)
  restartWith(world, 3, withWitness)
  world.run(20_000)
  expect(world.host(3).disk?.configuration?.document).toBeNull()
  // South's own file brings the node back, and the site then orders the change.
  restartWith(world, 3, sites(2, 2))
  expect(world.runUntil(() => versions(world).join() === "1:3,2:3,3:3", 90_000)).toBe(true)
  expect(world.violations).toEqual([])
})
