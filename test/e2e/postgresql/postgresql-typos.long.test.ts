// Errors in the configuration files of a running server. On real servers.

import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import { readOnly, settingsFrozen } from "../../../node-agent/core/step/replica.ts"
import type { Note } from "../../../node-agent/resources/notes.ts"
import { signal } from "../../support/driver-context.ts"
import { a1, a2, clientOf, first, formPair, patiently, second, write } from "../../support/postgresql/pair.ts"
import { connect, type Server } from "../../support/postgresql/servers.ts"

function addLine(server: Server, name: string, line: string): { place: string; repair: () => void } {
  const file = join(server.data, name)
  const before = readFileSync(file, "utf8")
  appendFileSync(file, `${line}\n`)
  return { place: `${file} line ${before.split("\n").length}`, repair: () => writeFileSync(file, before) }
}

async function noteOf(server: Server, topic: string): Promise<Note | undefined> {
  await server.resource.monitor()
  return server.resource.notes().find((each) => each.topic === topic)
}

it("[PG31] a standby that would ignore a reload is named, and is not promoted until the repair", async () => {
  await formPair()
  for (const line of ["wrok_mem = 64MB", "work_mem = 64 MB", "include 'absent.conf'"]) {
    const { place, repair } = addLine(a2, "postgresql.conf", line)
    const text = expect.stringContaining(place)
    expect(await noteOf(a2, settingsFrozen)).toMatchObject({ effect: "no-failover", text })
    expect(await a2.resource.obstacle()).toMatchObject({ detail: text })
    repair()
    expect(await noteOf(a2, settingsFrozen)).toBeUndefined()
  }
  await a1.resource.stop(signal)
  const { place, repair } = addLine(a2, "postgresql.conf", "wrok_mem = 64MB")
  await expect(a2.promote(second)).rejects.toThrow(place)
  expect(await a2.ask("SELECT pg_is_in_recovery()")).toEqual(["t"])
  await a2.resource.stop(signal)
  expect(await a2.resource.obstacle()).toBeDefined()
  repair()
  expect(await a2.resource.obstacle()).toBeUndefined()
  await a2.resource.start(signal)
  // With these errors PostgreSQL applies the other lines.
  addLine(a2, "postgresql.conf", "work_mem = 'much'\nmax_files_per_process = 500")
  await a2.promote(second)
})

it("[PG31] an error that appears during a promotion ends it", async () => {
  await formPair()
  await a1.resource.stop(signal)
  const promoted = a2.promote(second, a1).then(String, String)
  await expect.poll(() => a2.ask("SELECT pg_is_in_recovery()"), patiently).toEqual(["f"])
  const { place } = addLine(a2, "postgresql.conf", "wrok_mem = 64MB")
  expect(await promoted).toContain(place)
})

it("[PG31] a discarded reload is repeated after the repair, even if no check saw the error", async () => {
  await formPair()
  await a2.resource.stop(signal)
  const { repair } = addLine(a1, "postgresql.conf", "work_mem = 64 MB")
  const changed = a1.resource.waitFor([], 0, signal)
  await expect.poll(() => a1.log, patiently).toContain("no changes were applied")
  await sleep(200)
  repair()
  await a1.resource.monitor()
  await changed
  await write(1)
})

it.each([
  ["pg_hba.conf", "host all all 192.0.2.0/24 scram-sha256", "would not start again"],
  ["pg_ident.conf", "map only-two", "logins that use a map"],
])("[PG31] an error in %s is named without a reload", async (name, line, harm) => {
  // PostgreSQL only warns about this line.
  addLine(a1, "pg_hba.conf", "hostssl all all 192.0.2.0/24 scram-sha-256")
  await a1.resource.start(signal)
  await a1.promote(first)
  await a1.resource.operations.checkRestart()
  const { place, repair } = addLine(a1, name, line)
  await expect
    .poll(() => noteOf(a1, "login-files"), patiently)
    .toMatchObject({ effect: "fault", text: expect.stringMatching(`${place} .*${harm}`) })
  if (name === "pg_hba.conf") await expect(a1.resource.operations.checkRestart()).rejects.toThrow(place)
  repair()
  await expect.poll(() => noteOf(a1, "login-files"), patiently).toBeUndefined()
})

it("[PG33] a node whose files make transactions read-only is named, until the line is removed", async () => {
  await formPair()
  for (const [server, file] of [
    [a2, "postgresql.conf"],
    [a1, "postgresql.auto.conf"],
  ] as const) {
    const { place, repair } = addLine(server, file, "Default_Transaction_Read_Only = true")
    await server.ask("SELECT pg_reload_conf()")
    const named = { effect: "no-failover", text: expect.stringContaining(place) }
    await expect.poll(() => noteOf(server, readOnly), patiently).toMatchObject(named)
    repair()
    await expect.poll(() => noteOf(server, readOnly), patiently).toBeUndefined()
  }
  await expect.poll(() => a1.ask("SHOW default_transaction_read_only"), patiently).toEqual(["off"])
})

it("[PG31] a missing library for the server is named, and prevents a restart", async () => {
  await a1.resource.start(signal)
  await a1.promote(first)
  const check = () => a1.resource.operations.checkRestart()
  for (const list of ["", " plpgsql , $libdir/plpgsql.so", '"plpgsql", "$libdir/plpgsql"']) {
    addLine(a1, "postgresql.conf", `shared_preload_libraries = '${list}'`)
    await check()
  }
  addLine(a1, "postgresql.conf", `dynamic_library_path = '$libdir:${a1.socketFolder}'`)
  for (const list of ['"plpgsql, plpgsql"', "plpgsql plpgsql", "plpgsql, own"]) {
    const { place } = addLine(a1, "postgresql.conf", `shared_preload_libraries = '${list}'`)
    await expect(check()).rejects.toThrow(place)
  }
  const library = join(a1.socketFolder, "own.so")
  writeFileSync(library, "")
  await expect.poll(() => noteOf(a1, "libraries"), patiently).toBeUndefined()
  rmSync(library)
  const named = { effect: "fault", text: expect.stringContaining('"own"') }
  await expect.poll(() => noteOf(a1, "libraries"), patiently).toMatchObject(named)
})

it("[PG33] a missing library for sessions is named, until the line is removed", async () => {
  await formPair()
  const { place, repair } = addLine(a2, "postgresql.conf", "session_preload_libraries = 'auto_explian'")
  await a2.ask("SELECT pg_reload_conf()")
  const named = { effect: "no-failover", text: expect.stringContaining(place) }
  await expect.poll(() => noteOf(a2, readOnly), patiently).toMatchObject(named)
  await expect(a2.ask("SELECT 1")).rejects.toThrow()
  repair()
  await expect.poll(() => noteOf(a2, readOnly), patiently).toBeUndefined()
  await expect.poll(() => a2.ask("SELECT 1"), patiently).toEqual(["1"])
})

it("[PG32] a line of pg_hba.conf that would trust a copy of a standby is named", async () => {
  await a1.resource.start(signal)
  await a1.promote(first)
  await a1.ask("CREATE ROLE copiers ROLE quorumbeat")
  for (const [earlier, line, isNamed] of [
    ["", "host replication all 192.0.2.0/24 trust", true],
    ["", "host all all 192.0.2.0/24 trust", false],
    ["", "hostnossl app,replication quorumbeat 2001:db8::/32 trust", true],
    ["", "host replication barman,+absent all trust", false],
    ["", "host replication +copiers samenet trust", true],
    ["", "host replication all 0.0.0.0 0.0.0.0 trust", true],
    ["", "host replication all all scram-sha-256", false],
    ["host replication quorumbeat all reject", "host replication all samenet trust", false],
    ["host replication all 192.0.2.0/24 md5", "host replication all 192.0.2.7/32 trust", false],
    ["host replication all 192.0.2.0/25 md5", "host replication all 192.0.2.0/24 trust", true],
    ["hostssl replication all all md5", "host replication all all trust", true],
  ] as const) {
    const { repair } = addLine(a1, "pg_hba.conf", earlier)
    const { place } = addLine(a1, "pg_hba.conf", line)
    await a1.resource.operations.checkRestart()
    const note = a1.resource.notes().find(({ topic }) => topic === "trusted-copies")
    expect(note?.text, line).toEqual(isNamed ? expect.stringContaining(place) : undefined)
    repair()
  }
})

it("[PG34] a standby whose WAL senders are all taken is named", async () => {
  await formPair()
  const take = async () => {
    const client = connect(a2.socketFolder, 5544, "postgres replication=database")
    onTestFinished(() => client.close())
    await client.query("SELECT 1")
    return client
  }
  const limit = Number((await a2.ask("SHOW max_wal_senders"))[0])
  for (let taken = 1; taken < limit; taken += 1) await take()
  expect(await noteOf(a2, "wal-senders")).toBeUndefined()
  const last = await take()
  expect(await noteOf(a2, "wal-senders")).toMatchObject({ effect: "slow-failover" })
  last.close()
  await expect.poll(() => noteOf(a2, "wal-senders"), patiently).toBeUndefined()
})

it("[PG12] a session with the name of pglogical's worker makes the primary unsafe", async () => {
  await a1.resource.start(signal)
  await a1.promote(first)
  const worker = clientOf(a1)
  await worker.query("SET application_name = 'pglogical manager 5'")
  expect(await noteOf(a1, "subscriptions")).toBeUndefined()
  await worker.query("SET application_name = 'pglogical apply 5:2875150205'")
  const text = expect.stringContaining("pglogical subscription in database postgres")
  expect(await noteOf(a1, "subscriptions")).toMatchObject({ effect: "unsafe", text })
})

it("[RS41] a primary that blocks writes reports a client's waiting commit", async () => {
  await formPair()
  const peer = { name: "a2", address: "127.0.0.3", epoch: first }
  await a1.resource.waitFor([peer], 1, signal)
  expect((await a1.resource.progress()).isCommitWaiting).toBeUndefined()
  const written = write(1)
  await expect.poll(async () => (await a1.resource.progress()).isCommitWaiting, patiently).toBe(true)
  await a1.resource.waitFor([peer], 0, signal)
  await written
  expect((await a1.resource.progress()).isCommitWaiting).toBeUndefined()
})
