// Data directories as production servers have them: below a directory of root, with tablespaces, and with WAL elsewhere.
import { execFileSync } from "node:child_process"
import { chownSync, existsSync, mkdirSync, readdirSync, readlinkSync, renameSync, symlinkSync } from "node:fs"
import { basename, dirname, join } from "node:path"
import { afterEach, beforeEach, expect, it } from "vitest"
import { ownerOf } from "../../../node-agent/resources/postgresql/owner.ts"
import { signal } from "../../support/driver-context.ts"
import {
  createServers,
  giveDatabase,
  programs,
  removeServers,
  type Server,
} from "../../support/postgresql/servers.ts"

const { user, group } = ownerOf("/")
const first = "0.0.1.1"
const second = "0.0.2.1"
let a1: Server
let a2: Server

beforeEach(() => {
  ;[a1, a2] = createServers(2) as [Server, Server]
  giveDatabase(a1)
})
afterEach(() => removeServers([a1, a2]))

function ownedFolder(server: Server, name: string): string {
  const path = join(dirname(server.data), name)
  mkdirSync(path, { mode: 0o700 })
  chownSync(path, user, group)
  return path
}

/** a1 writes alone while a2 is stopped. Then a2 takes over without that write, as after `accept-loss`. */
async function diverge(): Promise<void> {
  await a2.resource.stop(signal)
  await a1.ask("INSERT INTO written VALUES (2)")
  await a1.resource.stop(signal)
  await a2.resource.start(signal)
  await a2.promote(second)
}

async function formPair(): Promise<void> {
  await a1.resource.start(signal)
  await a1.promote(first)
  await a1.ask("CREATE TABLE written AS SELECT 1 AS number")
  await a2.join(a1, first)
}

it("[PG4] copies, saves and rewinds data whose parent directory belongs to root", async () => {
  for (const server of [a1, a2]) {
    server.socketFolder = ownedFolder(server, "sockets")
    server.replaceAgent()
    chownSync(dirname(server.data), 0, 0)
  }
  await formPair()
  expect(existsSync(`${a2.data}.unfinished`)).toBe(false)
  await diverge()
  expect(await a1.join(a2, second)).toBe("diverged")
  expect((await a1.resource.details()).diverged).toMatchObject({ isAcknowledged: true })
  expect(await a1.ask("SELECT number FROM written")).toEqual(["1"])
})

it("[PG19] saved data has its own WAL and tablespaces, and a server on it shows the lost write", async () => {
  const wal = join(ownedFolder(a1, "wal"), "pg_wal")
  renameSync(join(a1.data, "pg_wal"), wal)
  symlinkSync(wal, join(a1.data, "pg_wal"))
  await formPair()
  // Both servers share this machine's paths, so only a1 gets the tablespace.
  await a2.resource.stop(signal)
  await a1.ask(`CREATE TABLESPACE fast LOCATION '${ownedFolder(a1, "fast")}'`)
  await a1.ask("ALTER TABLE written SET TABLESPACE fast")
  await diverge()
  await a1.join(a2, second)
  expect(readlinkSync(join(a1.data, "pg_wal"))).toBe(wal)
  const saved = (await a1.resource.details()).diverged?.path ?? ""
  expect(execFileSync("find", [saved, "-lname", "/*"], { encoding: "utf8" })).toBe("")
  await a1.resource.stop(signal)
  const copy = join(saved, basename(a1.data))
  execFileSync("rm", [join(copy, "standby.signal")])
  const printed = execFileSync(
    "runuser",
    ["-u", "postgres", "--", `${programs}/postgres`, "--single", "-D", copy, "postgres"],
    { input: "SELECT max(number) FROM written", encoding: "utf8", cwd: "/", stdio: "pipe" },
  )
  expect(printed).toContain('max = "2"')
})

it("[PG19] a copy leaves a tablespace alone that another server on the machine uses", async () => {
  await a1.resource.start(signal)
  await a1.promote(first)
  const fast = ownedFolder(a1, "fast")
  await a1.ask(`CREATE TABLESPACE fast LOCATION '${fast}'`)
  const before = readdirSync(fast)
  await expect(a2.join(a1, first)).rejects.toThrow(
    `tablespace in ${fast}, which ${a1.data} uses on this node`,
  )
  expect(readdirSync(fast)).toEqual(before)
})
