/**
 * How long a client cannot write when the primary of a database is moved or fails, or when a site
 * or the WAN is lost, and whether acknowledged writes are lost or accepted by two machines: Quorumbeat, Patroni and
 * pg_auto_failover, one at a time on machines of the same kind. The others are taken from Debian's packages.
 */
import { chmodSync } from "node:fs"
import { join } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import { mayCreateNamespaces } from "../../support/needs.ts"
import { countOption, listOption } from "../options.ts"
import type { Bench, Section } from "../section.ts"
import { statisticsOf } from "../statistics.ts"
import { allParts, type Entry, type Part } from "./parts.ts"
import { measureSwitchovers } from "./switchovers.ts"
import { type Fault, faultsOfOneSite, faultsOfSites, type Outcome, Trials } from "./trials.ts"

const systemNames = allParts("").flatMap(({ name, entries }) => [
  name,
  ...entries.map(({ system }) => system.name),
])
const faultNames = [...new Set([...faultsOfOneSite, ...faultsOfSites])]

export const postgresql: Section = {
  name: "postgresql",
  title: "a database at one site and at two: the time without writes, beside Patroni and pg_auto_failover",
  options: {
    systems: listOption(
      `any of ${systemNames.join(", ")}; one-site and sites stand for those after them`,
      systemNames,
    ),
    faults: listOption(
      `at one site ${faultsOfOneSite.join(", ")}; at two ${faultsOfSites.join(", ")}`,
      faultNames,
    ),
    switchovers: countOption("instead of the faults: N switchovers in a row, and how far their pauses vary"),
    together: { about: "run the systems in parallel; faster, but they affect each other" },
  },
  measure: measureParts,
}

async function measureParts({ workplace, options, say }: Bench): Promise<void> {
  if (!mayCreateNamespaces()) throw new Error("needs root")
  const parts = chosenParts(workplace.program, options)
  if (parts.length === 0) throw new Error("these systems have none of these faults")
  // The servers' own user reads some of the files.
  chmodSync(workplace.directory, 0o755)
  if (options.switchovers !== undefined) {
    for (const { system } of parts.flatMap(({ entries }) => entries))
      await measureSwitchovers(
        system,
        Number(options.switchovers),
        join(workplace.directory, system.name),
        say,
      )
    return
  }
  const measured = new Map<Part, readonly Series[]>()
  for (const part of parts) {
    const all = part.entries.map((entry) => {
      return new Series(entry, join(workplace.directory, entry.system.name), say)
    })
    if (options.together !== undefined) await Promise.all(all.map((series) => measure([series], part.faults)))
    else if (part.takesTurns) await measure(all, part.faults)
    else for (const series of all) await measure([series], part.faults)
    measured.set(part, all)
  }
  for (const [part, all] of measured) report(say, part, all)
  const failed = [...measured.values()].flat().filter(({ hasFailed }) => hasFailed)
  if (failed.length > 0)
    throw new Error(`could not measure ${failed.map(({ entry }) => entry.system.name).join(", ")}`)
}

function chosenParts(program: string, { systems, faults, repeats }: Bench["options"]): readonly Part[] {
  const isChosen = (name: string): boolean => systems?.split(",").includes(name) ?? true
  return allParts(program)
    .map((part) => ({
      ...part,
      faults: part.faults.filter((fault) => faults?.split(",").includes(fault) ?? true),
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
  readonly #say: Bench["say"]
  #trials: Trials | undefined

  constructor(entry: Entry, directory: string, say: Bench["say"]) {
    this.entry = entry
    this.#directory = directory
    this.#say = say
  }

  async open(): Promise<void> {
    this.#trials = await Trials.open(this.entry.system, this.#directory, 16).catch((cause) =>
      this.#fail(cause),
    )
  }

  async cause(fault: Fault, round: number): Promise<void> {
    const outcome = await this.#trials?.cause(fault, round).catch((cause) => this.#fail(cause))
    if (outcome === undefined) return
    this.outcomes.push(outcome)
    this.#say(`${this.entry.system.name}: ${textOf(outcome)}`)
  }

  async close(): Promise<void> {
    const trials = this.#trials
    this.#trials = undefined
    await trials?.close().catch((cause) => this.#fail(cause))
  }

  async #fail(cause: unknown): Promise<undefined> {
    this.hasFailed = true
    this.#say(`${this.entry.system.name} FAILED: ${reasonOf(cause)}; see ${this.#directory}`)
    await this.close()
    return undefined
  }
}

function textOf({ fault, pause, pauseOfRepair, lost, doubled }: Outcome): string {
  const loss = lost === 0 ? "" : `, ${lost} acknowledged writes LOST`
  const times = `${pause.toFixed(0)} ms without writes (${pauseOfRepair.toFixed(0)} ms during the repair)`
  return [`${fault}: ${times}${loss}`, ...doubled].join("\n    ")
}

function report(say: Bench["say"], { title, faults }: Part, all: readonly Series[]): void {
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
