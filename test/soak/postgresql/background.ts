/** What else goes on in the database during a fault: long transactions, consumers of slots, archive trouble. */
import { chownSync, mkdtempSync, readdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { isAgentSlot } from "../../../node-agent/resources/postgresql/slots/names.ts"
import { Child } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import type { Archive } from "./archive.ts"
import { dataOf } from "./data.ts"
import { between, pick, primaryOf, replicaOf, type Scene } from "./faults.ts"
import { ask, open, postgres, program, target } from "./sessions.ts"
import { statusIsClear } from "./status.ts"
import type { Variation } from "./variation.ts"

interface Activity {
  /** In words. */
  readonly what: string
  /** Resolves with the numbers whose commit was acknowledged. */
  end(): Promise<readonly number[]>
}

/** Time in ms for a commit. That of an old primary waits forever. */
const commitLimit = 5_000
/** Time in ms for a standby to drop the slots that it had as the primary. */
const slotLimit = 90_000

export class Background {
  readonly #scene: Scene
  readonly #variation: Variation
  readonly #archive: Archive
  readonly #folder: string
  readonly #running: Activity[] = []
  /** Long transactions write negative numbers. */
  #last = 0

  constructor(scene: Scene, variation: Variation, archive: Archive, folder: string) {
    this.#scene = scene
    this.#variation = variation
    this.#archive = archive
    this.#folder = folder
  }

  /** Begins each activity with a chance of one in three. Returns them in words. */
  async begin(): Promise<readonly string[]> {
    const primary = await primaryOf(this.#scene)
    await ask(primary, "CREATE TABLE IF NOT EXISTS bulk (text text); CREATE TABLE IF NOT EXISTS reported ()")
    const isLogical = this.#variation.has("wal_level", "logical")
    const all = [
      () => this.#archiveTrouble(),
      () => this.#physicalConsumer(primary),
      ...(isLogical ? [() => this.#logicalConsumer(primary)] : []),
      () => this.#bulkLoad(primary),
      () => this.#longTransaction(primary),
      () => this.#report(primary),
    ]
    for (const begin of all) if (pick(this.#scene, [true, false, false])) this.#running.push(await begin())
    return this.#running.map(({ what }) => what)
  }

  /** Resolves with the numbers whose commit was acknowledged. */
  async end(): Promise<readonly number[]> {
    return (await Promise.all(this.#running.splice(0).map((each) => each.end()))).flat()
  }

  /** Rejects if the status keeps reporting a fault, or a standby keeps a slot that it had as the primary. */
  async settled(): Promise<void> {
    await statusIsClear(this.#scene)
    let left: readonly string[] = []
    const timeouts = { what: "no slot is left on a standby", limit: slotLimit, interval: 200 }
    await waitFor({ ...timeouts, instead: () => left.join(", ") }, async () => {
      const primary = await primaryOf(this.#scene)
      left = this.#scene.machines.all.flatMap((machine) => {
        const slots = machine === primary ? [] : readdirSync(join(dataOf(machine), "pg_replslot"))
        return slots.flatMap((slot) => (isAgentSlot(slot) ? [] : `${slot} on ${machine.name}`))
      })
      return left.length === 0 || undefined
    })
  }

  #archiveTrouble(): Activity {
    const state = pick(this.#scene, ["slow", "failing"] as const)
    this.#archive.state = state
    return ending(`a ${state} archive`, () => {
      this.#archive.state = "working"
    })
  }

  async #physicalConsumer(primary: Machine): Promise<Activity> {
    await ask(
      primary,
      `SELECT pg_create_physical_replication_slot('physical', true)
        WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'physical')`,
    )
    const folder = mkdtempSync(join(this.#folder, "received-"))
    chownSync(folder, postgres.user, postgres.group)
    const options = ["--slot=physical", "--no-sync", "-D", folder]
    const consumer = await this.#consumer("pg_receivewal", primary, options)
    return ending(consumer.what, () => consumer.end().then(() => rmSync(folder, { recursive: true })))
  }

  #logicalConsumer(primary: Machine): Promise<Activity> {
    const options = ["--slot=logical", "--create-slot", "--if-not-exists", "--start", "--file=/dev/null"]
    return this.#consumer("pg_recvlogical", primary, options)
  }

  /** The slot stays when its consumer has gone. */
  async #consumer(name: string, primary: Machine, options: readonly string[]): Promise<Activity> {
    const logFile = join(this.#folder, `${name}.log`)
    const child = new Child({ name, program: program(name, "-d", target(primary), ...options), logFile })
    const fate = pick(this.#scene, ["streams", "hangs", "has gone"] as const)
    await sleep(1_000)
    if (fate !== "streams") child.signal(fate === "hangs" ? "SIGSTOP" : "SIGKILL")
    return ending(`${name} that ${fate}`, () => child.kill())
  }

  /** Fills several WAL segments, and has records that span two of them. */
  async #bulkLoad(primary: Machine): Promise<Activity> {
    const rows = between(this.#scene, 1_000, 6_000)
    const session = open(primary)
    await session.query("TRUNCATE bulk")
    session
      .query(`INSERT INTO bulk SELECT repeat('x', 1000) FROM generate_series(1, ${rows})`)
      .catch(() => [])
    return ending(`a load of ${rows} rows`, () => session.close())
  }

  /** With more than 64 subtransactions open, a standby that starts accepts no connections. */
  async #longTransaction(primary: Machine): Promise<Activity> {
    const numbers = Array.from({ length: between(this.#scene, 70, 200) }, () => --this.#last)
    const session = open(primary)
    await session.query("BEGIN")
    for (const number of numbers) await session.query(`SAVEPOINT s; INSERT INTO written VALUES (${number})`)
    // A standby starts from its last restartpoint, so that has to be within the transaction.
    for (const machine of new Set([primary, ...this.#scene.machines.all])) await ask(machine, "CHECKPOINT")
    return {
      what: `a transaction with ${numbers.length} savepoints`,
      async end() {
        const committed = session.query("COMMIT").then(() => numbers)
        const late = sleep(commitLimit, [], { ref: false })
        return await Promise.race([committed.catch(() => []), late]).finally(() => session.close())
      },
    }
  }

  /** Holds a lock on a standby that replay then waits for. */
  async #report(primary: Machine): Promise<Activity> {
    const standby = await replicaOf(this.#scene)
    const [reader, writer] = [open(standby), open(primary)]
    await reader.query("BEGIN ISOLATION LEVEL REPEATABLE READ")
    // The first report may come before the standby has the table.
    await reader.query("SELECT FROM reported").catch(() => [])
    writer.query("TRUNCATE reported").catch(() => [])
    // With `remote_apply` all commits wait for the report, so it cannot last until writes continue.
    const duration = between(this.#scene, 2_000, 20_000)
    if (this.#variation.has("synchronous_commit", "remote_apply"))
      setTimeout(() => reader.close(), duration).unref()
    return ending(`a report on ${standby.name}`, () => {
      for (const session of [reader, writer]) session.close()
    })
  }
}

/** An activity that writes no numbers. */
function ending(what: string, end: () => unknown): Activity {
  return {
    what,
    async end() {
      await end()
      return []
    },
  }
}
