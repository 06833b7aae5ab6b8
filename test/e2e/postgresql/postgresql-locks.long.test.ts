// Locks of users that a standby replays, or that keep every login waiting. On real servers.

import { connect as connectSocket } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import { processCount } from "../../../node-agent/resources/postgresql/server.ts"
import { signal } from "../../support/driver-context.ts"
import {
  a1,
  a2,
  clientOf,
  configure,
  count,
  first,
  formPair,
  patiently,
  second,
  write,
} from "../../support/postgresql/pair.ts"
import type { Server } from "../../support/postgresql/servers.ts"

/** Returns once the standby has the lock in its WAL. */
async function lockOnPrimary(table: string): Promise<() => Promise<unknown>> {
  const writer = clientOf(a1)
  const admin = clientOf(a1)
  await writer.query("INSERT INTO written VALUES (1)")
  await admin.query(`BEGIN; LOCK ${table}`)
  await writer.query("INSERT INTO written VALUES (2)")
  return () => admin.query("ROLLBACK")
}

/** The texts of the notes after a check, which must find the server in its role. */
async function notesAfterCheck(server: Server, kind: string): Promise<string> {
  expect(await server.resource.monitor()).toEqual({ kind })
  return server.resource
    .notes()
    .map(({ text }) => text)
    .join("\n")
}

// The first login after a start reads every catalog, so it waits for a lock on any of them.
it.each(["pg_subscription", "pg_authid", "pg_database", "pg_class"])(
  "[PG29] a standby that starts with a lock on %s has not failed, follows and is promoted",
  async (table) => {
    await formPair()
    await lockOnPrimary(table)
    await a2.resource.stop(signal)
    await a2.resource.start(signal)
    await expect.poll(() => notesAfterCheck(a2, "replica"), patiently).toMatch(/no connections|no login/)
    const processes = processCount(a2.data)
    for (let round = 0; round < 10; round += 1) await notesAfterCheck(a2, "replica")
    // A login that waits for a lock keeps its connection slot, even after its client has gone.
    expect(processCount(a2.data)).toBeLessThanOrEqual(processes)
    await a2.resource.details()
    await a1.resource.stop(signal)
    expect((await a2.resource.position()).epoch).toBe(first)
    await a2.promote(second)
    expect(await count(a2)).toBe(2)
    await expect.poll(() => notesAfterCheck(a2, "primary"), patiently).toBe("")
  },
)

it("[PG29] a killed primary replays the lock of its last transaction, and rejoins without a failure", async () => {
  await formPair()
  await lockOnPrimary("pg_subscription")
  await a1.resource.stop(signal)
  await a2.promote(second)
  await a1.resource.start(signal)
  await notesAfterCheck(a1, "replica")
  await a1.join(a2, second)
  await a2.resource.waitFor([a1.peer(second)], 0, signal)
  await expect.poll(() => notesAfterCheck(a1, "replica"), patiently).toBe("")
  expect(await count(a1)).toBe(2)
})

it("[PG29] a primary has not failed if a lock keeps a new agent from logging in", async () => {
  await formPair()
  const unlock = await lockOnPrimary("pg_authid")
  a1.replaceAgent()
  await expect.poll(() => notesAfterCheck(a1, "primary"), patiently).toContain("waits for a lock")
  await unlock()
  await expect.poll(() => notesAfterCheck(a1, "primary"), patiently).toBe("")
})

// From version 18, pg_stat_activity lists such a session, and does not show its application name yet.
it("[PG7] a promotion ends the readers, but no session that is still logging in", async () => {
  configure(a1, "max_standby_streaming_delay = -1", "max_standby_archive_delay = -1")
  await formPair()
  await expect.poll(() => count(a2), patiently).toBe(0)
  const reader = clientOf(a2)
  await reader.query("BEGIN; SELECT count(*) FROM written")
  await a1.ask("ALTER TABLE written ADD more int")
  await write(1)
  const waits = () => a2.ask("SELECT wait_event_type FROM pg_stat_activity WHERE backend_type = 'startup'")
  await expect.poll(waits, patiently).toEqual(["Lock"])

  // This login stays in progress, because it never sends its password.
  const login = connectSocket(5544, a2.peer(first).address).on("error", () => undefined)
  onTestFinished(() => void login.destroy())
  let received = ""
  login.on("data", (bytes) => {
    received += bytes.toString("latin1")
  })
  login.write("\0\0\0\x2b\0\x03\0\0user\0quorumbeat\0database\0postgres\0\0")
  await expect.poll(() => received, patiently).toContain("SCRAM")

  await a1.resource.stop(signal)
  await a2.promote(second)
  await expect(reader.query("SELECT 1")).rejects.toThrow()
  await sleep(500)
  expect([received.includes("FATAL"), login.readyState]).toEqual([false, "open"])
})
