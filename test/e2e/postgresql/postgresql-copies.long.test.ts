// Servers that are started from a copy of a standby. On real servers.

import { execFileSync } from "node:child_process"
import { appendFileSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { signal } from "../../support/driver-context.ts"
import { a1, a2, formPair, patiently, write } from "../../support/postgresql/pair.ts"
import { createServers, removeServers, type Server } from "../../support/postgresql/servers.ts"

function spareServer(): Server {
  const servers = createServers(3)
  onTestFinished(() => removeServers(servers))
  return servers[2] as Server
}

async function takeSnapshot(): Promise<Server> {
  const copy = spareServer()
  await a2.resource.stop(signal)
  execFileSync("cp", ["--archive", a2.data, copy.data])
  // The killed server may not have been reaped yet, and would then count as running.
  rmSync(join(copy.data, "postmaster.pid"), { force: true })
  return copy
}

/** Starts a snapshot that finds the password, because an operator has corrected its path. */
async function startSnapshot(host = "127.0.0.2"): Promise<Server> {
  const copy = await takeSnapshot()
  await a2.join(a1, "0.0.1.1")
  const file = join(copy.data, "postgresql.auto.conf")
  writeFileSync(file, readFileSync(file, "utf8").replace("/proc/self/fd/9/", "").replace("127.0.0.2", host))
  appendFileSync(file, "wal_receiver_status_interval = 1\n")
  copy.startByHand()
  return copy
}

async function noteAfterWrite(): Promise<string | undefined> {
  await write(1)
  expect(await a1.resource.monitor()).toEqual({ kind: "primary" })
  return a1.resource.notes().find(({ effect }) => effect === "unsafe")?.text
}

/** The standby's agent also queries the primary through a WAL sender, which stays in the state `startup`. */
const overTcp = () =>
  a1.ask(
    "SELECT pid FROM pg_stat_replication WHERE client_addr IS NOT NULL AND state <> 'startup' ORDER BY pid",
  )

async function restartByHand(whileStopped?: () => void): Promise<void> {
  a2.run("pg_ctl", "-D", a2.data, "-w", "stop")
  await expect.poll(overTcp, patiently).toEqual([])
  whileStopped?.()
  a2.startByHand("max_wal_senders=20")
}

async function expectSnapshotLockedOut(): Promise<void> {
  const copy = await takeSnapshot()
  copy.startByHand()
  await expect.poll(() => copy.log, patiently).toContain("no password supplied")
  expect(await overTcp()).toEqual([])
}

it("[PG32] a base backup of a standby cannot stream under its name", async () => {
  await formPair()
  const copy = spareServer()
  a2.run("pg_basebackup", "-h", a2.socketFolder, "-p", "5544", "-c", "fast", "--no-sync", "-D", copy.data)
  copy.startByHand()
  await expect.poll(() => copy.log, patiently).toContain("no password supplied")
  expect(await overTcp()).toHaveLength(1)
})

it("[PG32] a file copy cannot confirm writes while its standby is down", async () => {
  await formPair()
  await expectSnapshotLockedOut()
})

it("[PG32] a standby that is restarted by hand streams after the next check, and its copy does not", async () => {
  await formPair()
  for (let restarts = 0; restarts < 2; restarts += 1) {
    await restartByHand()
    await expect.poll(() => a2.resource.monitor().then(overTcp), patiently).toHaveLength(1)
    await write(1)
  }
  // The server can still create its own temporary files.
  await a2.ask("SELECT count(*) FROM generate_series(1, 300000)")
  await expectSnapshotLockedOut()
})

it("[PG32] after a start by hand, a standby that the agent restarts streams without a check", async () => {
  await formPair()
  await restartByHand()
  await a2.resource.monitor()
  await a2.resource.operations.restart(undefined, signal)
  await write(1)
  await expectSnapshotLockedOut()
})

it("[PG32] if root owns pgsql_tmp, a standby that was started by hand fails only until its restart", async () => {
  await formPair()
  await restartByHand(() => {
    rmSync(join(a2.data, "base/pgsql_tmp"), { recursive: true, force: true })
    mkdirSync(join(a2.data, "base/pgsql_tmp"))
  })
  expect(JSON.stringify(await a2.resource.monitor().catch(String))).toContain("pgsql_tmp does not belong to")
  await a2.resource.stop(signal)
  await a2.join(a1, "0.0.1.1")
  await write(1)
  expect(await a2.resource.monitor()).toMatchObject({ kind: "replica" })
  await expectSnapshotLockedOut()
})

it.each(["a check", "following"])("[PG32] %s locks out the copies of a standby of 0.4.0", async (step) => {
  await formPair()
  await restartByHand(() => {
    const passfile = join(a2.data, "quorumbeat.pgpass")
    const file = join(a2.data, "postgresql.auto.conf")
    renameSync(join(a2.data, "pgsql_tmp.quorumbeat-pgpass"), passfile)
    writeFileSync(file, readFileSync(file, "utf8").replace(/\/proc\/self[^']+/, passfile))
  })
  await write(1)
  const { pid } = a2
  const senders = await overTcp()
  if (step === "following") {
    await a2.resource.follow(a1.peer("0.0.1.1"), signal)
    await expect.poll(overTcp, patiently).not.toEqual(senders)
  } else await a2.resource.monitor()
  await write(1)
  if (step === "a check") expect(await overTcp()).toEqual(senders)
  expect(a2.pid).toBe(pid)
  await expectSnapshotLockedOut()
})

it("[PG32] a snapshot at another address is named, ended and not counted", async () => {
  await formPair()
  const copy = await startSnapshot(a1.socketFolder)
  await expect.poll(overTcp, patiently).toHaveLength(1)
  const genuine = await overTcp()
  await expect.poll(noteAfterWrite, patiently).toContain("from the local socket under the name of a2")
  await expect.poll(() => copy.log, patiently).toContain("terminating connection")
  expect(await overTcp()).toEqual(genuine)
  await a2.resource.stop(signal)
  await expect.poll(overTcp, patiently).toEqual([])
  expect(await noteAfterWrite()).toBeDefined()
  expect((await a1.resource.progress()).replicas).toEqual([])
})

it("[PG32] of two servers at one address neither is ended, and a silent one is no copy", async () => {
  await formPair()
  const copy = await startSnapshot()
  await expect.poll(overTcp, patiently).toHaveLength(2)
  const both = await overTcp()
  const receiver = Number((await copy.ask("SELECT pid FROM pg_stat_wal_receiver"))[0])
  process.kill(receiver, "SIGSTOP")
  try {
    for (let checks = 0; checks < 4; checks += 1) {
      await a1.ask("SET synchronous_commit = local \\; INSERT INTO written VALUES (1)")
      await a1.resource.monitor()
      expect(a1.resource.notes().filter(({ effect }) => effect === "unsafe")).toEqual([])
    }
  } finally {
    process.kill(receiver, "SIGCONT")
  }
  await expect.poll(noteAfterWrite, patiently).toContain("from 127.0.0.1 under the name of a2")
  expect(await overTcp()).toEqual(both)
})
