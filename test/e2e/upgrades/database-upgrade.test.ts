// The shortest upgrade of a database at two sites. The long files beside this one add faults, other orders and the way back.

import { expect, it } from "vitest"
import { startReleased } from "./database-upgrade.ts"
import { useRelease } from "./release.ts"

const release = useRelease("0.2.0")

it("[LC8] [RS22] a database of 0.2.0 is upgraded site by site, and then survives the loss of its site", async () => {
  const sites = await startReleased(release, 1)
  await sites.installWitness("new")
  await sites.install("new", "b1")
  await expect(sites.switchKey("on", "b1")).rejects.toThrow("upgrade the agent of a1 first")
  await sites.moveTo("b")
  await sites.install("new", "a1")
  await sites.switchKey("on", "b1")
  await sites.surviveLossOf("b")
  sites.expectAllUnderstood()
}, 300_000)
