// The commands of docs/how-to/postgresql/upgrades.md, from Debian's PostgreSQL to the one in $POSTGRESQL_BIN. Only the
// virtual IP, that directory and the new version's number are replaced. `apt` is a stand-in.

import { execFileSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { expect, it } from "vitest"
import { DatabasePair, nodes } from "../../support/pages/database-pair.ts"
import { blocksOf } from "../../support/pages/pages.ts"
import { installServers } from "../../support/postgresql/machines.ts"
import { programs } from "../../support/postgresql/servers.ts"
import { longestPause } from "../../support/postgresql/writes.ts"

const virtualIp = "10.98.1.62"
const newest = /\d+/.exec(execFileSync(`${programs}/postgres`, ["--version"], { encoding: "utf8" }))?.[0]
const textsOf = (page: string): readonly string[] =>
  blocksOf(page).map(({ text }) =>
    text
      .replaceAll("10.0.0.62", virtualIp)
      .replaceAll("postgresql/18/", `postgresql/${newest}/`)
      .replaceAll("/opt/pg18/bin", programs),
  )
const oldService = textsOf("docs/tutorial/postgresql.md").find((text) => text.startsWith("[[service]]")) ?? ""
const [install = "", restart = "", ...major] = textsOf("docs/how-to/postgresql/upgrades.md")
const [prepare = "", remove = "", upgrade = "", newService = "", add = "", analyze = "", ...rest] = major
const [dropOld = "", abort = "", changeBack = "", acceptLoss = "", reinit = ""] = rest
/** The page's steps share a shell. */
const variables = `${prepare.split("\n").slice(0, 3).join("\n")}\n`

const oldPrograms = "/usr/lib/postgresql/15/bin"
/** What the package's scripts do on a machine without systemd, and dpkg between them. */
const apt = `apt() {
  /etc/init.d/postgresql stop 15
  for each in ${oldPrograms}/*; do cp -a $each $each.new; mv $each.new $each; done
  /etc/init.d/postgresql start 15
}\n`

const pair = new DatabasePair("postgresql-upgrades")
const onA1 = (commands: string) => pair.machines.must("a1", variables + commands)
const versionOn = async (node: "a1" | "a2") => (await pair.ask(node, "SHOW server_version")).split(".")[0]

async function upgradeData(): Promise<void> {
  await pair.machines.must("a1", prepare)
  expect(await onA1(remove)).toContain("a1: stopped, and now an ordinary writable server")
  await onA1(upgrade)
}

it("a minor upgrade restarts no server before the command does", { timeout: 400_000 }, async () => {
  const { machines } = pair
  for (const node of nodes)
    await machines.must(node, `cp -a ${oldPrograms} bin; mount --bind bin ${oldPrograms}`)
  installServers([machines.of("a1"), machines.of("a2")], 5432)
  // Behind the symlinks in the machines' /etc, initdb chooses the zone "localtime", which only Debian has.
  const configure = `cd /etc/postgresql/15/main; sed -i "s/'localtime'/'UTC'/" postgresql.conf
    echo host all all 10.98.0.0/16 trust >>pg_hba.conf`
  for (const node of nodes) await machines.must(node, configure)
  await pair.form()
  await onA1(pair.editing(oldService) + add)
  await pair.inSync("a1")
  await pair.startClient("a1", [virtualIp])
  // 15.20 gives each column this option, which 18.6 rejects. conda-forge may lag behind Debian's releases.
  if (!readFileSync(`${programs}/postgres`).includes("pg_attver"))
    await pair.ask("a1", "UPDATE pg_attribute SET attoptions = NULL WHERE attrelid = 'written'::regclass")

  const starts = () => Promise.all(nodes.map((node) => pair.ask(node, "SELECT pg_postmaster_start_time()")))
  const before = await starts()
  for (const node of nodes.toReversed()) await machines.must(node, apt + install)
  await pair.until("a1", "quorumbeat status | grep 'restart pending for new binaries'")
  expect(await starts()).toEqual(before)
  await onA1(restart)
  await pair.until("a1", "! quorumbeat status | grep 'restart pending'")
  expect((await starts()).filter((start) => before.includes(start))).toEqual([])
  await pair.writesOn("a1")
  expect(await pair.lostOn("a1")).toEqual([])
})

it("a major upgrade is abandoned after pg_upgrade", { timeout: 400_000 }, async () => {
  await pair.inSync("a1")
  await upgradeData()
  await onA1(pair.editing(oldService) + abort)
  await pair.inSync("a1")
  await pair.writesOn("a1")
  expect(await versionOn("a1")).toBe("15")
  expect(await pair.lostOn("a1")).toEqual([])
})

let givenUp: readonly number[] = []

it("[RS7] the way back loses only the writes since the upgrade", { timeout: 600_000 }, async () => {
  await upgradeData()
  const from = pair.writes.length
  await onA1(pair.editing(newService) + add)
  await pair.inSync("a1")
  await pair.writesOn("a1")
  expect(await versionOn("a2")).toBe(newest)
  expect(await pair.lostOn("a1")).toEqual([])

  await onA1(pair.editing(oldService) + changeBack)
  givenUp = pair.writes.slice(from).map(({ number }) => number)
  // Not on the page: a2 is in the in-sync set, but its old data must not take over without the operator.
  await onA1("quorumbeat service start accounts")
  await pair.until("a1", "quorumbeat status | grep 'a2 has lost some of its data'")
  expect(await pair.ask("a2", "SELECT pg_is_in_recovery()")).toBe("t")
  await onA1("quorumbeat service stop accounts")

  await onA1(acceptLoss)
  await pair.runsOn("a2")
  await onA1(reinit)
  await pair.inSync("a2")
  await pair.writesOn("a2")
  expect(await versionOn("a1")).toBe("15")
  expect(await pair.lostOn("a2")).toEqual(givenUp)
})

it("[PG4] [RS34] a standby's data of an earlier attempt does not take over", {
  timeout: 600_000,
}, async () => {
  await onA1("rm -r $new; quorumbeat service move accounts a1 --once")
  await pair.inSync("a1")
  await pair.ask("a1", "ALTER SYSTEM SET work_mem = '7MB'")
  await pair.writesOn("a1")
  const began = pair.writes.at(-1)?.acknowledged ?? 0
  await upgradeData()
  await onA1(pair.editing(newService) + add)
  await pair.writesOn("a1")
  process.stdout.write(`no writes for ${Math.round(longestPause(pair.writes, began))} ms\n`)
  await pair.until("a1", "quorumbeat status | grep 'holds a different database'")
  await onA1(`quorumbeat service reinit accounts a2 --yes\n${analyze}`)
  for (const node of nodes) await pair.machines.must(node, dropOld)
  await pair.inSync("a1")
  await pair.healthy(...nodes)

  await pair.machines.cutPower("a1")
  await pair.writesOn("a2")
  expect(await versionOn("a2")).toBe(newest)
  expect(await pair.ask("a2", "SHOW work_mem")).toBe("7MB")
  expect(await pair.lostOn("a2")).toEqual(givenUp)
})
