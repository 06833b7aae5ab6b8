// Data directories whose files are not as the agent left them: copied, restored, or left by a crash.

import { execFileSync } from "node:child_process"
import {
  chownSync,
  existsSync,
  lchownSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { ownerOf } from "../../../node-agent/resources/postgresql/owner.ts"
import { signalProcess } from "../../../node-agent/resources/postgresql/server.ts"
import { rightOf, signal } from "../../support/driver-context.ts"
import { a1, a2, count, first, formPair, patiently, second, write } from "../../support/postgresql/pair.ts"
import { giveDatabase, type Server } from "../../support/postgresql/servers.ts"

const settingsOf = ({ data }: Server) => join(data, "postgresql.auto.conf")
const awaited = async () => (await a1.ask("SHOW synchronous_standby_names"))[0]
const waitsForA2 = `FIRST 1 ("a2 ${first}")`

it("[RS31] a primary with the files of its standby is promoted again with its own in-sync set", async () => {
  await formPair()
  a1.run("pg_ctl", "-D", a1.data, "stop")
  writeFileSync(
    settingsOf(a1),
    readFileSync(settingsOf(a2), "utf8").replaceAll("/a2", "/a1").replaceAll("127.0.0.3", "127.0.0.2"),
  )
  a1.startByHand()
  await a1.resource.operations.reopen(rightOf(first), signal)
  expect(await awaited()).toBe(waitsForA2)
})

it("[PG21] a standby that has followed its primary through a restart keeps its epoch", async () => {
  await formPair()
  await a1.resource.operations.restart(rightOf(first), signal)
  await a1.resource.operations.reopen(rightOf(first), signal)
  await write(1)
  await a1.resource.stop(signal)
  await a2.resource.stop(signal)
  await a2.resource.start(signal)
  expect((await a2.resource.position()).epoch).toBe(first)
})

it("[PG21] WAL from a promotion by hand does not count, although the server is a standby again", async () => {
  await formPair()
  await a1.resource.operations.restart(rightOf(first), signal)
  await a1.resource.operations.reopen(rightOf(first), signal)
  await write(1)
  await a1.resource.stop(signal)
  await a2.resource.stop(signal)
  await a2.resource.start(signal)
  const before = await a2.resource.position()
  a2.run("pg_ctl", "-D", a2.data, "promote")
  await a2.ask("CHECKPOINT")
  a2.run("pg_ctl", "-D", a2.data, "stop")
  writeFileSync(join(a2.data, "standby.signal"), "")
  a2.replaceAgent()
  a2.startByHand("wal_log_hints=on")
  expect(await a2.resource.position()).toEqual(before)
})

it("[PG12] an earlier postgresql.auto.conf of the agent is noticed and repaired", async () => {
  await formPair()
  await a1.resource.waitFor([], 0, signal)
  const alone = readFileSync(settingsOf(a1))
  await a1.resource.waitFor([a2.peer(first)], 0, signal)
  // As ALTER SYSTEM does, if it has read the file before the agent's change.
  writeFileSync(settingsOf(a1), alone)
  await a1.ask("SELECT pg_reload_conf()")
  await expect.poll(awaited, patiently).not.toBe(waitsForA2)
  // Otherwise the repair, and with it the note, may end during the check.
  signalProcess(a2.data, "walreceiver", "SIGSTOP")
  await a1.resource.monitor()
  expect(a1.resource.notes()).toContainEqual(expect.objectContaining({ effect: "unsafe" }))
  signalProcess(a2.data, "walreceiver", "SIGCONT")
  await expect.poll(awaited, patiently).toBe(waitsForA2)
})

it("[PG1] the retry of a cancelled change observes its effect again", async () => {
  await formPair()
  await a1.resource.waitFor([], 0, signal)
  signalProcess(a2.data, "walreceiver", "SIGSTOP")
  const cancellation = new AbortController()
  const cancelled = a1.resource.waitFor([a2.peer(first)], 0, cancellation.signal).catch(() => undefined)
  await expect.poll(awaited, patiently).toBe(waitsForA2)
  cancellation.abort()
  await cancelled
  signalProcess(a2.data, "walreceiver", "SIGCONT")
  const before = a1.log.length
  await a1.resource.waitFor([a2.peer(first)], 0, signal)
  expect(a1.log.slice(before)).toContain("the agent is changing the standbys")
})

it("[PG4] all data of a primary from outside the cluster is saved when it becomes a standby", async () => {
  giveDatabase(a2)
  a2.startByHand()
  await a2.ask("CREATE TABLE acknowledged ()")
  await a1.resource.start(signal)
  await a1.promote(first)
  expect(await a2.join(a1, first)).toBe("diverged")
  expect((await a2.resource.details()).diverged).toMatchObject({ isAcknowledged: true })
})

it("[PG3] a standby with the history of a timeline that the primary lacks does not hang", async () => {
  await formPair()
  await write(1)
  await expect.poll(() => count(a2), patiently).toBe(1)
  const [end] = await a1.ask("SELECT pg_current_wal_flush_lsn() + 100000")
  await a2.resource.stop(signal)
  await a1.resource.waitFor([], 0, signal)
  // It has fetched this from a server that was promoted and failed before it sent any WAL.
  const history = join(a2.data, "pg_wal/00000003.history")
  execFileSync("cp", ["--preserve", join(a2.data, "PG_VERSION"), history])
  writeFileSync(
    history,
    `${readFileSync(join(a2.data, "pg_wal/00000002.history"))}2\t${end}\tno recovery target specified\n`,
  )
  await write(1)
  await a1.resource.stop(signal)
  await a1.resource.start(signal)
  await a1.promote(second)
  await write(1)
  await a2.join(a1, second)
  await expect.poll(() => count(a2), patiently).toBe(3)
})

it("[PG21] a standby keeps its WAL although it has fetched the history of a restored primary", async () => {
  await formPair()
  const [fork] = await a1.ask("SELECT pg_current_wal_flush_lsn()")
  await write(1)
  await expect.poll(() => count(a2), patiently).toBe(1)
  await a2.resource.stop(signal)
  await a1.resource.stop(signal)
  const history = join(a2.data, "pg_wal/00000003.history")
  execFileSync("cp", ["--preserve", join(a2.data, "PG_VERSION"), history])
  writeFileSync(history, `${readFileSync(join(a2.data, "pg_wal/00000002.history"))}2\t${fork}\tbefore noon\n`)
  await a2.resource.start(signal)
  await a2.promote(second)
  expect(await count(a2)).toBe(1)
})

it("the owner's group can read all files of a primary whose data has group access", async () => {
  await formPair()
  await a1.resource.stop(signal)
  await a2.resource.stop(signal)
  execFileSync("chmod", ["--recursive", "g+rX", a2.data])
  await a2.resource.start(signal)
  await a2.promote(second)
  expect(execFileSync("find", [a2.data, "-not", "-perm", "-g+r"], { encoding: "utf8" })).toBe("")
  expect(existsSync(join(a2.data, "pgsql_tmp.quorumbeat-pgpass"))).toBe(false)
})

it("a new copy has the group access of its primary", async () => {
  execFileSync("chmod", ["--recursive", "g+rX", a1.data])
  await formPair()
  const closed = execFileSync("find", [a2.data, "-not", "-perm", "-g+r"], { encoding: "utf8" })
  expect(closed).toBe(`${a2.data}/pgsql_tmp.quorumbeat-pgpass\n`)
})

it("a user's symlink does not make the agent run programs as another user", () => {
  const [target = "", link = "", outer = ""] = ["target", "link", "outer"].map((name) => `${a2.data}.${name}`)
  mkdirSync(target)
  chownSync(target, 65_534, 65_534)
  symlinkSync(target, link)
  symlinkSync(link, outer)
  expect(ownerOf(outer).name).toBe("nobody")
  const { user, group } = ownerOf(a1.data)
  lchownSync(link, user, group)
  for (const path of [link, outer, join(outer, "missing")])
    expect(() => ownerOf(path)).toThrow(`the symlink ${link} must belong to root or to nobody`)
  chownSync(target, user, group)
  expect(ownerOf(outer).user).toBe(user)
})
