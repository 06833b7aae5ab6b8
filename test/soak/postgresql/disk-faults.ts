/** Faults of the data itself (SPEC I9, I10): disks that go back or are empty, rewinds and copies that fail, and batch jobs. */
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { run, signalAll } from "../../support/cluster/child.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { serverProcesses } from "../../support/postgresql/machines.ts"
import { port } from "../../support/postgresql/quorumbeat.ts"
import { command } from "./commands.ts"
import { dataOf } from "./data.ts"
import { anyOf, between, type Fault, pick, primaryOf, replicaOf, type Scene, seconds } from "./faults.ts"
import { ask, open } from "./sessions.ts"
import { awaitedBy, continued } from "./site-faults.ts"
import { FailingStep } from "./steps.ts"

/** Time in ms after which the nodes, and the witness, must remember a write (docs/reference/limits.md). */
const rememberedAfter = { nodes: 6_000, witness: 100_000 }
/** Time in ms for a node that starts alone to be promoted. The witness may take it for a copy for 45 s (SPEC CP). */
const aloneFor = 70_000
/** Time in ms for a rewind or copy, with its retries. */
const rejoinLimit = 180_000
/** Time in ms. A standby that stands still for longer, as on a busy machine, may rightly leave the in-sync set. */
const standstillMax = 600

export const diskFaults: Readonly<Record<string, Fault>> = {
  async "data-reverted"(scene) {
    const machine = await anyOf(scene)
    const revert = await snapshot(machine, [machine.folder("data")])
    await written(scene, rememberedAfter.nodes)
    return await whileOff(scene, machine, pick(scene, ["alone", "with all", "with all"]), revert)
  },
  /** If all machines were off, only the witness can tell the first one that it went back. */
  async "machine-reverted"(scene) {
    const machine = await anyOf(scene)
    const { stateDirectory } = scene.database.agent(machine.name).node
    const revert = await snapshot(machine, [stateDirectory, machine.folder("data")])
    const outage = pick(scene, ["alone", "with all"] as const)
    const record = pick(scene, ["deleted", "reverted"])
    await written(scene, outage === "alone" ? rememberedAfter.nodes : rememberedAfter.witness)
    const words = await whileOff(scene, machine, outage, async () => {
      await revert()
      if (record === "deleted") rmSync(join(stateDirectory, "state.json"))
    })
    return `${words}, state.json ${record}`
  },
  async "data-wiped"(scene) {
    const machine = await anyOf(scene)
    return await whileOff(scene, machine, pick(scene, ["alone", "with all"]), async () => {
      for (const folder of [dataOf(machine), join(machine.folder("data"), "space")]) empty(folder)
    })
  },
  async "rewind-fails"(scene) {
    const { cluster } = scene.database
    const machine = await primaryOf(scene)
    const session = open(machine)
    await session.query("SET synchronous_commit = local")
    machine.unplug()
    // WAL that no standby has.
    await Promise.race([session.query("CREATE TEMPORARY TABLE diverged ()").catch(() => []), sleep(1_000)])
    await cluster.turnOff(machine.name)
    session.close()
    if (awaitedBy(machine).length > 0) await continued(scene)
    return await interrupted(scene, machine, "rewind", () => cluster.turnOn(machine.name))
  },
  async "copy-fails"(scene) {
    const machine = await replicaOf(scene)
    return await interrupted(scene, machine, "copy", () =>
      command(scene, "service", "reinit", "db", machine.name, "--yes"),
    )
  },
  /** It writes WAL faster than the network carries it. */
  async "batch-job"(scene) {
    const { cluster } = scene.database
    const primary = await primaryOf(scene)
    const [rows, losesPower] = [between(scene, 12_000, 20_000), pick(scene, [true, false])]
    const before = awaitedBy(primary)
    const unthrottle = throttle(scene, primary)
    const job = ask(
      primary,
      `DROP TABLE IF EXISTS batch; CREATE TABLE batch AS SELECT repeat('x', 1000) FROM generate_series(1, ${rows})`,
    ).catch(() => [])
    const standstill = await longestStandstill(primary, before, 5_000)
    const isKept = awaitedBy(primary).length >= before.length
    if (!isKept && standstill < standstillMax)
      throw new Error("a standby that made progress has left the in-sync set")
    if (losesPower) {
      await cluster.turnOff(primary.name)
      if (awaitedBy(primary).length > 0) await continued(scene)
      await cluster.turnOn(primary.name)
    }
    unthrottle()
    await job
    return `${rows} rows on ${primary.name}${losesPower ? ", which lost power" : ""}; standbys stood still for ${seconds(standstill)} at most`
  },
}

/** Copies folders while the server is frozen. Returns the function that puts them back. */
async function snapshot(machine: Machine, folders: readonly string[]): Promise<() => Promise<void>> {
  const store = machine.folder("snapshot")
  mkdirSync(store)
  // The second pass gets a process that was forked during the first.
  for (let pass = 0; pass < 2; pass++) signalAll(serverProcesses(machine), "SIGSTOP")
  // The agent's temporary files may vanish meanwhile.
  for (const [index, folder] of folders.entries())
    await run(["cp", "--archive", folder, `${store}/${index}`], [0, 1])
  signalAll(serverProcesses(machine), "SIGCONT")
  return async () => {
    for (const [index, folder] of folders.entries()) {
      empty(folder)
      await run(["cp", "--archive", `${store}/${index}/.`, folder])
    }
    rmSync(store, { recursive: true })
  }
}

function empty(folder: string): void {
  if (existsSync(folder))
    for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true })
}

/** Lets clients write for `time` ms. Afterwards no machine is the only one with a write. */
async function written(scene: Scene, time: number): Promise<void> {
  await continued(scene)
  await sleep(time)
  await scene.database.inSync(rejoinLimit)
}

/** The damaged machine returns first, and at times has long enough to get the witness's vote. */
async function whileOff(
  scene: Scene,
  { name }: Machine,
  outage: "alone" | "with all",
  damage: () => Promise<void>,
): Promise<string> {
  const { cluster } = scene.database
  const off = outage === "alone" ? [name] : scene.machines.all.map((each) => each.name)
  const lead = outage === "alone" ? 0 : pick(scene, [0, aloneFor])
  await cluster.turnOff(...off)
  await damage()
  await cluster.turnOn(name)
  await sleep(lead)
  await cluster.turnOn(...off)
  return outage === "alone" ? name : `${name}, back ${seconds(lead)} before the others`
}

/** The step that failed last. Each fault takes the next one, so that a long run has them all. */
const lastStep = new Map<string, number>()

async function interrupted(
  scene: Scene,
  machine: Machine,
  kind: "rewind" | "copy",
  begin: () => Promise<void>,
): Promise<string> {
  const { database } = scene
  const number = 1 + (lastStep.get(kind) ?? between(scene, 0, 7))
  const cause = pick(scene, ["an error", "a power cut", "the loss of the primary"] as const)
  const step = new FailingStep(machine, number, pick(scene, [1, 50, 300]))
  const done = begin().then(() => database.inSync(rejoinLimit))
  let isOver = false
  void Promise.allSettled([done]).then(() => {
    isOver = true
  })
  await waitFor({ what: `step ${number}`, limit: 2 * rejoinLimit, interval: 50 }, () => isOver || step.held)
  const { held } = step
  lastStep.set(kind, held === undefined ? 0 : number)
  if (held === undefined) await done
  else if (cause !== "an error") {
    const { name } = cause === "a power cut" ? machine : await primaryOf(scene)
    await database.cluster.turnOff(name)
    step.release()
    if (machine.isOn) await usable(machine)
    await database.cluster.turnOn(name)
  }
  step.release()
  await database.inSync(rejoinLimit)
  step.end()
  if (step.bare !== undefined)
    throw new Error(`${machine.name} had no copy of the database before: ${step.bare}`)
  return `${machine.name}, ${held === undefined ? `done before step ${number}` : `${cause} in step ${number}: ${held}`}`
}

/** Without its primary, the machine has to get back to data that an operator could choose. */
async function usable(machine: Machine): Promise<void> {
  const data = dataOf(machine)
  await sleep(3_000)
  await waitFor({ what: `${machine.name} runs on usable data`, limit: 90_000, interval: 500 }, () => {
    const isWhole = existsSync(join(data, "global/pg_control")) && !existsSync(`${data}.unfinished`)
    return (isWhole && serverProcesses(machine).length > 0) || undefined
  })
}

/** Limits what the server sends to each other machine. Returns the function that ends the limit. */
export function throttle({ machines }: Scene, { name }: Machine): () => void {
  const tc = (line: string) => machines.network.run(name, "tc", line.split(" "))
  tc("qdisc add dev eth0 root handle 1: htb")
  for (const [index, { address }] of machines.all.entries()) {
    tc(`class add dev eth0 parent 1: classid 1:${index + 1} htb rate 16mbit quantum 60000`)
    tc(
      `filter add dev eth0 parent 1: protocol ip u32 match ip sport ${port} 0xffff match ip dst ${address} flowid 1:${index + 1}`,
    )
  }
  return () => tc("qdisc del dev eth0 root")
}

/** The longest time in ms for which one of the standbys confirmed nothing new. */
async function longestStandstill(
  primary: Machine,
  standbys: readonly string[],
  duration: number,
): Promise<number> {
  const session = open(primary)
  const last = new Map(standbys.map((name) => [name, { position: "", at: now() }]))
  let longest = 0
  for (const end = now() + duration; now() < end; await sleep(50)) {
    const rows = await session.query("SELECT application_name, flush_lsn FROM pg_stat_replication")
    for (const [name, { position, at }] of last) {
      const reached = rows.find(([each]) => each?.split(" ")[0] === name)?.[1] ?? position
      longest = Math.max(longest, now() - at)
      if (reached !== position) last.set(name, { position: reached, at: now() })
    }
  }
  session.close()
  return longest
}
