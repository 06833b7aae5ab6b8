// Standbys that have received more than they have replayed, or accept no connections. The servers are real,
// and the tests call the verbs as the control process does.

import { chmodSync, closeSync, openSync, rmSync, writeSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import { signalProcess } from "../../../node-agent/resources/postgresql/server.ts"
import { rightOf, signal } from "../../support/driver-context.ts"
import {
  a1,
  a2,
  clientOf,
  configure,
  count,
  first,
  formPair,
  patiently,
  pause,
  replayNote,
  second,
  write,
} from "../../support/postgresql/pair.ts"

describe("a standby whose replay is behind", () => {
  it("[PG7] ignores a recovery target that was left on the primary", async () => {
    configure(a1, "recovery_target_time = '2024-02-28 14:50:00+00'", "recovery_end_command = 'touch ended'")
    await formPair()
    await write(10)
    await a1.resource.stop(signal)
    await a2.promote(second)
    expect(await count(a2)).toBe(10)
    expect(await a2.ask("SELECT pg_stat_file('ended', true)")).toEqual([""])
  })

  // PostgreSQL 13 exits instead of pausing, so this needs 14 or later.
  it.each(["restarted", "promoted"])(
    "[PG7] [PG8] gets the primary's higher limits when it is %s",
    async (how) => {
      await formPair()
      await a1.resource.stop(signal)
      configure(a1, "max_connections = 120")
      await a1.resource.start(signal)
      await Promise.all([a1.promote(second, a2), a2.resource.follow(a1.peer(second), signal)])
      await write(10)
      expect((await a2.resource.position()).epoch, "its replayed data has the first epoch").toBe(second)
      const reason = "replay has stopped, because max_connections is 100 and the primary has 120"
      await expect.poll(() => a2.resource.monitor(), patiently).toEqual({ kind: "failed", reason })
      await a1.resource.stop(signal)
      if (how === "promoted") await a2.promote("0.0.3.1")
      else {
        await a2.resource.stop(signal)
        await a2.resource.start(signal)
      }
      await expect.poll(() => count(a2), patiently).toBe(10)
    },
  )

  it.each([
    ["a lock", "SELECT count(*) FROM written", "ALTER TABLE written ADD more int"],
    ["a buffer", "DECLARE pinned CURSOR FOR SELECT * FROM written; FETCH pinned", "VACUUM FREEZE written"],
  ])("[PG7] is promoted although a reader holds %s", async (_, read, conflict) => {
    configure(a1, "max_standby_streaming_delay = -1", "max_standby_archive_delay = -1")
    await formPair()
    await write(10)
    await a1.ask("BEGIN; INSERT INTO written VALUES (0); ROLLBACK")
    await write(1)
    await expect.poll(() => count(a2), patiently).toBe(11)
    await clientOf(a2).query(`BEGIN; ${read}`)
    await a1.ask(conflict)
    await write(1)
    const waits = () => a2.ask("SELECT wait_event_type FROM pg_stat_activity WHERE backend_type = 'startup'")
    await expect.poll(waits, patiently).toEqual([conflict.startsWith("ALTER") ? "Lock" : "BufferPin"])
    if (conflict.startsWith("ALTER"))
      await expect.poll(() => replayNote(a2), { ...patiently, interval: 500 }).toContain("waits for a query")
    await a1.resource.stop(signal)
    await a2.promote(second)
    expect(await count(a2)).toBe(12)
  })

  it("[PG9] does not open if recovery ends before the reported position, also after a restart", async () => {
    await formPair()
    await pause(a2)
    await write(5_000)
    const [file = ""] = await a1.ask("SELECT pg_walfile_name(pg_current_wal_flush_lsn())")
    await a1.resource.stop(signal)
    const { offset } = await a2.resource.position()
    // The disk loses a block that was read before.
    const segment = openSync(join(a2.data, "pg_wal", file), "r+")
    writeSync(segment, Buffer.alloc(4096), 0, 4096, (offset % (16 << 20)) - 100_000)
    closeSync(segment)
    await expect(a2.promote(second)).rejects.toThrow("recovery ended at")
    expect(await a2.resource.monitor()).toMatchObject({ kind: "failed" })
    await a2.resource.stop(signal)
    a2.replaceAgent()
    await a2.resource.start(signal)
    expect((await a2.resource.position()).epoch).toBe("0")
    expect(a2.resource.notes()).toContainEqual(expect.objectContaining({ effect: "no-failover" }))
    await a1.resource.start(signal)
    await a1.promote("0.0.3.1")
    await a2.join(a1, "0.0.3.1")
    await expect.poll(() => count(a2), patiently).toBe(5_000)
    expect((await a2.resource.position()).epoch).toBe("0.0.3.1")
    expect(a2.resource.notes()).not.toContainEqual(expect.objectContaining({ effect: "no-failover" }))
  })
})

describe("a standby that accepts no connections", () => {
  it("[PG8] reports its position, follows and is promoted", async () => {
    await formPair()
    await clientOf(a1).query(`BEGIN; ${"SAVEPOINT s; INSERT INTO written VALUES (0); ".repeat(100)} SELECT 1`)
    await a1.ask("CHECKPOINT")
    await write(10)
    await expect.poll(() => count(a2), patiently).toBe(10)
    await a2.ask("CHECKPOINT")
    // Its agent restarts during the transaction.
    await a2.resource.stop(signal)
    a2.replaceAgent()
    expect(await a2.join(a1, first)).toBe("following")
    await write(10)
    await expect(a2.ask("SELECT 1")).rejects.toThrow()
    // Both nodes lose power.
    for (const server of [a1, a2]) await server.resource.stop(signal)
    // Release 0.2.0 keeps no such record.
    rmSync(join(a1.data, "quorumbeat.timelines"))
    for (const server of [a1, a2]) {
      server.replaceAgent()
      await server.resource.start(signal)
      await expect(server.ask("SELECT 1")).rejects.toThrow()
      expect(await server.resource.monitor()).toEqual({ kind: "replica" })
      await expect.poll(() => server.resource.position(), patiently).toMatchObject({ epoch: first })
    }
    await a2.promote(second)
    await a1.join(a2, second)
    await a2.resource.waitFor([a1.peer(second)], 0, signal)
    expect(await count(a2)).toBe(20)
  })
})

describe("the agent", () => {
  it("is not affected by the defaults of its role and database", async () => {
    await formPair()
    const defaults = [
      ...[
        "synchronous_commit = local",
        "default_transaction_isolation = serializable",
        "statement_timeout = 1",
      ],
      ...["default_transaction_read_only = on", "idle_session_timeout = 1", "client_encoding = 'SJIS'"],
      "search_path = public, pg_catalog",
    ]
    await a1.ask("CREATE FUNCTION public.pg_is_in_recovery() RETURNS bool LANGUAGE sql AS 'SELECT false'")
    await a1.ask(
      defaults.map((each) => `ALTER ROLE ALL SET ${each}; ALTER ROLE postgres SET ${each}`).join(";"),
    )
    await a1.resource.demote(signal)
    await a1.resource.start(signal)
    await Promise.all([a2.promote(second, a1), a1.resource.follow(a2.peer(second), signal)])
    expect(await a1.resource.monitor()).toEqual({ kind: "replica" })
    expect(await a2.resource.monitor()).toEqual({ kind: "primary" })
  })

  it("starts one postmaster after cancelled starts, which logs little without a source", async () => {
    await a1.resource.start(signal)
    await a1.resource.stop(signal)
    const starts = [1, 2, 3].map(() => a1.resource.start(signal))
    await Promise.all(starts)
    expect(a1.log.match(/starting PostgreSQL|lock file/g)).toHaveLength(2)
    const before = a1.log.length
    await sleep(1_000)
    expect(a1.log.slice(before).split("\n").length).toBeLessThan(5)
  })

  it("ends a hung promotion, wait and shutdown at their time limits", async () => {
    await formPair()
    for (const server of [a1, a2]) {
      server.timeout = 1_000
      server.replaceAgent()
    }
    signalProcess(a2.data, "walreceiver", "SIGSTOP")
    const waiting = a1.resource.waitFor([a2.peer(first)], 0, signal)
    await expect(waiting).rejects.toThrow("all writes by a2 made no progress for 1000 ms (start_timeout_ms)")
    const held = () => a1.ask("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
    await expect.poll(held, patiently).toEqual(["0"])
    signalProcess(a1.data, "checkpointer", "SIGSTOP")
    await expect(a1.resource.demote(signal)).rejects.toThrow("(stop_timeout_ms)")
    signalProcess(a2.data, "startup", "SIGSTOP")
    await expect(a2.promote(second)).rejects.toThrow("(start_timeout_ms)")
    for (const server of [a1, a2]) {
      server.timeout = 60_000
      server.replaceAgent()
    }
  })

  it("[PG6] does not take a primary that answers slowly for a standby", async () => {
    a1.startByHand()
    const { pid } = a1
    await a1.resource.waitFor([], 0, signal)
    a1.replaceAgent()
    process.kill(pid, "SIGSTOP")
    setTimeout(() => process.kill(pid, "SIGCONT"), 1_200)
    await a1.resource.promote(rightOf(first), signal)
    expect(a1.pid).toBe(pid)
  })

  it("reports the error of each statement, and nothing of earlier ones", async () => {
    await a1.resource.start(signal)
    const session = clientOf(a1)
    await expect(session.query("DO $$ BEGIN RAISE E'first\\nsecond'; END $$")).rejects.toThrow("first second")
    expect(await session.query("SELECT 1")).toEqual([["1"]])
    await sleep(100)
    const ended = session.query("SELECT pg_terminate_backend(pg_backend_pid())")
    await expect(ended).rejects.toThrow(/^(?!.*first).*FATAL/)
  })

  it("[PG5] makes the password file private again", async () => {
    await formPair()
    chmodSync(join(a2.data, "pgsql_tmp.quorumbeat-pgpass"), 0o640)
    await a2.resource.monitor()
    await a1.ask("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
    await write(1)
    await expect.poll(() => count(a2), patiently).toBe(1)
  })
})
