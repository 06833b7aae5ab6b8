/**
 * What each kind of node writes to its disk in a day. Each state directory is an ext4 file system on a loop
 * device of its own, so the counters include the journal and the flushes. PostgreSQL's own data is elsewhere.
 */
import { execFileSync } from "node:child_process"
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmdirSync, statSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { defaultPaths } from "../../protocol/default-paths.ts"
import { now, waitFor } from "../support/cluster/waiting.ts"
import { CorosyncMachines } from "../support/corosync/machines.ts"
import { witnessVote } from "../support/corosync/third-vote.ts"
import { startCluster } from "../support/corosync/trials.ts"
import { Machines } from "../support/machines/machines.ts"
import { databaseDisks } from "../support/postgresql/machines.ts"
import { QuorumbeatDatabase } from "../support/postgresql/quorumbeat.ts"
import { countOption } from "./options.ts"
import type { Bench, Section } from "./section.ts"

/** In seconds. Five of the longest regular interval between writes, which is a minute. */
const secondsDefault = 300
/** In ms. The writes of the start end within a minute (SPEC A15). */
const settleTime = 70_000
const startLimit = 180_000
const sectorBytes = 512
const day = 86_400_000

export const writes: Section = {
  name: "writes",
  title: "what each kind of node writes in a day, on ext4",
  options: { seconds: countOption(`length of each of the two measurements (default ${secondsDefault})`) },
  measure: async (bench) => {
    const cleanups: (() => unknown)[] = []
    try {
      await measure(bench, (cleanup) => cleanups.unshift(cleanup))
    } finally {
      for (const cleanup of cleanups) await cleanup()
    }
  },
}

type AtEnd = (cleanup: () => unknown) => void

interface Writer {
  readonly disk: string
  readonly logFile: string
}

async function measure(bench: Bench, atEnd: AtEnd): Promise<void> {
  const device = await startDevice(bench, atEnd)
  const { owner, replica, voter, witness, startWrites } = await startDatabase(bench, atEnd)
  await sleep(settleTime)
  bench.say(rowOf("", ["MB to disk", "flushes", "MB of log"]))
  await watch(bench, {
    "owner of an address and an idle database": owner,
    "replica of an idle database": replica,
    "idle member": voter,
    "own witness of an idle cluster": witness,
    "quorumbeat qnetd": device,
  })
  await startWrites()
  await watch(bench, {
    "busy database: agent of the primary": owner,
    "busy database: agent of a replica": replica,
    "busy database: voter without data": voter,
    "busy database: own witness": witness,
  })
}

/** Two nodes with the database, a third without it, and a witness. */
async function startDatabase({ workplace }: Bench, atEnd: AtEnd) {
  const directory = mkdtempSync(join(workplace.directory, "writes-"))
  const names = ["a1", "a2", "a3"]
  for (const name of names) mountDisk(join(directory, name, "state"), atEnd)
  mountDisk(join(directory, "witness"), atEnd)
  const machines = new Machines({ names, folder: join(directory, "machines"), disks: databaseDisks(300) })
  atEnd(() => machines.remove())
  const database = await QuorumbeatDatabase.prepare({
    ...{ machines, directory, program: workplace.program, profile: "relaxed", settings: {} },
    ...{ hasWitness: true, serviceKeys: { nodes: ["a1", "a2"] } },
  })
  const { cluster } = database
  atEnd(() => cluster.end())
  cluster.startAgents()
  const primary = await waitFor(
    { what: "the replica is in sync", limit: startLimit, interval: 500 },
    async () => {
      const { state, owner, replicas = [] } = (await database.shown()) ?? {}
      return state === "running" && replicas.filter(({ in_sync }) => in_sync).length === 2 ? owner : undefined
    },
  )
  const writerOf = (name: string): Writer => {
    const { stateDirectory, logFile } = cluster.agent(name).node
    return { disk: stateDirectory, logFile }
  }
  const startWrites = async (): Promise<void> => {
    const marks = () => readFileSync(join(writerOf(primary).disk, "marks.json"), "utf8")
    const before = marks()
    const statements = "create table load (at timestamptz); insert into load values (now()) \\watch 0.1"
    const psql = ["runuser", "-u", "postgres", "--", "sh", "-c", 'printf "%s\\n" "$0" | psql -q', statements]
    machines.of(primary).start("load", psql)
    await sleep(5_000)
    await waitFor(
      { what: "the database takes writes", limit: startLimit },
      () => marks() !== before || undefined,
    )
  }
  return {
    owner: writerOf(primary),
    replica: writerOf(primary === "a1" ? "a2" : "a1"),
    voter: writerOf("a3"),
    witness: { disk: cluster.layout.witnessDirectory, logFile: join(directory, "witness.log") },
    startWrites,
  }
}

/** One node of a Corosync pair. */
async function startDevice({ workplace }: Bench, atEnd: AtEnd): Promise<Writer> {
  const directory = mkdtempSync(join(workplace.directory, "corosync-"))
  const disk = join(directory, "device-state")
  mountDisk(disk, atEnd)
  const vote = witnessVote(workplace.program)
  const plan = { name: "bench", nodes: 2, algorithm: "ffsplit", host: vote.host, directory } as const
  const machines = new CorosyncMachines(plan)
  atEnd(() => machines.close())
  const prepare = async (): Promise<void> => {
    machines.of("n1").run("mount", "--bind", "--mkdir", disk, defaultPaths.qnetdState)
    await vote.prepare(machines)
  }
  await startCluster(machines, { ...vote, prepare })
  return { disk, logFile: machines.of("n1").folder("bridge.log") }
}

/** The kernel would otherwise initialize the inode tables in the background, during the measurement. */
function mountDisk(folder: string, atEnd: AtEnd): void {
  const image = `${folder}.ext4`
  mkdirSync(folder, { recursive: true })
  execFileSync("mkfs.ext4", [
    "-q",
    "-b",
    "4096",
    "-E",
    "lazy_itable_init=0,lazy_journal_init=0",
    image,
    "128M",
  ])
  execFileSync("mount", ["-o", "loop", image, folder])
  atEnd(() => execFileSync("umount", ["--lazy", folder]))
  rmdirSync(join(folder, "lost+found"))
  chmodSync(folder, 0o700)
}

async function watch({ options, say }: Bench, writers: Readonly<Record<string, Writer>>): Promise<void> {
  const before = Object.values(writers).map(countersOf)
  await sleep(1_000 * Number(options.seconds ?? secondsDefault))
  for (const [index, [title, writer]] of Object.entries(writers).entries()) {
    const first = before[index]
    const last = countersOf(writer)
    const perDay = (part: "bytes" | "flushes" | "logBytes"): number =>
      first === undefined ? Number.NaN : ((last[part] - first[part]) * day) / (last.at - first.at)
    const megabytes = (part: "bytes" | "logBytes"): string => (perDay(part) / 1e6).toFixed(1)
    say(rowOf(title, [megabytes("bytes"), perDay("flushes").toFixed(0), megabytes("logBytes")]))
  }
}

/** The fields are those of Documentation/block/stat.rst. The sync adds what is still in the page cache. */
function countersOf({ disk, logFile }: Writer) {
  execFileSync("sync", ["--file-system", disk])
  const device = execFileSync("mountpoint", ["--fs-devno", disk], { encoding: "utf8" }).trim()
  const fields = readFileSync(`/sys/dev/block/${device}/stat`, "utf8").trim().split(/\s+/).map(Number)
  const { 6: sectors = Number.NaN, 15: flushes = Number.NaN } = fields
  return { at: now(), bytes: sectors * sectorBytes, flushes, logBytes: statSync(logFile).size }
}

function rowOf(title: string, cells: readonly string[]): string {
  return `  ${title.padEnd(44)}${cells.map((cell) => cell.padStart(12)).join("")}`
}
