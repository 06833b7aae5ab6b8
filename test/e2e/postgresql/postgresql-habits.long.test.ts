// What users and administrators do in a database, and what must not disturb the agent. On real servers.

import { execFileSync } from "node:child_process"
import { connect as connectSocket, type Socket } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished, vi } from "vitest"
import { promotionsBlocked } from "../../../node-agent/core/step/replica.ts"
import type { Note } from "../../../node-agent/resources/notes.ts"
import { Housekeeping } from "../../../node-agent/resources/postgresql/adoption/housekeeping.ts"
import { signal } from "../../support/driver-context.ts"
import { a1, a2, clientOf, count, first, formPair, patiently, second } from "../../support/postgresql/pair.ts"
import { connect, programs, type Server } from "../../support/postgresql/servers.ts"

const version = Number(/\d+/.exec(execFileSync(`${programs}/postgres`, ["-V"], { encoding: "utf8" })))
const port = 5544
const third = "0.0.3.1"

async function run(server: Server, database: string, ...statements: readonly string[]): Promise<void> {
  const client = connect(server.socketFolder, port, database)
  try {
    for (const statement of statements) await client.query(statement)
  } finally {
    client.close()
  }
}

/** The note after a check, which must find the server in its role. */
async function noteOf(server: Server, kind: string, topic: string): Promise<Note | undefined> {
  expect(await server.resource.monitor()).toEqual({ kind })
  return server.resource.notes().find((each) => each.topic === topic)
}

/** Checks for longer than the 10 s after which a check tries a new login. */
async function staysPrimary(server: Server): Promise<void> {
  for (const end = performance.now() + 11_000; performance.now() < end; await sleep(200))
    expect(await server.resource.monitor()).toEqual({ kind: "primary" })
}

/** a2 takes over from a1, which has a write of its own, and so has to be rewound or copied. */
async function failOverAndRejoin(): Promise<void> {
  await a2.resource.follow(undefined, signal)
  await a1.resource.waitFor([], 0, signal)
  await expect.poll(async () => (await a1.resource.progress()).replicas, patiently).toEqual([])
  // Each change of the standbys is a write.
  await a1.resource.waitFor([], 0, signal)
  await a1.resource.stop(signal)
  await a2.promote(second)
  expect(await a1.join(a2, second)).toBe("diverged")
  expect(await a1.resource.follow(a2.peer(second), signal)).toBe("following")
  await a2.resource.waitFor([a1.peer(second)], 0, signal)
  expect(await a2.resource.monitor()).toEqual({ kind: "primary" })
  expect(await a1.resource.monitor()).toEqual({ kind: "replica" })
}

const wasCopied = (server: Server): boolean => server.said.some((text) => text.includes("base backup"))

const refusing = `CREATE FUNCTION public.refuse() RETURNS event_trigger LANGUAGE plpgsql
  AS $$ BEGIN RAISE 'refused by a trigger'; END $$`

it("[PG27] [PG28] triggers, revoked rights and defaults stop no promotion, rewind or copy", async () => {
  await formPair()
  const admin = clientOf(a1)
  const defaults = {
    statement_timeout: "1",
    lock_timeout: "1",
    idle_session_timeout: "1",
    idle_in_transaction_session_timeout: "1",
    ...(version >= 17 ? { transaction_timeout: "1" } : {}),
    default_transaction_read_only: "on",
    default_transaction_isolation: "serializable",
    role: "pg_monitor",
    search_path: "public",
    session_preload_libraries: "missing",
    local_preload_libraries: "missing",
    client_encoding: "SJIS",
    DateStyle: "German",
    standard_conforming_strings: "off",
    temp_file_limit: "0",
    exit_on_error: "on",
  }
  for (const statement of [
    "REVOKE EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean) FROM quorumbeat",
    "REVOKE SELECT ON pg_settings, pg_tablespace FROM PUBLIC",
    "REVOKE CONNECT ON DATABASE postgres FROM PUBLIC",
    "ALTER DATABASE postgres CONNECTION LIMIT 5",
    refusing,
    'CREATE EVENT TRIGGER "an ""audit" ON ddl_command_end EXECUTE FUNCTION refuse()',
    'ALTER EVENT TRIGGER "an ""audit" ENABLE ALWAYS',
    ...(version >= 17 ? ["CREATE EVENT TRIGGER door ON login EXECUTE FUNCTION refuse()"] : []),
    ...Object.entries(defaults).flatMap(([name, value]) => [
      `ALTER ROLE ALL IN DATABASE postgres SET ${name} = '${value}'`,
      `ALTER ROLE quorumbeat IN DATABASE postgres SET ${name} = '${value}'`,
    ]),
  ])
    await admin.query(statement)
  // The promoted server has to make all repairs itself, because a1 is not checked any more.
  await failOverAndRejoin()
  expect(wasCopied(a1)).toBe(false)
  await a1.resource.operations.reinit(a2.peer(second), "beside", signal)
  await a2.resource.demote(signal)
  await a1.promote(third)
  expect(await noteOf(a1, "primary", "password")).toBeUndefined()
})

it("[PG28] a grant leaves the event triggers as they were, and needs no PL/pgSQL", async () => {
  await a1.resource.start(signal)
  await a1.promote(first)
  await run(a1, "postgres", "DROP EXTENSION plpgsql", "REVOKE SELECT ON pg_settings FROM PUBLIC")
  await a1.resource.monitor()
  await a2.join(a1, first)
  await a1.resource.waitFor([a2.peer(first)], 0, signal)
  await run(
    a1,
    "postgres",
    "CREATE EXTENSION plpgsql",
    "REVOKE SELECT ON pg_settings FROM quorumbeat",
    refusing,
    ...["a", "b", "c"].map(
      (name) => `CREATE EVENT TRIGGER ${name} ON ddl_command_end EXECUTE FUNCTION refuse()`,
    ),
    "ALTER EVENT TRIGGER b ENABLE REPLICA",
    "ALTER EVENT TRIGGER c DISABLE",
  )
  expect(await noteOf(a1, "primary", "password")).toBeUndefined()
  expect(await a1.ask("SELECT has_table_privilege('quorumbeat', 'pg_settings', 'SELECT')")).toEqual(["t"])
  expect(await a1.ask("SELECT evtenabled FROM pg_event_trigger ORDER BY evtname")).toEqual(["O", "R", "D"])
})

it("[PG28] the next check undoes what the dump of another cluster has done to the role", async () => {
  await formPair()
  const dump = () => a1.run("pg_dumpall", "-h", a1.socketFolder, "-p", String(port), "--roles-only")
  await run(
    a1,
    "postgres",
    "ALTER ROLE quorumbeat PASSWORD 'another' NOLOGIN CONNECTION LIMIT 0 VALID UNTIL '2001-01-01'",
    "ALTER ROLE quorumbeat SET quorumbeat.epoch = '9.9.9.9'",
  )
  expect(await noteOf(a1, "primary", "password")).toBeUndefined()
  await expect.poll(async () => (await a2.resource.position()).epoch, patiently).toBe(first)
  await a2.resource.stop(signal)
  expect(await a2.join(a1, first)).toBe("following")
  // The role's own lines can be restored, and a sound role is not written again.
  await run(a1, "postgres", ...(dump().match(/^ALTER ROLE quorumbeat .*(?=;$)/gm) ?? ["none"]))
  const before = await a1.ask("SELECT pg_snapshot_xmax(pg_current_snapshot())")
  await a1.resource.monitor()
  expect(await a1.ask("SELECT pg_snapshot_xmax(pg_current_snapshot())")).toEqual(before)
})

it.each([
  ["is missing", "DROP DATABASE postgres WITH (FORCE)"],
  ["allows no connections", "ALTER DATABASE postgres ALLOW_CONNECTIONS false"],
])("[PG29] a database postgres that %s is named, and stops no promotion", async (state, statement) => {
  await formPair()
  await run(a1, "template1", statement)
  await expect
    .poll(() => noteOf(a2, "replica", "catalogs"), patiently)
    .toMatchObject({ effect: "slow-failover", text: expect.stringContaining(state) })
  await a1.resource.stop(signal)
  a2.replaceAgent()
  await a2.promote(second)
  const { fix = "" } = (await noteOf(a2, "primary", "catalogs")) ?? {}
  // The agent's session in template1 must not keep users from copying that database.
  let isCreated = false
  const created = run(a2, "template1", "CREATE DATABASE app").finally(() => {
    isCreated = true
  })
  for (; !isCreated; await sleep(500)) await a2.resource.monitor()
  await created
  await run(a2, "template1", fix)
  await expect.poll(() => noteOf(a2, "primary", "catalogs"), patiently).toBeUndefined()
  await a1.join(a2, second)
  await a2.resource.waitFor([a1.peer(second)], 0, signal)
})

it("[PG29] a new database postgres is reported until standbys have their rights in it", async () => {
  await formPair()
  await run(a1, "template1", "DROP DATABASE postgres WITH (FORCE)")
  const { fix = "" } = (await noteOf(a1, "primary", "catalogs")) ?? {}
  await run(a1, "template1", fix)
  // The check is so slow that the agent's session moves from template1 to postgres in the middle of it.
  const { keepRole } = Housekeeping.prototype
  const slow = vi.spyOn(Housekeeping.prototype, "keepRole")
  onTestFinished(() => slow.mockRestore())
  slow.mockImplementationOnce(async function (this: Housekeeping) {
    await keepRole.call(this)
    await sleep(2_200)
  })
  await expect.poll(() => noteOf(a1, "primary", "catalogs"), patiently).toBeUndefined()
  const right = "SELECT has_function_privilege('quorumbeat', 'pg_read_binary_file(text)', 'EXECUTE')"
  expect(await a1.ask(right)).toEqual(["t"])
})

/** Logins that never send their password. Each holds a connection slot, even a reserved one. */
async function stallLogins(server: Server, number: number, greeting: Buffer): Promise<() => void> {
  const sockets: Socket[] = []
  const end = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  onTestFinished(end)
  // A client that has just left may free another slot.
  const refusal = async (): Promise<string> => {
    for (let made = 0; made < number; made += 1) {
      const socket = connectSocket(port, server.peer("").address).on("error", () => undefined)
      sockets.push(socket.resume())
      socket.write(greeting)
    }
    await sleep(500)
    return await server.ask("SELECT 1").then(String, String)
  }
  await expect.poll(refusal, patiently).toContain("too many clients")
  return end
}

const startup = Buffer.from("\0\0\0\x2b\0\x03\0\0user\0quorumbeat\0database\0postgres\0\0")

it("[PG27] logins that take every connection stop no check, promotion or rejoin", async () => {
  await formPair()
  await stallLogins(a1, 55, startup)
  await staysPrimary(a1)
  expect(a1.resource.notes()).toEqual([])
  a2.replaceAgent()
  await stallLogins(a2, 55, startup)
  await failOverAndRejoin()
  expect(wasCopied(a1)).toBe(true)
})

it("[RS14] clients that connect during a shutdown and stay silent do not hold it up", async () => {
  a1.timeout = 15_000
  a1.replaceAgent()
  await a1.resource.start(signal)
  await a1.promote(first)
  const sockets: Socket[] = []
  const timer = setInterval(() => {
    sockets.push(connectSocket(port, a1.peer("").address).on("error", () => undefined))
  }, 2)
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
  })
  await a1.resource.demote(signal).finally(() => clearInterval(timer))
  expect(a1.pid).toBe(0)
})

it("[PG27] a standby follows although the database postgres has no room for a client", async () => {
  await formPair()
  await a1.ask("ALTER DATABASE postgres CONNECTION LIMIT 0")
  await failOverAndRejoin()
})

it("[PG29] a primary that has no room even for a login is reported, and has not failed", async () => {
  await formPair()
  a1.replaceAgent()
  const end = await stallLogins(a1, 120, Buffer.alloc(0))
  await expect
    .poll(() => noteOf(a1, "primary", "checks"), patiently)
    .toMatchObject({ effect: "fault", text: expect.stringContaining("all connections are in use") })
  end()
  await expect.poll(() => noteOf(a1, "primary", "checks"), patiently).toBeUndefined()
})

it.each(["pg_authid", "pg_db_role_setting", "pg_class", "pg_subscription"])(
  "[PG29] a lock on %s is reported, and is no failure",
  async (table) => {
    await a1.resource.start(signal)
    await a1.promote(first)
    const admin = clientOf(a1)
    await admin.query("BEGIN")
    await admin.query(`LOCK ${table}`)
    await staysPrimary(a1)
    expect(a1.resource.notes().map(({ text }) => text)).toContainEqual(expect.stringContaining("lock"))
    await admin.query("ROLLBACK")
    await expect.poll(() => noteOf(a1, "primary", "checks"), patiently).toBeUndefined()
  },
)

it("[PG27] an administrator may end the agent's session at any time", async () => {
  await formPair()
  const endAgent = `SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity
    WHERE application_name = 'quorumbeat'`
  await a1.ask(endAgent)
  await a1.resource.waitFor([], 0, signal)
  await a1.ask(endAgent)
  await a1.resource.demote(signal)
})

it("[PG29] a superuser that may not log in rules out a failover, and is no failure", async () => {
  await formPair()
  await a2.resource.monitor()
  await a1.ask("ALTER ROLE postgres NOLOGIN")
  await staysPrimary(a1)
  expect(await noteOf(a2, "replica", "login")).toMatchObject({ effect: "no-failover" })
})

it("[PG29] a prepared transaction that holds the epoch is named, and rules out a failover", async () => {
  a1.configured = { max_prepared_transactions: "2" }
  a1.replaceAgent()
  await a1.resource.start(signal)
  await a1.promote(first)
  await run(
    a1,
    "postgres",
    "BEGIN",
    "ALTER ROLE postgres SET work_mem = '1MB'",
    "PREPARE TRANSACTION 'harmless'",
  )
  const alter = "ALTER ROLE quorumbeat SET work_mem = '1MB'"
  for (const statements of [[alter], ["SAVEPOINT s", alter, "RELEASE s"]]) {
    expect(await noteOf(a1, "primary", promotionsBlocked)).toBeUndefined()
    await run(a1, "postgres", "BEGIN", ...statements, "PREPARE TRANSACTION 'it''s'")
    const { effect, fix = "" } = (await noteOf(a1, "primary", promotionsBlocked)) ?? {}
    expect([effect, fix]).toEqual(["no-failover", "ROLLBACK PREPARED 'it''s'"])
    await a1.ask(fix)
  }
  expect(await noteOf(a1, "primary", promotionsBlocked)).toBeUndefined()
  await a1.ask("ROLLBACK PREPARED 'harmless'")
  await run(a1, "postgres", "BEGIN", "LOCK pg_db_role_setting IN SHARE MODE", "PREPARE TRANSACTION 'lock'")
  expect(await noteOf(a1, "primary", promotionsBlocked)).toMatchObject({ fix: "ROLLBACK PREPARED 'lock'" })
})

it("[PG29] a prepared transaction is named whatever lock it holds on the epoch's catalogs", async () => {
  a1.configured = { max_prepared_transactions: "2" }
  a1.replaceAgent()
  await a1.resource.start(signal)
  await a1.promote(first)
  const admin = clientOf(a1)
  for (const lock of [
    "SELECT FROM pg_db_role_setting FOR UPDATE",
    "LOCK pg_db_role_setting IN EXCLUSIVE MODE",
    "LOCK pg_db_role_setting",
    "LOCK pg_authid",
  ]) {
    expect(await noteOf(a1, "primary", promotionsBlocked)).toBeUndefined()
    for (const statement of ["BEGIN", lock, "PREPARE TRANSACTION 'x'"]) await admin.query(statement)
    const note = await noteOf(a1, "primary", promotionsBlocked)
    expect(note, lock).toMatchObject({ effect: "no-failover", fix: "ROLLBACK PREPARED 'x'" })
    await admin.query("ROLLBACK PREPARED 'x'")
  }
})

it("[PG20] a postmaster that hangs fails the check, although the agent's session works", async () => {
  await a1.resource.start(signal)
  await a1.promote(first)
  process.kill(a1.pid, "SIGSTOP")
  await expect.poll(() => a1.resource.monitor().then(String, String), patiently).toContain("timeout expired")
})

it("[PG12] the statement in the status corrects a subscription or a role, whatever its name", async () => {
  await a1.resource.start(signal)
  await a1.promote(first)
  const name = `"Shop ""A""; it's\n\x1e\\ \x1f:SQLSTATE"`
  await run(
    a1,
    "postgres",
    `CREATE SUBSCRIPTION ${name} CONNECTION 'host=${a1.socketFolder}/none' PUBLICATION shop WITH (connect = false)`,
  )
  expect(await noteOf(a1, "primary", "subscriptions")).toBeUndefined()
  await run(
    a1,
    "postgres",
    `ALTER SUBSCRIPTION ${name} ENABLE`,
    `CREATE ROLE ${name}`,
    `ALTER ROLE ${name} SET synchronous_commit = off`,
  )
  for (const topic of ["subscriptions", "durability"]) {
    const { effect, text, fix = "" } = (await noteOf(a1, "primary", topic)) ?? {}
    expect([effect, text]).toEqual(["unsafe", expect.stringContaining("synchronous_commit = off")])
    expect(fix).not.toMatch(/\p{C}/u)
    await a1.ask(fix)
    await expect.poll(() => noteOf(a1, "primary", topic), patiently).toBeUndefined()
  }
})

it("[PG12] the SET clause of a function has ended before the commit, which therefore waits", async () => {
  await formPair()
  await a1.ask(`CREATE FUNCTION add() RETURNS void LANGUAGE sql SET synchronous_commit = off
    AS 'INSERT INTO written VALUES (1)'`)
  await a2.resource.stop(signal)
  const added = a1.ask("SELECT add()")
  const waiting = () => a1.ask("SELECT query FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
  await expect.poll(waiting, patiently).toEqual(["SELECT add();"])
  await a1.resource.waitFor([], 0, signal)
  await added
  expect(await count(a1)).toBe(1)
})
