// Like postgresql-sites.test.ts: two nodes at each site, a database that cannot run on its node, and a long cut of the WAN.

import { appendFileSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { postmasterOf } from "../../support/postgresql/machines.ts"
import { ask, limit, otherSite, useDatabaseSites } from "../databases/database-sites.ts"

const timeout = 300_000

describe("two nodes at each site", { timeout }, () => {
  const sites = useDatabaseSites("2x2")

  it("[RS24] the primary continues with its neighbour when the WAN is cut", async () => {
    const { machines } = sites.scene
    const primary = await sites.whole()
    const awaited = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'"
    expect(await ask(primary, awaited)).toEqual(["3"])
    machines.wan.cut("a", "b")
    expect(await sites.writer()).toBe(primary)
    expect(await ask(primary, awaited)).toEqual(["1"])
    machines.wan.repair()
    await sites.whole()
  })

  it("[RS19] the other site takes over with every acknowledged write, and the lost one returns", async () => {
    const { database } = sites.scene
    const old = await sites.whole()
    await database.cluster.loseSite(old.location)
    expect((await sites.writer()).location).toBe(otherSite(old))
    await database.cluster.returnSite(old.location)
    await sites.whole()
  })

  it("[RS19] [RS25] the other site waits for a lost site that had continued alone", async () => {
    const { machines, database } = sites.scene
    const old = await sites.whole()
    machines.wan.cut("a", "b")
    await sites.writer()
    await database.cluster.loseSite(old.location)
    machines.wan.repair()
    let reason = ""
    await waitFor({ what: "the other site waits", limit, interval: 200, instead: () => reason }, async () => {
      const answer = await database.agent(`${otherSite(old)}1`).status()
      reason = answer?.status.services[0]?.reason ?? ""
      return reason.includes("acknowledged writes") || undefined
    })
    await database.cluster.returnSite(old.location)
    await sites.whole()
  })

  it("[RS14] a move of the ticket loses nothing", async () => {
    const { database, client } = sites.scene
    const old = await sites.whole()
    await database.moveTicket(old.name, otherSite(old))
    await client.writing(limit, old.name)
    expect((await sites.whole()).location).toBe(otherSite(old))
  })
})

describe("one node at each site", { timeout }, () => {
  const sites = useDatabaseSites("2x1")

  it("[RS21] a full disk moves the database to the other site", async () => {
    const old = await sites.whole()
    old.disk("data").fill()
    // More than the WAL files hold that are ready. The server ends on the way.
    const much =
      "SELECT pg_logical_emit_message(false, 'test', repeat('x', 1000000)) FROM generate_series(1, 200)"
    await expect(ask(old, much)).rejects.toThrow()
    await sites.scene.client.writing(limit, old.name).finally(() => old.disk("data").free())
    expect((await sites.whole()).location).toBe(otherSite(old))
  })

  it("[RS21] a server that does not start again moves the database to the other site", async () => {
    const old = await sites.whole()
    const file = join(old.folder("configuration"), "15/main/postgresql.conf")
    const before = readFileSync(file)
    appendFileSync(file, "no_such_setting = 1\n")
    process.kill(postmasterOf(old), "SIGKILL")
    await sites.scene.client.writing(limit, old.name).finally(() => writeFileSync(file, before))
    expect((await sites.whole()).location).toBe(otherSite(old))
  })

  // TCP doubles its pauses, so one attempt would last two minutes, and notice a repair up to a minute late.
  it("a replica makes new attempts to connect while the WAN is cut", async () => {
    const { machines } = sites.scene
    const replica = machines.of(`${otherSite(await sites.whole())}1`)
    machines.wan.cut("a", "b")
    const receivers = new Set<string>()
    await waitFor({ what: "a second attempt", limit, interval: 500 }, async () => {
      const pids = await ask(replica, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walreceiver'")
      for (const pid of pids) receivers.add(pid)
      return receivers.size >= 3 || undefined
    }).finally(() => machines.wan.repair())
    await sites.whole()
  })
})
