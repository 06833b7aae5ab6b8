// The WAL archive after several faults, on real servers. The archive is a directory.

import { appendFileSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { signal } from "../../support/driver-context.ts"
import { CheckedServers, epochs, eventually, noteOf } from "../../support/postgresql/checked.ts"
import type { Server } from "../../support/postgresql/servers.ts"

const lab = new CheckedServers()

const markOf = (server: Server): string =>
  readFileSync(join(server.data, "pg_wal/archive_status/quorumbeat"), "utf8")

/** The server knows that this segment and all before it are archived. */
const knowsArchived = (server: Server, file: string) =>
  eventually(() => markOf(server)).toContain(`segment ${Number.parseInt(file.slice(16), 16) + 1}\n`)

async function form(...standbys: readonly Server[]): Promise<void> {
  lab.addToFile("archive_mode = on", `archive_command = '${lab.archiveCommand}'`)
  await lab.form(...standbys)
  lab.backUp()
  const last = await lab.fill(lab.a1)
  for (const standby of standbys) await knowsArchived(standby, last)
}

it("[PG13] two primaries in a row are lost for ever before they have archived, and the third does", async () => {
  const { a1, a2, a3 } = lab
  await form(a2, a3)
  for (const server of [a1, a2]) lab.connectArchive(server, false)
  await lab.fill(a1, 2)
  await a1.ask("INSERT INTO written DEFAULT VALUES")
  await a1.resource.stop(signal)
  await a2.promote(epochs[1])
  await lab.attach(a2, epochs[1], a3)
  await lab.fill(a2, 2)
  await eventually(() => noteOf(a2, "archive")).toContain("fault: archiving fails")
  await a2.resource.stop(signal)
  await a3.promote(epochs[2])
  await knowsArchived(a3, await lab.fill(a3))
  expect(lab.archived).toContain("00000003.history")
  expect(await lab.restoredRows()).toBe(7)
})

it("[PG13] a command that refuses a file which the previous primary archived does not jam the archiver", async () => {
  const { a1, a2 } = lab
  await form(a2)
  lab.unchecked.add(a2)
  const twice = await lab.fill(a1)
  await eventually(() => lab.archived).toContain(twice)
  await a1.ask("INSERT INTO written DEFAULT VALUES")
  await a1.resource.stop(signal)
  await a2.promote(epochs[1])
  lab.unchecked.clear()
  let last = ""
  const refusals = () => a2.log.split(`file "${twice}" failed too many times`).length - 1
  for (let round = 1; round <= 2; round += 1) {
    // The archiver may give up several times before the file is set aside, so each round needs a new refusal.
    await eventually(refusals).toBeGreaterThan(round === 1 ? 0 : refusals())
    await eventually(() => noteOf(a2, "archive")).toContain(`info: the archiver refuses ${twice}`)
    last = await lab.fill(a2)
    await eventually(() => lab.archived).toContain(last)
  }
  // Two outages of the archive would look the same.
  await eventually(() => noteOf(a2, "archive")).toContain("fault: the WAL archive may have a gap")
  await knowsArchived(a2, last)
  expect(await lab.restoredRows()).toBe(5)
  await a2.ask("DO $$ BEGIN PERFORM pg_backup_start('test', true); PERFORM pg_backup_stop(false); END $$")
  await eventually(() => noteOf(a2, "archive")).toBe("")
})

it("[PG13] a switchover and back archives each file once, and works with archive_library", async () => {
  const { a1, a2 } = lab
  lab.addToFile("archive_mode = on", `basic_archive.archive_directory = '${lab.archive}'`)
  lab.configure({ archive_library: "basic_archive" })
  await lab.form(a2)
  lab.backUp()
  for (const [from, to, epoch] of [
    [a1, a2, epochs[1]],
    [a2, a1, epochs[2]],
  ] as const) {
    await from.ask("INSERT INTO written DEFAULT VALUES")
    await from.resource.demote(signal)
    await to.promote(epoch)
    await lab.attach(to, epoch, from)
    await knowsArchived(from, await lab.fill(to))
    expect(await from.ask("SELECT name FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'")).toEqual([])
  }
  expect(await a1.ask("SELECT failed_count FROM pg_stat_archiver")).toEqual(["0"])
  expect(await lab.restoredRows()).toBe(4)
})

it("[PG13] a gap that cannot be avoided shows before and after the failover, until the next backup", async () => {
  const { a1, a2 } = lab
  await form()
  lab.connectArchive(a1, false)
  await lab.fill(a1, 2)
  await lab.attach(a1, epochs[0], a2)
  await eventually(() => noteOf(a2, "archive")).toContain("a failover would leave a gap")
  await a1.resource.stop(signal)
  await a2.promote(epochs[1])
  await eventually(() => noteOf(a2, "archive")).toContain("fault: the WAL archive may have a gap")
  a2.replaceAgent()
  await eventually(() => noteOf(a2, "archive")).toContain("may have a gap")
  const folder = join(a2.data, "..")
  a2.run("pg_basebackup", "-c", "fast", "-N", "-d", `host=${folder} port=5544`, "-D", join(folder, "backup"))
  await eventually(() => noteOf(a2, "archive")).toBe("")
})

it("a standby that would not archive says so", async () => {
  const { a1, a2 } = lab
  await form(a2)
  await a2.resource.stop(signal)
  appendFileSync(join(a2.data, "postgresql.conf"), "archive_mode = off\n")
  await a2.join(a1, epochs[0])
  await eventually(() => noteOf(a2, "archive")).toContain("fault: archive_mode is off here")
})

it("[PG13] a standby keeps no WAL once its agent has gone", async () => {
  const { a2 } = lab
  await form(a2)
  const slots = () => a2.ask("SELECT slot_name FROM pg_replication_slots")
  await eventually(slots).toEqual(["quorumbeat_archive"])
  lab.unchecked.add(a2)
  a2.replaceAgent()
  await eventually(slots).toEqual([])
})
