// The PostgreSQL driver, on real servers. The tests call the actions in the order of SPEC RS, as the
// control process of each node does. Epochs name activations.

import { appendFileSync, existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { queryObjects } from "node:v8"
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import { monotonicNow, nanosecondsOf } from "../../../node-agent/host/kernel/clock.ts"
import { Write } from "../../../node-agent/resources/postgresql/primary/waiting.ts"
import type { Session } from "../../../node-agent/resources/postgresql/session.ts"
import { failureOf } from "../../../node-agent/resources/resource.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { rightOf, signal } from "../../support/driver-context.ts"
import {
  createServers,
  giveDatabase,
  removeServers,
  type Server,
  Writer,
} from "../../support/postgresql/servers.ts"
import { inMilliseconds } from "../../unit/control/fixtures.ts"

let a1: Server
let a2: Server
let a3: Server
const clients: Session[] = []

const first = "0.0.1.1"
const second = "0.0.2.1"
const third = "0.0.3.1"

beforeEach(() => {
  ;[a1, a2, a3] = createServers(3) as [Server, Server, Server]
  giveDatabase(a1)
})

afterEach(async ({ task }) => {
  for (const client of clients.splice(0)) client.close()
  const servers = [a1, a2, a3]
  if (task.result?.state === "fail")
    for (const { name, said, log } of servers)
      process.stderr.write(`${name}: ${said.join("\n")}\n${log.slice(-3_000)}\n`)
  await removeServers(servers)
})

/** a1 is the primary and acknowledges writes without a replica. */
async function startPrimary(): Promise<void> {
  await a1.resource.start(signal)
  await a1.promote(first)
  await a1.ask("CREATE TABLE written (number int)")
}

/** a1 is the primary and waits for a2. It begins to do so also while it is checked (SPEC PG1). */
async function formPair(): Promise<void> {
  await startPrimary()
  await a2.join(a1, first)
  const finding = a1.resource.monitor()
  await a1.resource.waitFor([a2.peer(first)], 0, signal)
  expect(await finding).toEqual({ kind: "primary" })
}

function clientOf(server: Server): Session {
  const client = server.client()
  clients.push(client)
  return client
}

const numbers = async (server: Server): Promise<readonly number[]> =>
  (await server.ask("SELECT number FROM written ORDER BY number")).map(Number)

/** Whether a client on the machine gets an answer to a write within a second. */
function takesWrites(server: Server): Promise<boolean> {
  const write = clientOf(server).query("INSERT INTO written VALUES (-1)")
  const answered = write.then(
    () => true,
    () => false,
  )
  return Promise.race([answered, sleep(1_000, false)])
}

const processOf = async (server: Server, kind: string): Promise<number> =>
  Number((await server.ask(`SELECT pid FROM pg_stat_activity WHERE backend_type = '${kind}'`))[0])

/** Soon after a process of the server has crashed, although the server followed another one before (SPEC PG2). */
async function becomesReplicaAfterCrash(primary: Server): Promise<void> {
  process.kill(await processOf(primary, "walwriter"), "SIGKILL")
  const from = now()
  await waitFor({ what: "a replica", limit: 5_000, interval: 10 }, async () => {
    const found = await primary.resource.monitor().catch(() => undefined)
    return found?.kind === "replica" || undefined
  })
  expect(await primary.resource.monitor()).toEqual({ kind: "replica" })
  expect(now() - from).toBeLessThan(3_000)
}

it("keeps nothing in memory for a finished change of the synchronous standbys", async () => {
  await formPair()
  const count = () => queryObjects(Write, { format: "count" })
  const before = count()
  for (let times = 0; times < 5; times += 1) {
    await a1.resource.waitFor([], 0, signal)
    await a1.resource.waitFor([a2.peer(first)], 0, signal)
  }
  await expect.poll(count, { interval: 500, timeout: 20_000 }).toBeLessThanOrEqual(before)
})

describe("a takeover", () => {
  it("loses no acknowledged write, and the old primary follows the new one", async () => {
    await formPair()
    const writer = new Writer(a1.client(), 1)
    await waitFor({ what: "writes", limit: 20_000 }, () => writer.acknowledged.length > 20 || undefined)
    // The replica gets its follow order again while it is behind the primary.
    for (let times = 0; times < 5; times += 1)
      expect(await a2.resource.follow(a1.peer(first), signal), "[PG3]").toBe("following")
    const killed = now()
    await a1.resource.stop(signal)
    await writer.end()
    await a2.promote(second)
    process.stdout.write(`a new primary ${now() - killed} ms after the old one was killed\n`)
    expect(await numbers(a2)).toEqual(expect.arrayContaining(writer.acknowledged))
    await a2.ask("INSERT INTO written VALUES (0)")
    await a1.join(a2, second)
    await a2.resource.waitFor([a1.peer(second)], 0, signal)
    expect(await numbers(a1)).toEqual(await numbers(a2))
    await becomesReplicaAfterCrash(a2)
  })

  it("[RS11] a primary that needs a replica takes no writes without one, and clients can read", async () => {
    await formPair()
    await a1.resource.waitFor([], 1, signal)
    const write = clientOf(a1).query("INSERT INTO written VALUES (1)")
    expect(await Promise.race([write, sleep(1_000, "waits")])).toBe("waits")
    expect(await a1.resource.monitor()).toEqual({ kind: "primary" })
    expect(await numbers(a1)).toEqual([])
    await a1.resource.stop(signal)
    await a2.resource.waitFor([], 1, signal)
    await a2.resource.promote(rightOf(second), signal)
    expect(await takesWrites(a2)).toBe(false)
    await a1.join(a2, second)
    await a2.resource.waitFor([a1.peer(second)], 1, signal)
    expect(await takesWrites(a2)).toBe(false)
    await a2.resource.waitFor([a1.peer(second)], 0, signal)
    expect(await takesWrites(a2)).toBe(true)
  })

  it.each([
    ["within a file, follows the new one", 12_000_000, "following"],
    ["over several files, gets the data of the new one", 60_000_000, undefined],
  ])("[PG3] a replica that has a part of a record, %s", async (_, length, expected) => {
    await startPrimary()
    await a2.join(a1, first)
    await a3.join(a1, first)
    await a1.ask("SELECT pg_switch_wal()")
    const write = clientOf(a1).query(`SELECT pg_logical_emit_message(false, '', repeat('x', ${length}))`)
    const ended = write.catch(() => undefined)
    await sleep(100)
    await a1.resource.stop(signal)
    await ended
    const positions = await Promise.all([a2, a3].map(({ resource }) => resource.position()))
    const isSecond = (positions[1]?.offset ?? 0) > (positions[0]?.offset ?? 0)
    const [next, other] = isSecond ? [a3, a2] : [a2, a3]
    await next.promote(second)
    // Its last received position is unknown after a restart.
    if (expected === undefined) await other.resource.stop(signal)
    const relation = await other.join(next, second)
    expect(relation).toBe(expected ?? relation)
    await next.resource.waitFor([other.peer(second)], 0, signal)
  })

  it("is not held up by a reader on the replica", async () => {
    await formPair()
    await a1.ask("INSERT INTO written SELECT generate_series(1, 1000)")
    const reader = clientOf(a2)
    await reader.query("BEGIN ISOLATION LEVEL REPEATABLE READ")
    await reader.query("SELECT count(*) FROM written")
    await a1.ask("DELETE FROM written")
    await a1.ask("VACUUM written")
    await a1.resource.stop(signal)
    const from = now()
    await a2.promote(second)
    expect(now() - from).toBeLessThan(10_000)
  })

  it("[PG4] rewinds an old primary that has more, and keeps its WAL, or all data if it had acknowledged them alone", async () => {
    await formPair()
    await a2.resource.follow(undefined, signal)
    expect(await takesWrites(a1)).toBe(false)
    await a1.resource.stop(signal)
    await a2.promote(second)
    await a2.ask("INSERT INTO written VALUES (2)")
    expect(await a1.join(a2, second)).toBe("diverged")
    await a2.resource.waitFor([a1.peer(second)], 0, signal)
    expect(await numbers(a1)).toEqual([2])
    expect(a1.said.join()).not.toContain("copying")
    const [journal = ""] = readdirSync(`${a1.data}.diverged`)
    expect(journal).toMatch(/^journal-timeline-2-to-/)
    expect(readdirSync(join(`${a1.data}.diverged`, journal))).toContain("README")

    await a2.resource.waitFor([], 0, signal)
    await a1.resource.follow(undefined, signal)
    await a2.ask("INSERT INTO written VALUES (3)")
    await a2.resource.stop(signal)
    // An operator has accepted the loss.
    await a1.promote(third)
    expect(await a2.join(a1, third)).toBe("diverged")
    expect(await numbers(a2)).toEqual([2])
    const [data = ""] = readdirSync(`${a2.data}.diverged`)
    expect(existsSync(join(`${a2.data}.diverged`, data, "data/PG_VERSION"))).toBe(true)
  })

  it("[PG4] [PG26] returns to the old data after a cancelled rewind, and rewinds again", async () => {
    await formPair()
    await a2.resource.follow(undefined, signal)
    await takesWrites(a1)
    await a1.resource.stop(signal)
    await a2.promote(second)
    await a1.resource.start(signal)
    const before = await a1.resource.position()
    const interruption = new AbortController()
    const rejoin = failureOf(a1.resource.rejoin(a2.peer(second), interruption.signal, "diverged-writes"))
    await waitFor(
      { what: "the rewind", limit: 20_000, interval: 1 },
      () => existsSync(`${a1.data}.unfinished`) || undefined,
    )
    interruption.abort()
    await rejoin
    a1.replaceAgent()
    expect(await a1.resource.monitor()).toEqual({ kind: "stopped" })
    await a1.resource.start(signal)
    expect((await a1.resource.position()).offset).toBeGreaterThanOrEqual(before.offset)
    expect(await numbers(a1)).toEqual([-1])
    expect(await a1.resource.follow(a2.peer(second), signal)).toBe("diverged")
    await a1.resource.rejoin(a2.peer(second), signal, "diverged-writes")
    expect(a1.said.join()).not.toContain("copying")
    expect(await numbers(a1)).toEqual([])
  })

  it("re-clones a replica that was away for longer than the WAL is kept", async () => {
    await formPair()
    await a2.resource.stop(signal)
    await a1.resource.waitFor([], 0, signal)
    for (let segment = 0; segment < 5; segment += 1) {
      await a1.ask("INSERT INTO written VALUES (1)")
      await a1.ask("SELECT pg_switch_wal()")
    }
    for (let count = 0; count < 2; count += 1) await a1.ask("CHECKPOINT")
    expect(await a2.join(a1, first)).toBe("diverged")
    expect(a2.said.join()).toContain("copying")
    expect(existsSync(`${a2.data}.diverged`)).toBe(false)
    expect(await numbers(a2)).toHaveLength(5)
  })

  it("[PG3] notices two timelines with one number", async () => {
    await formPair()
    await a3.join(a1, first)
    await a1.resource.stop(signal)
    // a2 waits for a3, which does not follow it, and so never opens.
    await a2.resource.waitFor([a3.peer(second)], 0, signal)
    const cancellation = new AbortController()
    const unheard = a2.resource.promote(rightOf(second), cancellation.signal).catch(() => undefined)
    await waitFor(
      { what: "a2 promoted", limit: 20_000 },
      () => a2.log.includes("ready to accept connections") || undefined,
    )
    cancellation.abort()
    await unheard
    await a2.resource.stop(signal)
    await a3.promote(third)
    await a3.ask("INSERT INTO written VALUES (3)")
    expect(await a2.join(a3, third)).toBe("diverged")
    expect(a2.said.join()).toContain("copying")
    await a3.resource.waitFor([a2.peer(third)], 0, signal)
    expect(await numbers(a2)).toEqual([3])
  })
})

describe("a handover", () => {
  it("[RS14] waits for the in-sync set alone, loses nothing, and needs no rewind", async () => {
    await formPair()
    await a3.join(a1, first)
    const idle = await processOf(a3, "walreceiver")
    process.kill(idle, "SIGSTOP")
    const writer = new Writer(a1.client(), 1)
    await sleep(500)
    const from = now()
    await a1.resource.demote(signal)
    expect(now() - from).toBeLessThan(8_000)
    await writer.end()
    process.kill(idle, "SIGCONT")
    await a2.promote(second)
    expect(await numbers(a2)).toEqual(expect.arrayContaining(writer.acknowledged))
    expect(await a1.join(a2, second)).toBe("following")
  })
})

describe("a primary", () => {
  it("[PG1] waits for a replica before that takes effect, even while the checkpointer is busy", async () => {
    await startPrimary()
    await a2.join(a1, first)
    const checkpointer = await processOf(a1, "checkpointer")
    process.kill(checkpointer, "SIGSTOP")
    let isInForce = false
    const waiting = a1.resource.waitFor([a2.peer(first)], 0, signal).then(() => {
      isInForce = true
    })
    await sleep(1_000)
    expect(isInForce).toBe(false)
    process.kill(checkpointer, "SIGCONT")
    await waiting
    await a2.resource.follow(undefined, signal)
    expect(await takesWrites(a1)).toBe(false)
  })

  it("[PG2] continues alone when ordered to, and is a replica after the crash of a session", async () => {
    await formPair()
    await a2.resource.stop(signal)
    const write = takesWrites(a1)
    await sleep(200)
    await a1.resource.waitFor([], 0, signal)
    expect(await write).toBe(true)
    const session = clientOf(a1)
    const [[pid = ""] = []] = await session.query("SELECT pg_backend_pid()")
    process.kill(Number(pid), "SIGKILL")
    await session.query("SELECT 1").catch(() => undefined)
    await waitFor({ what: "the server is back", limit: 20_000 }, async () => {
      const { kind } = await a1.resource.monitor().catch(() => ({ kind: "failed" }))
      return kind === "replica" || undefined
    })
    expect(await takesWrites(a1)).toBe(false)
  })

  it("[H7] is found to hang", async () => {
    await startPrimary()
    expect(await a1.resource.monitor()).toEqual({ kind: "primary" })
    const { pid } = a1
    process.kill(pid, "SIGSTOP")
    await sleep(10_000)
    await expect(a1.resource.monitor()).rejects.toThrow("timeout expired")
    await a1.resource.stop(signal)
    expect(await a1.resource.monitor()).toEqual({ kind: "stopped" })
  })

  it("[H6] is promoted as soon as a right that has lapsed for a moment is back", async () => {
    await a1.resource.start(signal)
    await a1.resource.waitFor([], 0, signal)
    const back = inMilliseconds(1_000)
    const lease = `${nanosecondsOf(inMilliseconds(60_000))}\n${first}\n`
    mkdirSync(a1.runtimeDirectory, { recursive: true })
    setTimeout(() => writeFileSync(join(a1.runtimeDirectory, "db.lease"), lease), 1_000)
    await a1.resource.promote(rightOf(first, 0), signal)
    expect(monotonicNow() > back).toBe(true)
  })

  it("[PG6] is taken over without a restart", async () => {
    a1.startByHand()
    const { pid } = a1
    await a1.ask("CREATE TABLE written (number int)")
    // Until the cluster chooses it, it takes writes as before.
    expect(await a1.resource.monitor()).toEqual({ kind: "replica" })
    await a1.resource.start(signal)
    expect(await a1.resource.follow(undefined, signal)).toBe("following")
    expect(await takesWrites(a1)).toBe(true)
    await a1.ask("DELETE FROM written")
    await a1.promote(first)
    await a2.join(a1, first)
    await a1.resource.waitFor([a2.peer(first)], 0, signal)
    await a1.ask("INSERT INTO written VALUES (1)")
    expect(a1.pid).toBe(pid)
    expect(await numbers(a2)).toEqual([1])
  })

  it("is restarted if its settings lose writes", async () => {
    a1.startByHand("fsync=off")
    await a1.promote(first)
    expect(await a1.ask("SHOW fsync")).toEqual(["on"])
  })
})

describe("a replica", () => {
  it("[PG5] stays connected while the ring key is replaced, and connects again with the new password", async () => {
    await formPair()
    expect(await a2.resource.follow(a1.peer(first), signal)).toBe("following")
    const receiver = () => a2.ask("SELECT status FROM pg_stat_wal_receiver")
    const change = async (...passwords: readonly string[]) => {
      // Each node gets the keys at a time of its own.
      for (const server of [a2, a1, a2]) {
        server.passwords = passwords
        await server.resource.monitor()
      }
      await a1.ask("INSERT INTO written VALUES (1)")
      await expect.poll(receiver, { timeout: 20_000 }).toEqual(["streaming"])
    }
    const [previous = ""] = a1.passwords
    await change(previous, "of the next ring key")
    await change("of the next ring key", previous)
    await change("of the next ring key")
    await a1.ask("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
    await a1.ask("INSERT INTO written VALUES (2)")
    const newest = () => a2.ask("SELECT max(number) FROM written")
    await expect.poll(newest, { timeout: 20_000 }).toEqual(["2"])
    await a2.resource.follow(undefined, signal)
    await a2.resource.follow(a1.peer(first), signal)
    await expect.poll(() => a2.log, { timeout: 20_000 }).toContain("application_name=")
    expect(a2.log).not.toContain("ring key")
  })

  it("[PG2] [PG4] takes no writes after an operator has promoted it, and is rewound, also before its next checkpoint", async () => {
    await formPair()
    a2.said.length = 0
    process.kill(await processOf(a2, "checkpointer"), "SIGSTOP")
    a2.run("pg_ctl", "promote", "-D", a2.data)
    expect(await takesWrites(a2)).toBe(false)
    const reason = "it is a primary that the cluster has not opened, so its commits wait"
    expect(await a2.resource.monitor()).toEqual({ kind: "failed", reason })
    await a2.resource.stop(signal)
    await a1.resource.waitFor([], 0, signal)
    await a1.ask("INSERT INTO written VALUES (1)")
    expect(await a2.join(a1, first)).toBe("diverged")
    await a1.resource.waitFor([a2.peer(first)], 0, signal)
    expect(await numbers(a2)).toEqual([1])
    expect(a2.said.join()).not.toContain("copying")
  })

  it("starts with settings that allow fewer connections than the primary does", async () => {
    await formPair()
    await a2.resource.stop(signal)
    appendFileSync(join(a2.data, "postgresql.conf"), "max_connections = 50\n")
    await a2.resource.start(signal)
    expect(await a2.ask("SHOW max_connections")).toEqual(["100"])
  })

  it("[PG4] becomes the first primary of a new database, and keeps it where the primary has another one", async () => {
    await a3.resource.start(signal)
    expect(await a3.resource.position()).toEqual({ epoch: "0", offset: 0 })
    await a3.promote(first)
    expect(await a3.resource.monitor()).toEqual({ kind: "primary" })
    expect((await a3.resource.position()).epoch).toBe(first)
    await a3.resource.stop(signal)
    await startPrimary()
    await a3.resource.start(signal)
    const refused = "holds a different database than the primary"
    await expect(a3.resource.follow(a1.peer(first), signal)).rejects.toThrow(refused)
    await expect(a3.resource.rejoin(a1.peer(first), signal, "all")).rejects.toThrow(refused)
  })
})
