/**
 * `npm run bench:postgresql`: how long a client cannot write when the primary of a database is moved or fails, or when a site
 * or the WAN is lost, and whether acknowledged writes are lost or accepted by two machines: Quorumbeat, Patroni and
 * pg_auto_failover, one at a time on machines of the same kind. The others are taken from Debian's packages.
 */
import { chmodSync } from "node:fs"
import { join } from "node:path"
import { parseArgs } from "node:util"
import { reasonOf } from "../../../protocol/result.ts"
import { createWorkplace, endEverythingAtExit, removeWorkplace } from "../../support/cluster/workplace.ts"
import { describeMachine } from "../machine.ts"
import { statisticsOf } from "../statistics.ts"
import { allParts, type Entry, type Part } from "./parts.ts"
import { type Fault, faultsOfOneSite, faultsOfSites, type Outcome, Trials } from "./trials.ts"

const usage = `Usage: npm run bench:postgresql -- [options] [part or system ...]

Needs root, nftables, and: apt-get install postgresql-15 socat patroni etcd-server pg-auto-failover-cli postgresql-15-auto-failover

Parts and their systems (default: all):
  one-site                                     ${faultsOfOneSite.join(", ")}
    industrial, energy                         Quorumbeat
    patroni, patroni-fast                      Patroni with etcd
    pg-auto-failover, pg-auto-failover-fast    pg_auto_failover
  sites                                        ${faultsOfSites.join(", ")}
    sites-1, sites-2                           Quorumbeat with one and with two nodes per site
    patroni-sites                              Patroni with etcd at three locations

  --repeats=N     faults of each kind (5, and 3 for patroni-sites)
  --faults=LIST   only these faults, comma-separated
  --together      run all systems of a part in parallel, each on its own machines; faster, but they affect each other
  --keep          keep the logs, even if nothing has failed`

const options = {
  repeats: { type: "string" },
  faults: { type: "string" },
  together: { type: "boolean", default: false },
  keep: { type: "boolean", default: false },
  help: { type: "boolean", short: "h", default: false },
} as const

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({ allowPositionals: true, options })
  if (values.help) {
    say(usage)
    return 0
  }
  const choice = { names: positionals, faults: values.faults?.split(","), repeats: values.repeats }
  const problem = problemOf(choice)
  if (problem !== undefined) {
    say(`${problem}\n\n${usage}`)
    return 2
  }
  endEverythingAtExit()
  const workplace = await createWorkplace("bench-postgresql")
  // The servers' own user reads some of the files.
  chmodSync(workplace.directory, 0o755)
  for (const line of describeMachine()) say(line)
  const measured = new Map<Part, readonly Series[]>()
  for (const part of chosenParts(workplace.program, choice)) {
    const all = part.entries.map((entry) => {
      return new Series(entry, join(workplace.directory, entry.system.name))
    })
    if (values.together) await Promise.all(all.map((series) => measure([series], part.faults)))
    else if (part.takesTurns) await measure(all, part.faults)
    else for (const series of all) await measure([series], part.faults)
    measured.set(part, all)
  }
  for (const [part, all] of measured) report(part, all)
  const isComplete = [...measured.values()].flat().every(({ hasFailed }) => !hasFailed)
  if (isComplete && !values.keep) removeWorkplace(workplace)
  else say(`\nthe logs are in ${workplace.directory}`)
  return isComplete ? 0 : 1
}

interface Choice {
  readonly names: readonly string[]
  readonly faults: readonly string[] | undefined
  readonly repeats: string | undefined
}

function problemOf(choice: Choice): string | undefined {
  const { names, faults = [], repeats = "1" } = choice
  if (!/^[1-9]\d*$/.test(repeats)) return `--repeats needs a number above 0, not "${repeats}"`
  const known = allParts("").flatMap(({ name, entries }) => [
    name,
    ...entries.map(({ system }) => system.name),
  ])
  const unknown = names.filter((name) => !known.includes(name))
  if (unknown.length > 0) return `unknown part or system ${unknown.join(", ")}`
  const possible: readonly string[] = chosenParts("", choice).flatMap((part) => part.faults)
  const impossible = faults.filter((fault) => !possible.includes(fault))
  return impossible.length > 0 ? `no fault ${impossible.join(", ")} for these systems` : undefined
}

function chosenParts(program: string, { names, faults, repeats }: Choice): readonly Part[] {
  const isChosen = (name: string): boolean => names.length === 0 || names.includes(name)
  return allParts(program)
    .map((part) => ({
      ...part,
      faults: part.faults.filter((fault) => faults?.includes(fault) ?? true),
      entries: part.entries
        .filter(({ system }) => isChosen(part.name) || isChosen(system.name))
        .map((entry) => ({ ...entry, repeats: Number(repeats ?? entry.repeats) })),
    }))
    .filter((part) => part.faults.length > 0 && part.entries.length > 0)
}

/** In each round, one system after the other meets each fault once. */
async function measure(all: readonly Series[], faults: readonly Fault[]): Promise<void> {
  for (const series of all) await series.open()
  const rounds = Math.max(...all.map(({ entry }) => entry.repeats))
  for (let round = 0; round < rounds; round += 1)
    for (const series of all.filter(({ entry }) => round < entry.repeats))
      for (const fault of faults) await series.cause(fault, round)
  for (const series of all) await series.close()
}

/** The trials of one system. Its failure ends them, and those of the others continue. */
class Series {
  readonly entry: Entry
  readonly outcomes: Outcome[] = []
  hasFailed = false
  readonly #directory: string
  #trials: Trials | undefined

  constructor(entry: Entry, directory: string) {
    this.entry = entry
    this.#directory = directory
  }

  async open(): Promise<void> {
    this.#trials = await Trials.open(this.entry.system, this.#directory).catch((cause) => this.#fail(cause))
  }

  async cause(fault: Fault, round: number): Promise<void> {
    const outcome = await this.#trials?.cause(fault, round).catch((cause) => this.#fail(cause))
    if (outcome === undefined) return
    this.outcomes.push(outcome)
    say(`${this.entry.system.name}: ${textOf(outcome)}`)
  }

  async close(): Promise<void> {
    const trials = this.#trials
    this.#trials = undefined
    await trials?.close().catch((cause) => this.#fail(cause))
  }

  async #fail(cause: unknown): Promise<undefined> {
    this.hasFailed = true
    say(`${this.entry.system.name} FAILED: ${reasonOf(cause)}; see ${this.#directory}`)
    await this.close()
    return undefined
  }
}

function textOf({ fault, pause, pauseOfRepair, lost, doubled }: Outcome): string {
  const loss = lost === 0 ? "" : `, ${lost} acknowledged writes LOST`
  const times = `${pause.toFixed(0)} ms without writes (${pauseOfRepair.toFixed(0)} ms during the repair)`
  return [`${fault}: ${times}${loss}`, ...doubled].join("\n    ")
}

function report({ title, faults }: Part, all: readonly Series[]): void {
  const columns = ["rounds", ...faults, "commit", "lost", "two at once"]
  say(
    `\n${title}.\nTime without writes (median / worst), and the median time of a commit as the client sees it:`,
  )
  say(`\n| | ${columns.join(" | ")} |\n|${" --- |".repeat(columns.length + 1)}`)
  for (const { entry, outcomes, hasFailed } of all) {
    const times = faults.map((fault) => {
      const { median, max } = statisticsOf(
        outcomes.flatMap((each) => (each.fault === fault ? [each.pause] : [])),
      )
      return `${median.toFixed(0)} / ${max.toFixed(0)} ms`
    })
    const rounds = `${Math.floor(outcomes.length / faults.length)}${hasFailed ? ", then FAILED" : ""}`
    const commit = `${statisticsOf(outcomes.map(({ latency }) => latency)).median.toFixed(1)} ms`
    const lost = outcomes.reduce((sum, each) => sum + each.lost, 0)
    const twice = outcomes.filter(({ doubled }) => doubled.length > 0).length
    const atOnce = twice === 0 ? "never" : `${twice} of ${outcomes.length}`
    say(`| ${[entry.system.title, rounds, ...times, commit, lost, atOnce].join(" | ")} |`)
  }
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

process.exit(await main())
