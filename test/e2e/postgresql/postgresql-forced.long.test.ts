// The primary's site and the witness lose power, and an operator forces the other site.

import { expect, it } from "vitest"
import { ask, limit, useDatabaseSites } from "../databases/database-sites.ts"
import { startCommand } from "../rehearse/operator.ts"

const sites = useDatabaseSites("2x1")

it("[FQ10] the replica is promoted only after accept-loss, and the old primary follows it", {
  timeout: 4 * limit,
}, async () => {
  const { database, machines } = sites.scene
  const { cluster } = database
  const lost = (await sites.whole()).name
  const survivor = lost === "a1" ? "b1" : "a1"
  const name = (await database.shown())?.name
  const type = async (line: string) =>
    (await startCommand(sites.program, database.agent(survivor), line).ended).output.replace(/\s+/g, " ")
  const polling = { timeout: limit, interval: 1_000 }
  await cluster.witness.kill()
  await cluster.turnOff(lost)
  await expect
    .poll(() => type(`quorum force --off ${lost} --yes`), polling)
    .toContain(`${name} is not promoted`)
  await expect.poll(() => type("status"), polling).toContain(`accept-loss ${name}`)
  expect(await ask(machines.of(survivor), "SELECT pg_is_in_recovery()")).toEqual(["t"])
  expect(await type(`service accept-loss ${name} ${survivor} --yes`)).toContain("order accepted")
  expect((await sites.writer()).name).toBe(survivor)
  await cluster.witness.start()
  await cluster.turnOn(lost)
  expect((await sites.whole()).name).toBe(survivor)
  expect(await type("status")).not.toContain("Bring the missing voters back")
})
