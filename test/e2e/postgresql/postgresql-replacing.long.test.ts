// Old data stays until its replacement is complete. A crash here ends the agent's work and kills the server; it loses no unsynced data.
import { execFileSync } from "node:child_process"
import { once } from "node:events"
import { existsSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from "node:fs"
import { createConnection, createServer } from "node:net"
import { dirname, join } from "node:path"
import { afterEach, expect, it, onTestFinished, vi } from "vitest"
import type { Keep } from "../../../node-agent/core/step/replica.ts"
import { entriesOf } from "../../../node-agent/resources/postgresql/data/layout.ts"
import { parsePosition } from "../../../node-agent/resources/postgresql/standby/wal.ts"
import { Work } from "../../../node-agent/resources/postgresql/work.ts"
import { failureOf } from "../../../node-agent/resources/resource.ts"
import { signal } from "../../support/driver-context.ts"
import { a1, a2, count, first, formPair, patiently, second, write } from "../../support/postgresql/pair.ts"
import { port, programs } from "../../support/postgresql/servers.ts"

const { run } = Work.prototype
let mounted: string | undefined

afterEach(() => {
  vi.restoreAllMocks()
  if (mounted === undefined) return
  return a1.resource.stop(signal).then(() => {
    execFileSync("umount", ["--lazy", mounted ?? ""])
    mounted = undefined
  })
})

/** Runs as the owner, beside a1's data. */
const shell = (script: string): string =>
  execFileSync("runuser", ["-u", "postgres", "--", "sh", "-ec", script], {
    cwd: dirname(a1.data),
    encoding: "utf8",
  })

/** Replaces the commands of the driver. `real` runs the command. */
function onStep(step: (what: string, real: () => Promise<void>) => Promise<void>): void {
  vi.spyOn(Work.prototype, "run").mockImplementation(function (this: Work, ...words) {
    return step(words[0], () => run.apply(this, words))
  })
}

const [oldRows, newRows] = [3, 1]

/** a1 is stopped with rows that the new primary a2 lacks. With `statements`, it has acknowledged them alone. */
async function diverge(...statements: readonly string[]): Promise<void> {
  await formPair()
  await write(newRows)
  await a2.resource.stop(signal)
  if (statements.length > 0) await a1.resource.waitFor([], 0, signal)
  for (const statement of statements) await a1.ask(statement)
  await a1.ask("SET synchronous_commit = local; INSERT INTO written VALUES (77), (78)")
  await a1.resource.stop(signal)
  await a2.resource.start(signal)
  await a2.promote(second)
}

/** a1's data directory and WAL are behind symlinks, and its rows are in a tablespace. */
async function divergeWithLinks(): Promise<void> {
  shell('mv data real; ln -s real data; mv real/pg_wal wal; ln -s "$PWD/wal" real/pg_wal; mkdir fast')
  await diverge(
    `CREATE TABLESPACE fast LOCATION '${dirname(a1.data)}/fast'`,
    "ALTER TABLE written SET TABLESPACE fast",
  )
}

const rejoin = (keep: Keep = "all", own = signal) => a1.resource.rejoin(a2.peer(second), own, keep)
const reinit = (own = signal) => a1.resource.operations.reinit(a2.peer(second), "beside", own)
const saved = () => entriesOf(`${a1.data}.diverged`)

async function restart(): Promise<void> {
  vi.restoreAllMocks()
  await a1.resource.stop(signal)
  a1.replaceAgent()
  await a1.resource.start(signal)
  await a1.resource.follow(undefined, signal)
}

/** Runs the recipe of the manual. */
function expectRowsIn(entry: string | undefined): void {
  const [recipe = ""] =
    /^copy=\$\(mktemp[^`]*/m.exec(readFileSync("docs/how-to/recover/database.md", "utf8")) ?? []
  const adapted = recipe.replace("orders shop", "written postgres").replace("/var/tmp", '"$PWD"')
  const dump = shell(`PATH=${programs}:$PATH SAVED=${a1.data}.diverged/${entry}\n${adapted}cat orders.sql`)
  expect(dump).toContain("VALUES (78)")
}

it.for([
  ["swap", "crash"],
  ["swap", "cancellation"],
  ["rewind", "crash"],
  ["rewind", "cancellation"],
])("[I10] [PG23] [PG26] a %s survives a %s after each step", { timeout: 600_000 }, async ([how, fault]) => {
  await divergeWithLinks()
  shell("mkdir before; cp -a real wal fast before")
  const outcomes = new Set<number>()
  for (let last = 1, steps = 1; last <= steps; last += 1) {
    await a1.resource.stop(signal)
    shell("rm -rf real wal fast data.diverged; cp -a before/* .")
    await restart()
    const cancellation = new AbortController()
    steps = 0
    onStep(async (_, real) => {
      steps += 1
      if (steps <= last || fault !== "crash") await real()
      if (steps >= last && fault === "crash") throw new Error("crashed")
      if (steps === last) cancellation.abort()
    })
    const failure = await failureOf(
      how === "swap" ? reinit(cancellation.signal) : rejoin("all", cancellation.signal),
    )
    expect(failure ?? "none").toMatch(/^(none|crashed|cancelled)$/)
    if (steps === last) steps += 1
    await restart()
    const rows = await count(a1)
    outcomes.add(rows)
    expect((await a1.resource.position()).epoch).toBe(rows === oldRows ? first : second)
    expect(saved(), `step ${last}`).toEqual(rows === oldRows ? [] : [expect.stringMatching(/^data-/)])
    if (rows !== oldRows) expectRowsIn(saved()[0])
    expect(
      shell("find real wal fast -name 'pgsql_tmp.*' ! -name '*-pgpass'; readlink data data/pg_wal"),
    ).toBe(`real\n${dirname(a1.data)}/wal\n`)
  }
  expect([...outcomes]).toEqual([oldRows, newRows])
})

it("[PG26] a half-done swap waits for a missing disk, and is not promoted meanwhile", async () => {
  await divergeWithLinks()
  onStep((what, real) => (what.startsWith("moving the copy") ? Promise.reject(new Error("crashed")) : real()))
  await expect(reinit()).rejects.toThrow("crashed")
  shell("mv data/pgsql_tmp.quorumbeat/new/PG_VERSION data/; mv wal unmounted; mkdir wal")
  await expect(restart()).rejects.toThrow(/moving the copy into .*wal/)
  await expect(a1.promote(second)).rejects.toThrow("unfinished")
  shell("rmdir wal; mv unmounted wal")
  await restart()
  expect(await count(a1)).toBe(newRows)
})

it("[PG26] a swap is not completed after release 0.3.0 has begun to delete it, and the old rows are kept", async () => {
  await diverge()
  onStep((what, real) => (what.startsWith("moving the copy") ? Promise.reject(new Error("crashed")) : real()))
  await expect(reinit()).rejects.toThrow("crashed")
  shell("sed -i 1q data.unfinished; rm -r data/pgsql_tmp.quorumbeat/*/base")
  await restart()
  expect(await a1.resource.position()).toEqual({ epoch: "0", offset: 0 })
  await rejoin()
  expect(await count(a1)).toBe(newRows)
  expectRowsIn(saved().find((name) => name.startsWith("data-")))
})

it("[PG24] the old data can be promoted after the source has died during a rewind", async () => {
  await divergeWithLinks()
  onStep(async (what, real) => {
    if (what !== "rewinding") return await real()
    await real()
    // `pg_rewind` truncates files before it fetches them.
    shell("truncate -s 0 data/PG_VERSION data/pg_xact/*")
    await a2.resource.stop(signal)
    throw new Error("server closed the connection unexpectedly")
  })
  await expect(rejoin()).rejects.toThrow("closed the connection")
  await a1.resource.start(signal)
  shell("mv fast unmounted; mkdir fast")
  await expect(a1.promote("0.0.3.1")).rejects.toThrow("is empty or not mounted")
  shell("rmdir fast; mv unmounted fast")
  await a1.promote("0.0.3.1")
  expect(await count(a1)).toBe(oldRows)
})

it("[PG24] an unreadable file at the primary changes nothing, and a read-only one here is rewound", async () => {
  await diverge()
  shell(`for data in data ${a2.data}; do install -m 400 data/PG_VERSION $data/server.key; done`)
  writeFileSync(join(a2.data, "roots.bak"), "text", { mode: 0o600 })
  await a1.resource.start(signal)
  const before = [a1.pid, await a1.resource.position()]
  for (const verb of [rejoin, reinit]) await expect(verb()).rejects.toThrow(/roots.bak.*Permission denied/)
  expect([a1.pid, await a1.resource.position()]).toEqual(before)
  rmSync(join(a2.data, "roots.bak"))
  await rejoin("diverged-writes")
  expect(a1.said.join()).not.toContain("copying")
  expect(saved()).toEqual([expect.stringMatching(/^journal-/), "latest"])
  expectRowsIn("latest")
})

/** A link of about 5 MB/s to a2. Returns its address, and a function that tells how much a2 has sent. */
async function slowLink(): Promise<{ readonly address: string; readonly sent: () => number }> {
  const address = "127.0.0.9"
  let sent = 0
  const proxy = createServer((client) => {
    const server = createConnection(port, a2.peer(second).address)
    client.on("error", () => undefined).on("close", () => server.destroy())
    server.on("error", () => undefined).on("close", () => client.end())
    client.pipe(server)
    server.on("data", (bytes: Buffer) => {
      sent += bytes.length
      client.write(bytes)
      server.pause()
      setTimeout(() => server.resume(), bytes.length / 5_000)
    })
  })
  await once(proxy.listen(port, address), "listening")
  onTestFinished(() => void proxy.close())
  return { address, sent: () => sent }
}

it("[PG24] the check before a rewind does not fetch the data", async () => {
  await diverge()
  await a2.ask("CREATE TABLE later AS SELECT generate_series(1, 400000)")
  const { address, sent } = await slowLink()
  const fetched = new Map<string, number>()
  onStep(async (what, real) => {
    const before = sent()
    await real()
    fetched.set(what, sent() - before)
  })
  await a1.resource.rejoin({ ...a2.peer(second), address }, signal, "diverged-writes")
  expect(fetched.get("checking the rewind")).toBeLessThan((fetched.get("rewinding") ?? 0) / 2)
  await expect.poll(() => count(a1), patiently).toBe(newRows)
})

it("[PG24] WAL that the primary cannot read fails one rewind, and then leads to a full copy", async () => {
  await diverge()
  const { address } = await slowLink()
  // The name sorts after those of the segments, so `pg_rewind` gets to it last.
  writeFileSync(join(a2.data, "pg_wal/roots.bak"), "text", { mode: 0o600 })
  const attempt = () => a1.resource.rejoin({ ...a2.peer(second), address }, signal, "diverged-writes")
  await expect(attempt()).rejects.toThrow(/^rewinding.*Permission denied/)
  await a1.resource.start(signal)
  expect((await a1.resource.position()).epoch).toBe(first)
  await attempt()
  await expect.poll(() => count(a1), patiently).toBe(newRows)
})

it.each([
  ["has the last mark, only the diverged WAL is", 0, false],
  ["lacks the last mark, all data is", 1, true],
])("[RS38] if the primary %s kept", async (_, beyondFork, isAcknowledged) => {
  await diverge()
  const [, fork = ""] =
    readFileSync(join(a2.data, "pg_wal/00000003.history"), "utf8").trim().split("\n").at(-1)?.split("\t") ??
    []
  await a1.resource.rejoin(a2.peer(second), signal, "all", parsePosition(fork) + beyondFork)
  expect((await a1.resource.details()).diverged?.isAcknowledged).toBe(isAcknowledged)
})

it("[PG24] the third failed rewind leads to a full copy", async () => {
  await diverge()
  onStep((what, real) => (what === "rewinding" ? Promise.reject(new Error("unknown cause")) : real()))
  for (let times = 0; times < 3; times += 1) await expect(rejoin()).rejects.toThrow("unknown cause")
  await rejoin()
  expect(await count(a1)).toBe(newRows)
  expect(saved()).toHaveLength(1)
})

it("[PG25] in a mount point without room for both, a copy waits until there is room or the data is given up", async () => {
  await diverge()
  shell("mv data plain; mkdir data")
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=300m,mode=700,uid=postgres", "tmpfs", a1.data])
  mounted = a1.data
  shell("cp -a plain/* data")
  const leaveFree = (bytes: number): void => {
    const { blocks, bavail, bsize } = statfsSync(a1.data)
    execFileSync("mount", ["-o", `remount,size=${(blocks - bavail) * bsize + bytes}`, a1.data])
  }
  await a1.resource.start(signal)
  leaveFree(30e6)
  await expect(reinit()).rejects.toThrow("not enough space")
  expect(a1.resource.notes().find(({ topic }) => topic === "room")?.fix).toContain(
    "reinit db a1 --delete-first",
  )
  expect(await count(a1)).toBe(oldRows)
  leaveFree(200e6)
  await reinit()
  expectRowsIn(saved()[0])
  leaveFree(30e6)
  await a1.resource.operations.reinit(a2.peer(second), "delete-first", signal)
  expect(await count(a1)).toBe(newRows)
  expect(readdirSync(`${a1.data}.diverged`)).toHaveLength(1)
})

it("[PG26] a stale mark of release 0.3.0 is removed only from a standby that streams", async () => {
  await formPair()
  const mark = `${a2.data}.unfinished`
  await expect.poll(() => a2.ask("SELECT status FROM pg_stat_wal_receiver"), patiently).toEqual(["streaming"])
  shell(`echo is being copied >${mark}`)
  expect(await a2.resource.follow(a1.peer(first), signal)).toBe("following")
  expect(existsSync(mark)).toBe(false)
  await a2.resource.stop(signal)
  shell(`echo is being copied >${mark}`)
  await a2.resource.start(signal)
  await a2.resource.details()
  expect(a2.resource.notes()).toContainEqual(
    expect.objectContaining({ topic: "data", effect: "no-failover" }),
  )
  await expect(a2.promote(second)).rejects.toThrow("unfinished")
  expect(await a2.join(a1, first)).toBe("diverged")
  expect(existsSync(mark)).toBe(false)
})
