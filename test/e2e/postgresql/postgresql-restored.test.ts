// Data that an operator has restored to an earlier time, with or without telling the cluster.
import { execFileSync } from "node:child_process"
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterEach, beforeEach, expect, it } from "vitest"
import {
  readAgentSettings,
  withAgentSettings,
} from "../../../node-agent/resources/postgresql/agent-settings.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { signal } from "../../support/driver-context.ts"
import { createServers, giveDatabase, removeServers, type Server } from "../../support/postgresql/servers.ts"

const first = "0.0.1.1"
let a1: Server

beforeEach(async () => {
  ;[a1] = createServers(1) as [Server]
  giveDatabase(a1)
  await a1.resource.start(signal)
  await a1.promote(first)
  await a1.ask("CREATE TABLE written AS SELECT 1 AS number")
  a1.run("pg_ctl", "-D", a1.data, "stop")
  execFileSync("cp", ["--archive", a1.data, `${a1.data}.backup`])
  rmSync(join(`${a1.data}.backup`, "standby.signal"))
})
afterEach(() => removeServers([a1]))

/** Like `pgbackrest restore --target-action=promote`, or with `isOnNewTimeline` false like `--type=none`. */
async function restore(isOnNewTimeline: boolean, ...settings: readonly string[]): Promise<void> {
  rmSync(a1.data, { recursive: true })
  execFileSync("cp", ["--archive", `${a1.data}.backup`, a1.data])
  if (isOnNewTimeline) writeFileSync(join(a1.data, "recovery.signal"), "")
  a1.startByHand("restore_command=false", "wal_log_hints=on", ...settings)
  const isOpen = async () => (await a1.ask("SELECT pg_is_in_recovery()"))[0] === "f" || undefined
  await waitFor({ what: "the end of the restore", limit: 30_000 }, isOpen)
}

it("[PG21] restored data is below every floor until it has been promoted", async () => {
  await restore(true)
  await a1.resource.stop(signal)
  await a1.resource.start(signal)
  expect((await a1.resource.position()).epoch).toBe("0")
  expect(a1.resource.notes()).toContainEqual(expect.objectContaining({ topic: "promotion" }))
  await a1.promote("0.0.2.1")
  await a1.resource.stop(signal)
  await a1.resource.start(signal)
  expect((await a1.resource.position()).epoch).toBe("0.0.2.1")
  expect(a1.resource.notes()).not.toContainEqual(expect.objectContaining({ topic: "promotion" }))
})

it("[PG21] a timeline that an agent of 0.2.0 has begun is not taken for a restore", async () => {
  await restore(true)
  await a1.resource.stop(signal)
  // That release appends its own lines, and ignores the record of timelines.
  appendFileSync(join(a1.data, "postgresql.auto.conf"), "quorumbeat.waits_for = ''\n")
  await a1.resource.start(signal)
  expect((await a1.resource.position()).epoch).toBe(first)
})

it.each([
  ["a primary's backup, to its end", false],
  ["a standby's backup, to a recovery target", true],
])("[PG21] data restored from %s, is recognized after it has run as a standby", async (_, isOfStandby) => {
  if (isOfStandby) {
    await a1.resource.stop(signal)
    await a1.resource.start(signal)
    a1.run("pg_ctl", "-D", a1.data, "stop")
    const file = join(`${a1.data}.backup`, "postgresql.auto.conf")
    const text = readFileSync(join(a1.data, "postgresql.auto.conf"), "utf8")
    const facts = { version: 15, configured: {}, slots: [] }
    writeFileSync(file, withAgentSettings(text, { ...readAgentSettings(text), complete: undefined }, facts))
    // Recovery stops at the first record after the backup.
    rmSync(join(a1.data, "standby.signal"))
    a1.startByHand("wal_log_hints=on")
    a1.run("pg_ctl", "-D", a1.data, "stop")
    execFileSync("cp", ["--archive", join(a1.data, "pg_wal"), `${a1.data}.backup`])
  }
  await restore(true, ...(isOfStandby ? ["recovery_target_lsn=0/1", "recovery_target_action=promote"] : []))
  a1.run("pg_ctl", "-D", a1.data, "stop")
  execFileSync("cp", ["--preserve", join(a1.data, "PG_VERSION"), join(a1.data, "standby.signal")])
  a1.replaceAgent()
  a1.startByHand("wal_log_hints=on")
  expect((await a1.resource.position()).epoch).toBe("0")
  await a1.resource.stop(signal)
  await a1.resource.start(signal)
  expect((await a1.resource.position()).epoch).toBe("0")
  await a1.promote("0.0.2.1")
  expect((await a1.resource.position()).epoch).toBe("0.0.2.1")
})

it.each([
  ["on a new timeline", true, false],
  ["on the same timeline", false, false],
  ["while the control process is replaced", true, true],
])("[PG21] a primary that is restored %s acknowledges nothing", async (_, isOnNewTimeline, isReplaced) => {
  await restore(isOnNewTimeline)
  if (isReplaced) a1.replaceAgent()
  expect(await a1.resource.monitor()).toMatchObject({ reason: expect.stringContaining("restored") })
  expect((await a1.resource.monitor()).kind).toBe("failed")
  await expect(a1.resource.progress()).rejects.toThrow("has not promoted")
  const waitsForNobody = async () => (await a1.ask("SHOW synchronous_standby_names"))[0]?.includes("nobody")
  await waitFor({ what: "closed", limit: 30_000 }, async () => (await waitsForNobody()) || undefined)
})
