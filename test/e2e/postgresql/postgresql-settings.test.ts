// The key `settings`, pending restarts and the verbs behind operators' commands, on real servers.

import { appendFileSync, existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { afterEach, beforeEach, expect, it } from "vitest"
import { rightOf, signal } from "../../support/driver-context.ts"
import { createServers, giveDatabase, removeServers, type Server } from "../../support/postgresql/servers.ts"

let a1: Server
let a2: Server
const first = "0.0.1.1"
const patiently = { timeout: 30_000, interval: 100 }

beforeEach(async () => {
  ;[a1, a2] = createServers(2) as [Server, Server]
  giveDatabase(a1)
  await a1.resource.start(signal)
  await a1.promote(first)
})

afterEach(() => removeServers([a1, a2]))

/** After a check, as the agent runs it every second. */
async function noted(server: Server): Promise<readonly string[]> {
  await server.resource.monitor()
  return server.resource.notes().map(({ text }) => text)
}

async function shown(server: Server, name: string): Promise<string | undefined> {
  await server.resource.monitor()
  return (await server.ask(`SHOW ${name}`))[0]
}

async function restartPrimary(): Promise<void> {
  const { operations } = a1.resource
  await operations.checkRestart()
  await operations.restart(rightOf(first), signal)
  await operations.reopen(rightOf(first), signal)
}

it("[PG16] a change is reloaded, wins over ALTER SYSTEM, and a rejected setting keeps its value", async () => {
  const { pid } = a1
  const text = "it's \\ #secret"
  await a1.ask("ALTER SYSTEM SET work_mem = '5MB'")
  a1.configure({ Work_Mem: "8MB", log_line_prefix: text, "auto_explain.log_analyze": "on" })
  await expect.poll(() => shown(a1, "work_mem"), patiently).toBe("8MB")
  expect(await shown(a1, "log_line_prefix")).toBe(text)
  expect(await shown(a1, "auto_explain.log_analyze")).toBe("on")
  a1.configure({ work_mem: "secret", wrok_mem: "1MB", include: "/dev/null", temp_buffers: "9MB" })
  await expect.poll(() => shown(a1, "temp_buffers"), patiently).toBe("9MB")
  expect(await noted(a1)).toEqual([expect.stringContaining("value of include, work_mem, wrok_mem in")])
  expect(await shown(a1, "work_mem")).toBe("8MB")
  await a1.ask("ALTER SYSTEM SET temp_buffers = '10MB'")
  await a1.ask("SELECT pg_reload_conf()")
  await expect.poll(() => shown(a1, "temp_buffers"), patiently).toBe("9MB")
  a1.configure({})
  await expect.poll(() => shown(a1, "work_mem"), patiently).toBe("5MB")
  expect([await noted(a1), a1.pid]).toEqual([[], pid])
  expect(readFileSync(`/proc/${pid}/cmdline`, "utf8")).not.toContain("shared_buffers")
  expect(a1.said.join()).not.toContain("secret")
})

it("[PG16] a pending restart is shown for each source, and broken files prevent a restart", async () => {
  const file = join(a1.data, "postgresql.conf")
  a1.configure({ shared_buffers: "20MB" })
  await a1.ask("ALTER SYSTEM SET max_files_per_process = 500")
  appendFileSync(file, "wal_level = logical\nwork_mem = 7MB\n")
  const pending = "restart pending for max_files_per_process, shared_buffers, wal_level"
  await expect.poll(() => noted(a1), patiently).toEqual([pending])
  await restartPrimary()
  await a1.resource.operations.checkRestart()
  expect([await noted(a1), await shown(a1, "wal_level")]).toEqual([[], "logical"])
  appendFileSync(file, "shared_bufers = 1GB\n")
  await expect(a1.resource.operations.checkRestart()).rejects.toThrow("would not start again")
})

it("[PG16] a server that does not start with new settings starts with the old ones", async () => {
  a1.configure({ shared_preload_libraries: "absent" })
  await restartPrimary()
  expect(await a1.resource.monitor()).toEqual({ kind: "primary" })
  expect(await noted(a1)).toContainEqual(expect.stringContaining("new value of shared_preload_libraries"))
})

it("[PG17] a limit is lowered on the primary first, and then on the standby", async () => {
  await a2.join(a1, first)
  await a1.resource.waitFor([a2.peer(first)], 0, signal)
  for (const server of [a1, a2]) server.configure({ max_connections: "30" })
  await restartPrimary()
  expect(existsSync(join(a1.data, "standby.signal")), "[PG2]").toBe(true)
  await a1.ask("CREATE TABLE written ()")
  await expect
    .poll(() => a2.ask("SELECT count(*) FROM pg_class WHERE relname = 'written'"), patiently)
    .toEqual(["1"])
  await a2.resource.operations.checkRestart()
  await a2.resource.operations.restart(undefined, signal)
  expect([await shown(a1, "max_connections"), await shown(a2, "max_connections")]).toEqual(["30", "30"])
})

it("[PG18] a released server is ordinary, and keeps the operator's settings", async () => {
  a1.configure({ archive_mode: "on", archive_command: "true" })
  await a1.resource.waitFor([], 1, signal)
  await a1.resource.demote(signal)
  await a1.resource.start(signal)
  await a1.ask("SELECT pg_create_physical_replication_slot('quorumbeat_node_a2')")
  await a1.resource.operations.release(signal)
  expect(readFileSync(join(a1.data, "postgresql.auto.conf"), "utf8")).not.toMatch(/quorumbeat|synchronous/)
  a1.startByHand()
  await a1.ask("CREATE TABLE written ()")
  expect(await a1.ask("SHOW archive_command")).toEqual(["true"])
  expect(await a1.ask("SELECT slot_name FROM pg_replication_slots")).toEqual([])
})
