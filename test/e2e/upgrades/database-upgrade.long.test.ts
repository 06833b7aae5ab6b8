// A database of 0.2.0 at two sites of one node is upgraded in either order, with faults while the versions are mixed.

import { expect, it } from "vitest"
import { startReleased } from "./database-upgrade.ts"
import { useRelease } from "./release.ts"

const release = useRelease("0.2.0")
const timeout = 900_000

it("[RS19] [RS22] the witness first, then the site of the primary, and all the way back", {
  timeout,
}, async () => {
  const sites = await startReleased(release, 1)
  await sites.installWitness("new")
  await sites.install("new", "a1")
  await expect(sites.switchKey("on", "a1")).rejects.toThrow("upgrade the agent of b1 first")
  await sites.moveAndRestart()
  await sites.loseEachSite()
  await sites.install("new", "b1")
  await sites.switchKey("on", "a1")
  await sites.surviveLossOf("a")

  // The records and the witness now have what 0.2.0 never wrote.
  await sites.switchKey("off", "b1")
  await sites.install("old", "a1")
  await sites.loseEachSite()
  await sites.install("old", "b1")
  await sites.installWitness("old")
  await sites.moveAndRestart()
  sites.expectAllUnderstood()
})

it("[RS19] [RS22] the site of the replica first, and the witness last", { timeout }, async () => {
  const sites = await startReleased(release, 1)
  await sites.install("new", "b1")
  await sites.moveAndRestart()
  await sites.loseEachSite()
  await sites.install("new", "a1")
  await sites.moveAndRestart()
  await sites.switchKey("on", "a1")
  await sites.expectNoJoin()
  await sites.installWitness("new")
  await sites.surviveLossOf("a")
  sites.expectAllUnderstood()
})
