/** Files of these tests share a runtime, so each ends in real time, and its clusters do nothing afterwards. */

import { runInDurableObject } from "cloudflare:test"
import { env } from "cloudflare:workers"
import { afterAll, expect, vi } from "vitest"
import { registryName } from "../../worker/cluster/cluster.ts"
import { endClusters, environment } from "./witness-client.ts"

const variables = Object.keys(env)

afterAll(async () => {
  expect(vi.isFakeTimers(), "fake timers left behind for the next file").toBe(false)
  expect(Object.keys(env), "variables left behind for the next file").toEqual(variables)
  await endClusters()
  // Deleted clusters count for the rest of the day, and files with fake timers share their days.
  const registry = environment.CLUSTER.getByName(registryName)
  await runInDurableObject(registry, (_, { storage: { sql } }) => {
    if (sql.exec("SELECT 1 FROM sqlite_master WHERE name = 'counters'").toArray().length > 0)
      sql.exec("DELETE FROM counters WHERE name = 'account'")
  })
})
