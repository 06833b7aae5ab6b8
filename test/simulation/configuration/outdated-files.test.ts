/** [LC7] A node loses its record, and starts from a file that is not the one of its site. */
import { expect, test } from "vitest"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { accepted, type Plain, parse } from "../../support/config-builder.ts"
import { change, changeableWorld, cluster, install, versions } from "../../support/configurations.ts"
import { answerAt } from "../world/status.ts"
import type { World } from "../world/world.ts"

/** n1 began alone and added n2. It has now lost its record, and n2 has taken the service over. */
function grown(seed: number): World {
  const world = changeableWorld(cluster(1, 1), seed)
  world.start()
  world.run(5_000)
  const [first, second] = cluster(2, 2).node as readonly Plain[]
  const joining = { ...cluster(2, 2), node: [{ ...first, votes: 2 }, second] }
  expect(change(world, 1, joining)).toContain("version 2 is active")
  install(world, joining, 2)
  world.start(2)
  world.run(10_000)
  expect(change(world, 1, cluster(2, 3))).toContain("version 3 is active")
  world.run(10_000)
  world.kill(1)
  world.loseDisk(1)
  expect(world.runUntil(() => world.active("ledger").join() === "2", 60_000)).toBe(true)
  return world
}

test.each(["connected", "cut"])(
  "[LC7] the file from before the second node does not let the first one act alone, with the nodes %s",
  (link) => {
    for (const seed of [1, 2, 3]) {
      const world = grown(seed)
      if (link === "cut") world.cut(1, 2)
      world.host(1).config = accepted(parse(cluster(1, 1)))
      world.start(1)
      expect(world.runUntil(() => world.active("ledger").length > 1, 60_000)).toBe(false)
      expect(versions(world)).toEqual(["1:3", "2:3"])
      world.heal()
      expect(world.runUntil(() => world.core(1).view?.members.length === 2, 30_000)).toBe(true)
      expect(world.violations).toEqual([])
    }
  },
)

test("[LC6] the node with quorum names the newer file that keeps the other one out", () => {
  const world = grown(1)
  world.host(1).config = accepted(parse(cluster(2, 4)))
  world.start(1)
  world.run(20_000)
  expect(reasonsOf(judge(answerAt(world, 2)))).toContain(
    "node n1 is up, but has a different configuration (version 4) than n2 (version 3)",
  )
})

/** The pair was made from files, so the witness has no document. n1 returns with the file of one node. */
function withoutDocument(): World {
  const world = changeableWorld(cluster(2, 2), 1)
  world.start()
  world.run(10_000)
  world.kill(1)
  world.loseDisk(1)
  expect(world.runUntil(() => world.active("ledger").join() === "2", 60_000)).toBe(true)
  world.host(1).config = accepted(parse(cluster(1, 1)))
  world.start(1)
  return world
}

test("[LC7] a node that learns only the newer version from the witness starts nothing, even after a restart", () => {
  const world = withoutDocument()
  const startsOnFirst = () => world.runUntil(() => world.active("ledger").some((id) => id === 1), 60_000)
  expect(startsOnFirst()).toBe(false)
  expect(reasonsOf(judge(answerAt(world, 1))).join()).toContain("older than the witness's")
  world.kill(1)
  world.witnessUp = false
  world.after(2_000, () => {
    world.witnessUp = true
  })
  world.start(1)
  expect(startsOnFirst()).toBe(false)
  world.kill(1)
  world.host(1).config = world.config
  world.start(1)
  expect(world.runUntil(() => judge(answerAt(world, 1)).state === "healthy", 90_000)).toBe(true)
})

test("[LC7] an operator who accepts the witness confirms that the older file may be used", () => {
  const world = withoutDocument()
  world.powerOff(2)
  world.run(60_000)
  expect(world.active("ledger")).toEqual([])
  world.command(1, { kind: "witness-accept" })
  expect(world.runUntil(() => world.active("ledger").join() === "1", 20_000)).toBe(true)
  // A file with a higher version is registered, so that the witness votes for the node again.
  world.kill(1)
  world.host(1).config = accepted(parse(cluster(1, 3)))
  world.start(1)
  expect(world.runUntil(() => world.core(1).configuration.registered?.version === 3, 90_000)).toBe(true)
})
