// A database of 0.3.0 that fails over between sites is upgraded and downgraded, with faults while the versions are mixed.

import { it } from "vitest"
import { startReleased } from "./database-upgrade.ts"
import { useRelease } from "./release.ts"

const release = useRelease("0.3.0")
const timeout = 900_000

it("[N5] [RS22] sites of one node: the witness first, and all the way back", { timeout }, async () => {
  const sites = await startReleased(release, 1)
  await sites.switchKey("on", "a1")
  await sites.installWitness("new")
  await sites.install("new", "b1")
  await sites.surviveLossOf("a")
  await sites.surviveLossOf("b")
  await sites.install("new", "a1")
  await sites.surviveLossOf("a")

  await sites.install("old", "a1")
  await sites.surviveLossOf("b")
  await sites.install("old", "b1")
  await sites.installWitness("old")
  await sites.surviveLossOf("a")
  sites.expectAllUnderstood()
})

it("[N5] [RS22] sites of two nodes: mixed rings, the witness last, and back", { timeout }, async () => {
  const sites = await startReleased(release, 2)
  await sites.switchKey("on", "a1")
  // One ring has a new coordinator and an old member, and the other one the reverse.
  await sites.install("new", "b1", "a2")
  await sites.surviveLossOf("a")
  await sites.install("new", "b2", "a1")
  await sites.installWitness("new")
  await sites.surviveLossOf("b")

  await sites.install("old", "b2", "a1", "b1", "a2")
  await sites.surviveLossOf("a")
  sites.expectAllUnderstood()
})
