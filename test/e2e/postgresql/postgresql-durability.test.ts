// Settings that operators change on a running primary, and with which its commits would stop waiting.

import { afterEach, beforeEach, expect, it } from "vitest"
import { LocalWal } from "../../../node-agent/resources/postgresql/standby/local-wal.ts"
import { readRecord } from "../../../node-agent/resources/postgresql/standby/records.ts"
import { fileAt, pageBytes } from "../../../node-agent/resources/postgresql/standby/wal.ts"
import { signal } from "../../support/driver-context.ts"
import { createServers, giveDatabase, removeServers, type Server } from "../../support/postgresql/servers.ts"

let a1: Server
let a2: Server
const first = "0.0.1.1"
const patiently = { timeout: 20_000 }

beforeEach(async () => {
  ;[a1, a2] = createServers(2) as [Server, Server]
  giveDatabase(a1)
  // Without a restart, no setting is fixed by the command line.
  a1.startByHand()
  await a1.promote(first)
})

afterEach(() => removeServers([a1, a2]))

/** Why a failover from a1 would be unsafe, after a check. */
async function unsafe(): Promise<string> {
  expect(await a1.resource.monitor()).toEqual({ kind: "primary" })
  return a1.resource
    .notes()
    .flatMap(({ effect, text }) => (effect === "unsafe" ? [text] : []))
    .join()
}

async function alterSystem(change: string): Promise<void> {
  await a1.ask(`ALTER SYSTEM ${change}`)
  await a1.ask("SELECT pg_reload_conf()")
}

it.each(["RESET synchronous_standby_names", "RESET ALL"])(
  "[PG12] after ALTER SYSTEM %s the pair is unsafe until the replica has everything",
  async (change) => {
    await a2.join(a1, first)
    await a1.resource.waitFor([a2.peer(first)], 0, signal)
    await a2.resource.follow(undefined, signal)
    await expect.poll(() => a1.ask("SELECT pid FROM pg_stat_replication"), patiently).toEqual([])
    await alterSystem(change)
    await a1.ask("CREATE TABLE in_the_gap ()")
    expect(await unsafe()).toContain("synchronous_standby_names")
    const awaited = async () => (await a1.ask("SHOW synchronous_standby_names")).join()
    await expect.poll(awaited, patiently).toContain(`a2 ${first}`)
    expect(await unsafe()).toContain("synchronous_standby_names")
    await a2.resource.follow(a1.peer(first), signal)
    await expect.poll(unsafe, patiently).toBe("")
    await a1.resource.stop(signal)
    await a2.promote("0.0.2.1")
    await a2.ask("TABLE in_the_gap")
  },
)

it("[PG12] weak settings of the server are reported while they last", async () => {
  for (const name of ["fsync", "full_page_writes", "synchronous_commit"]) {
    await alterSystem(`SET ${name} = off`)
    await expect.poll(unsafe, patiently).toContain(`${name} is off`)
    await alterSystem(`RESET ${name}`)
    await expect.poll(unsafe, patiently).toBe("")
  }
})

it("[PG12] a weak default is reported until its last session has ended", async () => {
  await a1.ask("ALTER DATABASE postgres SET synchronous_commit = 'REMOTE_APPLY'")
  expect(await unsafe()).toBe("")
  await a1.ask("ALTER ROLE postgres IN DATABASE postgres SET synchronous_commit = local")
  const client = a1.client()
  await client.query("SELECT 1")
  expect(await unsafe()).toContain("ROLE postgres IN DATABASE postgres has synchronous_commit = local")
  await a1.ask("ALTER ROLE postgres IN DATABASE postgres RESET synchronous_commit")
  expect(await unsafe()).toContain("open sessions")
  client.close()
  await expect.poll(unsafe, patiently).toBe("")
})

it("[PG22] each markable LSN is the end of a record, and the last commit is marked and survives a crash", async () => {
  await a1.ask("SELECT pg_create_physical_replication_slot('kept', true)")
  const samples = new Set<number>()
  let isDone = false
  const load = a1
    .ask(`DO $$ BEGIN FOR n IN 1..300 LOOP
      PERFORM pg_logical_emit_message(true, 'load', repeat('x', n * 331)), pg_sleep(0.005);
      IF n % 100 = 0 THEN PERFORM pg_switch_wal(); ELSIF n < 100 THEN COMMIT; END IF;
    END LOOP; END $$`)
    .finally(() => {
      isDone = true
    })
  while (!isDone) samples.add((await a1.resource.progress()).markable ?? 0)
  await load
  await a1.ask("SELECT pg_switch_wal()")
  const { offset, markable = 0, identity } = await a1.resource.progress()
  expect(markable).toBeGreaterThanOrEqual(offset)

  const wal = new LocalWal(a1.data)
  const [lineage, segmentBytes] = [wal.history(), Number((await a1.ask(segmentSize)).join())]
  const pages = (at: number) =>
    wal.part({ file: fileAt(lineage, at, segmentBytes), offset: at % segmentBytes, length: pageBytes })
  expect(samples.size).toBeGreaterThan(3)
  for (
    let end: number | undefined = Math.min(...samples);
    end;
    end = readRecord(pages, end, segmentBytes)?.end
  )
    samples.delete(end)
  expect([...samples]).toEqual([])

  await a1.resource.stop(signal)
  await a1.resource.start(signal)
  await expect.poll(() => a1.resource.position(), patiently).toMatchObject({ epoch: first, identity })
  expect((await a1.resource.position()).offset).toBeGreaterThanOrEqual(offset)
  expect((await a1.ask("SELECT system_identifier FROM pg_control_system()")).join()).toBe(identity)
})

const segmentSize = "SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'"
