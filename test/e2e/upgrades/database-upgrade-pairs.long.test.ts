// A database of 0.2.0 at two sites of two nodes is upgraded in either order, so that rings have members of both versions.

import { expect, it } from "vitest"
import { startReleased } from "./database-upgrade.ts"
import { useRelease } from "./release.ts"

const release = useRelease("0.2.0")
const timeout = 900_000

it("[RS19] [RS22] the witness first, then the site of the replicas, and back", { timeout }, async () => {
  const sites = await startReleased(release, 2)
  await sites.installWitness("new")
  // One ring has a new coordinator and an old member, and the other one the reverse.
  await sites.install("new", "b1", "a2")
  await sites.moveAndRestart()
  await sites.install("new", "b2")
  await expect(sites.switchKey("on", "a2")).rejects.toThrow("upgrade the agent of a1 first")
  await sites.loseEachSite()
  await sites.install("new", "a1")
  await sites.switchKey("on", "a1")
  await sites.surviveLossOf("a")

  await sites.switchKey("off", "b1")
  await sites.install("old", "b2", "a1")
  await sites.moveAndRestart()
  await sites.install("old", "b1", "a2")
  await sites.installWitness("old")
  sites.expectAllUnderstood()
})

it("[RS19] [RS22] the site of the primary first, and the witness not at all", { timeout }, async () => {
  const sites = await startReleased(release, 2)
  await sites.install("new", "a1", "a2")
  await sites.moveAndRestart()
  await sites.install("new", "b2", "b1")
  await sites.loseEachSite()
  await sites.switchKey("on", "a1")
  await sites.expectNoJoin()
  sites.expectAllUnderstood()
})
