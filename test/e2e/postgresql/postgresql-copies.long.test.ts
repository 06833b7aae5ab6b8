// Servers that are started from a copy of a standby. On real servers.

import { execFileSync } from "node:child_process"
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs"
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

/** Starts a snapshot that finds the password, like one of a standby that the agent has not started. */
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

async function passwordNote({ resource }: Server) {
  await resource.monitor()
  return resource.notes().find(({ topic }) => topic === "exposed-password")
}

const overTcp = () => a1.ask("SELECT pid FROM pg_stat_replication WHERE client_addr IS NOT NULL ORDER BY pid")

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
  const copy = await takeSnapshot()
  copy.startByHand()
  await expect.poll(() => copy.log, patiently).toContain("no password supplied")
  expect(await overTcp()).toEqual([])
})

it("[PG32] a standby that is restarted by hand streams again after the next check", async () => {
  await formPair()
  a2.run("pg_ctl", "-D", a2.data, "-w", "stop")
  await expect.poll(overTcp, patiently).toEqual([])
  a2.startByHand("max_wal_senders=20")
  await expect.poll(() => a2.resource.monitor().then(overTcp), patiently).toHaveLength(1)
  await write(1)
})

it("[PG32] after a start by hand, a restart by the agent keeps the password from copies again", async () => {
  await formPair()
  expect([await passwordNote(a1), await passwordNote(a2)]).toEqual([undefined, undefined])
  a2.run("pg_ctl", "-D", a2.data, "-w", "stop")
  a2.startByHand()
  expect(await passwordNote(a2)).toMatchObject({
    effect: "info",
    fix: expect.stringMatching(/^quorumbeat service restart \w+ a2$/),
  })
  await a2.resource.operations.restart(undefined, signal)
  expect(await passwordNote(a2)).toBeUndefined()
  await write(1)
  const copy = await takeSnapshot()
  copy.startByHand()
  await expect.poll(() => copy.log, patiently).toContain("no password supplied")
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
