/**
 * What a mirror costs: the time of a SQLite commit against the plain disk, and the time without writes when the primary
 * loses its power, beside DRBD under Pacemaker. Emulation slows the processor but not the disk, so the figures are rough.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { type Guest, slowness } from "./guest.ts"
import type { Lab } from "./lab.ts"
import { dataDirectory, Ledger } from "./ledger.ts"
import { pacemakerSettled, startPacemaker } from "./pacemaker.ts"
import type { MirroredService } from "./service.ts"

const writesPerSecond = 100
const commits = 200
const repeats = 3
/** The highest cost of a commit that passes, as a multiple of that on the plain disk. */
const target = 3.8

/** Throws if a commit costs more than the target. */
export async function measureCommits(service: MirroredService, say: (text: string) => void): Promise<void> {
  const { lab } = service
  const primary = await service.settled()
  // The service's own writes would use up the disks.
  await primary.run("systemctl kill --signal=STOP writer")
  const ratios: number[] = []
  for (let round = 0; round < repeats; round += 1) {
    const plain = await timeCommits(lab, primary, "/var/tmp")
    const mirrored = await timeCommits(lab, primary, dataDirectory)
    ratios.push(mirrored.time / plain.time)
    say(`     a commit on the plain disk: ${plain.text}; on the mirror: ${mirrored.text}`)
  }
  await primary.run("systemctl kill --signal=CONT writer")
  const ratio = ratios.toSorted((one, other) => one - other)[Math.floor(repeats / 2)] ?? Number.NaN
  say(`     at ${writesPerSecond} writes a second, a commit costs ${ratio.toFixed(2)} times as much (median)`)
  if (!(ratio <= target)) throw new Error(`a commit costs more than ${target} times as much`)
}

export async function measureFailovers(service: MirroredService, say: (text: string) => void): Promise<void> {
  const { lab } = service
  say(`     without writes, Quorumbeat: ${await timeFailovers(lab, () => service.settled())}`)
  await lab.onBoth((guest) => guest.boot())
}

export async function measurePacemaker(lab: Lab, say: (text: string) => void): Promise<void> {
  await startPacemaker(lab)
  say(`     without writes, Pacemaker:  ${await timeFailovers(lab, () => pacemakerSettled(lab))}`)
}

async function timeCommits(
  lab: Lab,
  guest: Guest,
  directory: string,
): Promise<{ time: number; text: string }> {
  const clock = "SELECT unixepoch('subsec') * 1000;"
  const input = [
    "PRAGMA journal_mode = wal; PRAGMA synchronous = full; PRAGMA wal_autocheckpoint = 20; CREATE TABLE t (x);",
    ...[clock, "INSERT INTO t VALUES (randomblob(100));\n".repeat(commits), clock],
  ].join("\n")
  await lab.onBoth((each) => each.run("sync"))
  for (const { disk } of lab.guests) disk.writesPerSecond = writesPerSecond
  const before = guest.disk.counts.writes
  const printed = await guest.run(`sqlite3 -bail ${directory}/bench.db && rm ${directory}/bench.db`, {
    input,
  })
  const writes = (guest.disk.counts.writes - before) / commits
  for (const { disk } of lab.guests) disk.repair()
  const [from = Number.NaN, to = Number.NaN] = printed.split("\n").slice(-2).map(Number)
  const time = ((to - from) * slowness) / commits
  return { time, text: `${time.toFixed(1)} ms and ${writes.toFixed(1)} disk writes` }
}

/** The client's longest wait between two acknowledgements, in each failover, by the guests' clocks. `settled` returns the primary. */
async function timeFailovers(lab: Lab, settled: () => Promise<Guest>): Promise<string> {
  const ledger = new Ledger(lab)
  const pauses: string[] = []
  try {
    for (let round = 0; round < repeats; round += 1) {
      const primary = await settled()
      await sleep(5_000)
      await ledger.served(primary)
      const first = ledger.answered.size - 1
      await primary.cutPower()
      await ledger.verify(await ledger.served(lab.other(primary)))
      const times = [...ledger.answered.values()].slice(first)
      const longest = Math.max(...times.map((time, index) => time - (times[index - 1] ?? time)))
      pauses.push(`${(longest / slowness / 1000).toFixed(1)} s`)
      if (round < repeats - 1) await primary.boot()
    }
  } finally {
    ledger.close()
  }
  return pauses.join(", ")
}
