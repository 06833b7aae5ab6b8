// PostgreSQL with `other_sites = "in-sync"`, one node at each of two sites, and the witness at a third location.

import { readFileSync } from "node:fs"
import { expect, it } from "vitest"
import { ask, otherSite, useDatabaseSites } from "../databases/database-sites.ts"

const sites = useDatabaseSites("2x1")

it("[RS24] [RS27] writes wait for the other site, and the primary continues alone when the WAN is cut", async () => {
  const { machines } = sites.scene
  const primary = await sites.whole()
  expect(await ask(primary, "SELECT sync_state FROM pg_stat_replication WHERE state <> 'startup'")).toEqual([
    "sync",
  ])
  machines.wan.cut("a", "b")
  expect(await sites.writer().finally(() => machines.wan.repair())).toBe(primary)
  expect(await sites.whole()).toBe(primary)
})

it("[RS19] [PG4] the other site takes over with every acknowledged write, and the old primary is rewound", async () => {
  const { machines, database } = sites.scene
  const old = await sites.whole()
  // Its last write reaches no other site.
  machines.wan.isolate(old.location)
  await ask(old, "SET synchronous_commit = local; INSERT INTO written VALUES (-1)")
  await database.cluster.loseSite(old.location)
  machines.wan.repair()
  const next = await sites.writer()
  expect(next.location).toBe(otherSite(old))
  await database.cluster.returnSite(old.location)
  expect(await sites.whole()).toBe(next)
  expect(await ask(old, "SELECT count(*) FROM written WHERE number = -1")).toEqual(["0"])
  expect(readFileSync(database.agent(old.name).node.logFile, "utf8")).toContain("rewinding")
})
