// `quorumbeat rehearse` with PostgreSQL at two sites, while a client writes.

import { expect, it } from "vitest"
import { limit, useDatabaseSites } from "../databases/database-sites.ts"
import { startCommand } from "./operator.ts"

const sites = useDatabaseSites("2x2")

it("takes the primary to its neighbour and to the other site, and loses no write", {
  timeout: 600_000,
}, async () => {
  const primary = await sites.whole()
  const { database } = sites.scene
  await database.cluster.healthy(limit)
  const rehearsal = startCommand(sites.program, database.agent(primary.name), "rehearse --yes --hold 3")
  const { status, output } = await rehearsal.ended
  process.stdout.write(output)
  expect(output).toContain("passed: 2 of 2 targets tested")
  const { name } = primary
  const visited = [...output.matchAll(/-> (\w+), gap at most/g)].map(([, node]) => node)
  // When the ticket returns, the site promotes its best replica, which may be the neighbour.
  expect(visited.join(" ")).toMatch(new RegExp(`^(${name[0]}\\d) ${name} [^${name[0]}]\\d (\\1 )?${name}$`))
  expect(status).toBe(0)
  expect(await sites.whole()).toBe(primary)
})
