/** [LC1] Files that are too long for the witness are applied while agents run. */
import { expect, test } from "vitest"
import { calmRing } from "../../support/calm.ts"
import { accepted, type Plain, parse, service, twoSites, witness } from "../../support/config-builder.ts"
import { calmCluster, changeableWorld, versions } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { documentOf, readDocument } from "../faults/documents.ts"
import { World } from "../world/world.ts"

/** As with comments that cannot be compressed. */
function longDocument(plain: Plain): string {
  const text = Buffer.from(documentOf(plain), "base64").toString()
  return Buffer.from(text.padEnd(200_000)).toString("base64")
}

function applyLong(world: World, at: number, plain: Plain): string {
  const request = world.command(at, { kind: "configure", document: longDocument(plain) })
  const answer = () => world.answers.find((each) => each.request === request)
  world.runUntil(() => answer() !== undefined, 20_000)
  return answer()?.result.message ?? ""
}

test("no service notices it, and a node that was away gets it from the others", () => {
  const world = changeableWorld(calmCluster(3, 1), 5)
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  const [owner = 0] = world.active("ledger")
  const epoch = world.epochOf(owner, "ledger")
  const away = [1, 2, 3].find((id) => id !== owner) ?? 0
  world.kill(away)
  world.run(3_000)
  const more = { witness, service: [service("ledger", selfLease), service("other", selfLease)] }
  expect(applyLong(world, owner, calmCluster(3, 2, more))).toContain("version 2 is active")
  world.start(away)
  expect(world.runUntil(() => world.core(owner).view?.members.length === 3, 30_000)).toBe(true)
  expect(versions(world)).toEqual(["1:2", "2:2", "3:2"])
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  expect(world.arbiter.rules.version).toBe(2)
  expect(world.violations).toEqual([])
})

test("all members read it before the last piece comes, so that the token does not wait for each of them", () => {
  let reads = 0
  const plain = calmCluster(3, 1)
  const world = new World(accepted(parse(plain)), {
    seed: 5,
    readConfiguration: (document) => {
      if (document.length > 200_000) reads += 1
      return readDocument(document)
    },
  })
  const isPrepared = () => world.log.some(({ event }) => event === "configuration-prepared")
  world.start()
  world.run(10_000)
  world.command(1, { kind: "configure", document: longDocument(calmCluster(3, 2)) })
  const asked = reads
  world.runUntil(() => isPrepared() || reads >= asked + 3, 20_000)
  expect({ reads: reads - asked, isPrepared: isPrepared() }).toEqual({ reads: 3, isPrepared: false })
  expect(world.runUntil(isPrepared, 1_000)).toBe(true)
})

test("it waits until all nodes would hear of it", () => {
  const sites = (version: number): Plain => ({
    ...twoSites(),
    version,
    timings: calmRing,
    service: [service("ledger", selfLease)],
  })
  const world = changeableWorld(sites(1), 5)
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
  world.powerOff(3)
  world.powerOff(4)
  world.run(20_000)
  expect(applyLong(world, 1, sites(2))).toContain("not all nodes would receive this change")
  world.start(3)
  world.start(4)
  world.run(20_000)
  expect(applyLong(world, 1, sites(2))).toContain("version 2 is active")
  world.run(20_000)
  expect(versions(world)).toEqual(["1:2", "2:2", "3:2", "4:2"])
  expect(world.violations).toEqual([])
})
