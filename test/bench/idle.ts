/**
 * The cost of an idle cluster: CPU time and memory of everything that runs on a node, including the children
 * that it starts. All products run at the same time, each on three machines of its own, so they share any noise.
 * No client sends traffic.
 */
import { mkdtempSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { now, waitFor } from "../support/cluster/waiting.ts"
import type { Equipment, Machine } from "../support/machines/machine.ts"
import type { FloatingPlan } from "../support/virtual-ips/agents.ts"
import { Stage } from "../support/virtual-ips/stage.ts"
import { keepalived } from "./failover/keepalived.ts"
import { pacemaker } from "./failover/pacemaker.ts"
import { quorumbeat } from "./failover/quorumbeat.ts"
import type { System } from "./failover/system.ts"
import { cpuTimeOf, type Memory, memoryOf } from "./footprint.ts"
import { countOption } from "./options.ts"
import { whySkipped } from "./peers.ts"
import { type Bench, type Section, verdictLine } from "./section.ts"

/** In seconds. Pacemaker's first election takes 20 s. V8 is still optimizing the agent's code by then. */
const settleDefault = 45
/** The least rest after the last system is ready, which matters if the start was slow. */
const settleAfterStart = 10_000
/** Pacemaker's monitor interval. */
const period = 10_000
/** Their median is reported, so that a single burst of one system decides nothing. */
const periods = 3
const startLimit = 120_000
const manyAddresses = 32
/** The most that many idle services may cost, as a multiple of one. */
const manyGoal = 1.5
const nodes = ["a1", "a2", "a3"]
const firstStage = 150

export const idle: Section = {
  name: "idle",
  title: `3 nodes, idle: CPU in % of a core (median of ${periods} times ${period / 1000} s), and memory in MiB, of each node`,
  options: { settle: countOption(`seconds from the start to the measurement (default ${settleDefault})`) },
  measure,
}

interface Subject {
  readonly systemOn: (stage: Stage) => System
  readonly equipment?: Equipment | undefined
  readonly addresses: number
}

interface Lab {
  readonly system: System
  readonly addresses: number
  readonly stage: Stage
}

interface Cost extends Memory {
  readonly cpu: number
}

interface Result {
  readonly system: System
  readonly owner: Cost
  /** The mean of the other two nodes. */
  readonly others: Cost
}

async function measure(bench: Bench): Promise<void> {
  const labs: Lab[] = []
  try {
    for (const { systemOn, equipment, addresses } of subjectsOf(bench)) {
      const directory = mkdtempSync(join(bench.workplace.directory, "idle-"))
      const number = firstStage + labs.length
      const stage = new Stage({ ...equipment, number, nodes, directory })
      labs.push({ system: systemOn(stage), addresses, stage })
    }
    await startAll(labs, 1_000 * Number(bench.options.settle ?? settleDefault))
    report(bench, await watch(labs))
  } finally {
    for (const { system, stage } of labs) {
      await system.end?.()
      await stage.machines.remove()
    }
  }
}

function subjectsOf({ workplace: { program }, say }: Bench): readonly Subject[] {
  const own = (name: string, profile: FloatingPlan["profile"], addresses: number): Subject => {
    const title = `Quorumbeat ${profile}, ${addresses === 1 ? "1 address" : `${addresses} services of 1 address`}`
    const plan = (stage: Stage) => ({
      program,
      profile,
      trace: false,
      services: servicesOf(stage, addresses),
    })
    return { addresses, systemOn: (stage) => quorumbeat(name, title, plan(stage)) }
  }
  const peers = (skipped: string | undefined, ...systems: readonly System[]): readonly Subject[] => {
    if (skipped === undefined)
      return systems.map((system) => ({ systemOn: () => system, equipment: system.equipment, addresses: 1 }))
    say(`  ${skipped}`)
    return []
  }
  const defaults = { totem: "", link: "", monitorSeconds: 10 }
  return [
    own("one", "industrial", 1),
    own("many", "industrial", manyAddresses),
    own("relaxed", "relaxed", 1),
    own("fast", "fast", 1),
    ...peers(
      whySkipped("Corosync") ?? whySkipped("Pacemaker"),
      pacemaker("pacemaker", "Corosync, Pacemaker and IPaddr2", defaults),
    ),
    ...peers(
      whySkipped("keepalived"),
      keepalived("keepalived-0.1s", "keepalived at 0.1 s", 0.1, false),
      keepalived("keepalived-0.01s", "keepalived at 0.01 s", 0.01, true),
    ),
  ]
}

function servicesOf(stage: Stage, count: number): NonNullable<FloatingPlan["services"]> {
  return addressesOf(stage, count).map((address, index) => ({
    name: `address${index + 1}`,
    resources: [{ kind: "ip", name: "ip", address: `${address}/24` }],
  }))
}

function addressesOf({ floating }: Stage, count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) =>
    floating.ipv4.replace(/\d+$/, (host) => `${+host + index}`),
  )
}

async function startAll(labs: readonly Lab[], settleTime: number): Promise<void> {
  const settled = sleep(settleTime)
  // The peers start first, because Pacemaker takes the longest.
  for (const { system, stage } of labs.toReversed()) {
    await system.prepare(stage)
    await stage.machines.turnOn()
    for (const node of nodes) system.startOne(stage, node)
  }
  for (const { system, stage } of labs) await system.configure?.(stage)
  for (const lab of labs) {
    const what = `${lab.system.title}: all nodes are members, and one has the addresses`
    const isReady = async () => (ownerOf(lab) && (await lab.system.isWhole(lab.stage))) || undefined
    await waitFor({ what, limit: startLimit, interval: 500 }, isReady)
  }
  await Promise.all([settled, sleep(settleAfterStart)])
}

function ownerOf({ stage, addresses }: Lab): Machine | undefined {
  return stage.machines.all.find((machine) => {
    const present = machine.ip("-4 -brief addr show dev eth0")
    return addressesOf(stage, addresses).every((address) => present.includes(` ${address}/`))
  })
}

async function watch(labs: readonly Lab[]): Promise<readonly Result[]> {
  const owners = labs.map(ownerOf)
  const machines = labs.flatMap(({ stage }) => stage.machines.all)
  const sample = (machine: Machine) => ({ cpu: cpuTimeOf(machine.processes()), at: now() })
  const rounds = [machines.map(sample)]
  while (rounds.length <= periods) {
    await sleep(period)
    rounds.push(machines.map(sample))
  }
  const costOf = (machine: Machine): Cost => {
    const samples = rounds.flatMap((round) => round[machines.indexOf(machine)] ?? [])
    const shares = samples.flatMap((from, index) => {
      const to = samples[index + 1]
      return to === undefined ? [] : (100 * (to.cpu - from.cpu)) / (to.at - from.at)
    })
    const cpu = shares.sort((a, b) => a - b)[Math.floor(periods / 2)] ?? Number.NaN
    return { cpu, ...memoryOf(machine.processes()) }
  }
  return labs.map((lab, index) => {
    const owner = ownerOf(lab)
    if (owner === undefined || owner !== owners[index])
      throw new Error(`${lab.system.title}: the owner changed`)
    const others = lab.stage.machines.all.filter((each) => each !== owner).map(costOf)
    const mean = (part: keyof Cost) => others.reduce((sum, each) => sum + each[part], 0) / others.length
    const means = { cpu: mean("cpu"), resident: mean("resident"), private: mean("private") }
    return { system: lab.system, owner: costOf(owner), others: means }
  })
}

function report({ say, summarize }: Bench, results: readonly Result[]): void {
  const row = (title: string, cells: readonly string[]) =>
    say(`  ${title.padEnd(48)}${cells.map((cell) => cell.padStart(12)).join("")}`)
  const cells = (cost: Cost) => [cost.cpu.toFixed(2), cost.resident.toFixed(0), cost.private.toFixed(0)]
  row("", ["owner: CPU", "resident", "private", "others: CPU", "resident", "private"])
  for (const { system, owner, others } of results) row(system.title, [...cells(owner), ...cells(others)])

  const named = (name: string) => results.find(({ system }) => system.name === name)
  const [one, many, relaxed, fast, peer] = ["one", "many", "relaxed", "fast", "pacemaker"].map(named)
  const compare = (what: string, part: keyof Cost, own: Result | undefined, other?: Result): void => {
    if (own === undefined) return
    const compared = other && { name: other.system.title, value: other.owner[part] }
    summarize({ what, value: own.owner[part], unit: part === "cpu" ? "%" : "MiB", peer: compared })
  }
  compare("idle owner, CPU, industrial", "cpu", one, peer)
  compare(`idle owner, CPU, industrial, ${manyAddresses} services`, "cpu", many)
  compare("idle owner, CPU, relaxed", "cpu", relaxed, peer)
  compare("idle owner, CPU, fast", "cpu", fast, named("keepalived-0.01s"))
  compare("idle owner, resident memory", "resident", one, peer)
  compare("idle owner, private memory", "private", one, peer)
  const verdict = (what: string, goal: number, own: Result | undefined, other: Result | undefined): void => {
    if (own === undefined || other === undefined) return say(`  not measured  ${what}`)
    const ratio = own.owner.cpu / other.owner.cpu
    say(verdictLine(`${what} (${ratio.toFixed(2)} times)`, ratio <= goal))
  }
  verdict("industrial, 1 address: no more CPU than Corosync with Pacemaker", 1, one, peer)
  verdict(`${manyAddresses} services: at most ${manyGoal} times the CPU of one`, manyGoal, many, one)
}
