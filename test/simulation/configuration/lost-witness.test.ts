/** [LC26] Changes while the witness is dead, or cut off and returns. */
import { describe, expect, test } from "vitest"
import { changeProgress } from "../../../node-agent/core/configuration/progress.ts"
import { accepted, type Plain, parse, service, twoSites } from "../../support/config-builder.ts"
import { apply, calmCluster, versions } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import { documentOf, readDocument } from "../faults/documents.ts"
import { World } from "../world/world.ts"

interface Worlds {
  readonly World: typeof World
}

const withWitness = (version: number): Plain => calmCluster(2, version)
const without = (version: number, breaker = 1): Plain =>
  calmCluster(2, version, { site: [{ name: "north", tie_breaker: `n${breaker}` }] })
const withMail = (version: number): Plain => ({
  ...withWitness(version),
  service: [service("ledger", selfLease), service("mail", selfLease)],
})

function started(plain: Plain = withWitness(1), engine: Worlds = { World }): World {
  const world = new engine.World(accepted(parse(plain)), { seed: 5, readConfiguration: readDocument })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  world.run(3_000)
  return world
}

function propose(world: World, at: number, plain: Plain): void {
  world.command(at, { kind: "configure", document: documentOf(plain) })
}

/** The host's check of the connection (SPEC W17). */
function loseWitness(world: World): void {
  world.witnessUp = false
  for (const { id, node } of world.hosts.values())
    if (node !== undefined) world.event(id, { kind: "uplink-checked", problem: "connection-refused" })
  world.run(5_000)
}

const epochOf = (world: World) => world.epochOf(world.active("ledger")[0] ?? 0, "ledger")

test.each([1, 2])("[LC26] a pair replaces its dead witness from node %i, and then survives a crash", (at) => {
  const world = started()
  const epoch = epochOf(world)
  loseWitness(world)
  expect(apply(world, at, without(2))).toContain("version 2 is active")
  world.witness.replace()
  world.witness.register(accepted(parse(withWitness(3))))
  world.witnessUp = true
  world.run(2_000)
  expect(apply(world, at, withWitness(3))).toContain("version 3 is active")
  for (const _ of [1, 2]) {
    world.run(1_000)
    world.command(at, { kind: "witness-accept" })
  }
  world.run(30_000)
  expect(epochOf(world)).toBe(epoch)
  const [owner = 0] = world.active("ledger")
  world.powerOff(owner)
  expect(world.runUntil(() => world.active("ledger").join() === `${3 - owner}`, 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("a member does not post without pause to a quarantined object", () => {
  const world = started()
  world.witness.replace()
  world.run(30_000)
  const member = 3 - (world.core(1).view?.coordinator ?? 0)
  const before = world.core(member).witness.counter
  world.run(10_000)
  expect(world.core(member).witness.counter - before).toBeLessThan(3)
})

describe("[LC26] a change that needs a lost witness is refused before it begins", () => {
  test.each([
    ["one that keeps the witness", withWitness(1), withMail(2), "witness add INVITATION --replace"],
    ["with an agent of 0.2.0", withWitness(1), without(2), "upgrade them"],
    ["with a node down", calmCluster(3, 1), calmCluster(3, 2, {}), "start n3"],
    [
      "with several sites",
      { ...twoSites(), version: 1 },
      { ...twoSites(), version: 2, timings: { rho_ppm: 900 } },
      "--take-file",
    ],
  ])("%s", (what, from, to, advice) => {
    const world = new World(accepted(parse(from)), { seed: 5, readConfiguration: readDocument })
    if (what === "with an agent of 0.2.0") world.host(2).versions = { min: 2, max: 3 }
    world.start()
    world.run(10_000)
    if (what === "with a node down") world.powerOff(3)
    loseWitness(world)
    expect(apply(world, 1, to)).toMatch(new RegExp(`^refused: the witness does not answer.*${advice}`))
    expect(changeProgress(world.core(1)).changing).toBeUndefined()
  })
})

test("[LC26] a change that the witness's death overtakes says what it waits for, and does not block the removal", () => {
  const world = started()
  world.witnessUp = false
  expect(apply(world, 1, withMail(2))).toContain("waits for the witness")
  expect(changeProgress(world.core(2)).waits_for).toContain("within a minute")
  expect(world.runUntil(() => versions(world).join() === "1:2,2:2", 60_000)).toBe(true)
  world.run(3_000)
  const { witness, ...rest } = withMail(3)
  expect(apply(world, 1, { ...rest, site: without(3).site })).toContain("version 3 is active")
  expect(world.violations).toEqual([])
})

test("[W19] a witness that returns learns of a change that was made without it", () => {
  const world = started()
  world.witnessUp = false
  propose(world, 1, withMail(2))
  expect(world.runUntil(() => versions(world).join() === "1:2,2:2", 70_000)).toBe(true)
  world.witnessUp = true
  world.run(15_000)
  const [owner = 0] = world.active("ledger")
  world.powerOff(owner)
  expect(world.runUntil(() => world.active("ledger").join() === `${3 - owner}`, 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

describe("[LC26] a witness that returns during or after its removal makes no second membership quorate", () => {
  const faults: Readonly<Record<string, (world: World) => void>> = {
    "a partition": (world) => world.cut(1, 2),
    "a partition and a power loss of each node": (world) => {
      world.cut(1, 2)
      world.powerOff(1, 2)
      world.start()
    },
    "a partition and a lost disk": (world) => {
      world.cut(1, 2)
      world.powerOff(2)
      world.loseDisk(2)
      world.start(2)
    },
  }
  test.each(Object.entries(faults))("%s", (_, fault) => {
    for (const breaker of [1, 2])
      for (const moment of ["stored", "activating", "active at one", "active"] as const) {
        const world = started()
        world.witnessUp = false
        propose(world, 1, without(2, breaker))
        expect(world.runUntil(() => hasReached(world, moment), 10_000)).toBe(true)
        fault(world)
        world.witnessUp = true
        world.run(15_000)
        world.heal()
        world.runUntil(
          () => versions(world).join() === "1:2,2:2" && world.active("ledger").length === 1,
          60_000,
        )
        expect({ breaker, moment, violations: world.violations }).toEqual({ breaker, moment, violations: [] })
        expect(world.active("ledger")).toHaveLength(1)
      }
  })
})

function hasReached(world: World, moment: "stored" | "activating" | "active at one" | "active"): boolean {
  const nodes = [world.core(1), world.core(2)]
  if (moment === "stored") return nodes.some(({ configuration }) => configuration.prepared !== undefined)
  if (moment === "activating") return nodes.some(({ view }) => view?.underWay.has("activate"))
  if (moment === "active at one")
    return nodes.some(({ configuration }) => configuration.adopting !== undefined)
  return nodes.every(({ config }) => config.version === 2)
}

describe("[LC26] each condition is needed", () => {
  const file = "node-agent/core/configuration/lost-witness.ts"
  const broken = async (patch: Parameters<typeof importPatched>[1][number]): Promise<Worlds> =>
    (await importPatched("test/simulation/world/world.ts", [patch])) as Worlds

  /** Node 1 has the quorum lease and loses the witness. Node 2 knows nothing of the change, and takes the lease. */
  function splitsWithAbsentNode(engine?: Worlds): boolean {
    const world = started(withWitness(1), engine)
    world.cut(2, "@witness")
    world.cut(1, 2)
    world.run(15_000)
    world.cut(1, "@witness")
    propose(world, 1, without(2))
    for (const cut of ["2>@witness", "@witness>2"]) world.cuts.delete(cut)
    world.run(40_000)
    return world.violations.length > 0
  }

  test("all nodes have stored the proposal", async () => {
    expect(splitsWithAbsentNode()).toBe(false)
    const replace = "if (absent.length > 0) return undefined\n  if (absent.length > 0) {"
    expect(splitsWithAbsentNode(await broken({ file, find: "if (absent.length > 0) {", replace }))).toBe(true)
  })

  /**
   * Node 1 registers a change alone, and loses its disk. The site then removes the witness, which returns while
   * one node has not stored the activation.
   */
  function splitsWithForgottenChange(breaker: number, engine?: Worlds): boolean {
    const world = started(withWitness(1), engine)
    world.cut(2, "@witness")
    world.cut(1, 2)
    world.run(15_000)
    world.cuts.add("@witness>1")
    propose(world, 1, withMail(2))
    expect(world.runUntil(() => world.arbiter.rules.version === 2, 3_000)).toBe(true)
    world.powerOff(1)
    world.loseDisk(1)
    world.heal()
    world.witnessUp = false
    world.start(1)
    const isWhole = () =>
      world.core(1).view?.standing.kind === "majority-alone" && world.core(1).view?.recordLost.length === 0
    expect(world.runUntil(isWhole, 200_000)).toBe(true)
    world.run(5_000)
    propose(world, 1, without(2, breaker))
    expect(world.runUntil(() => world.core(breaker).configuration.adopting !== undefined, 10_000)).toBe(true)
    world.cut(1, 2)
    world.powerOff(3 - breaker)
    world.witnessUp = true
    world.start(3 - breaker)
    world.run(40_000)
    return world.violations.length > 0
  }

  test("a node that has stored the removal takes no other configuration from the witness", async () => {
    expect([1, 2].some((breaker) => splitsWithForgottenChange(breaker))).toBe(false)
    const find = "return prepared.config.witness === undefined && prepared.config.checksum !== checksum"
    const engine = await broken({ file, find, replace: 'return checksum === ""' })
    expect([1, 2].some((breaker) => splitsWithForgottenChange(breaker, engine))).toBe(true)
  })
})
