/**
 * `npm run bench`: measures the figures of docs/performance.md. Prints the machine and, for each part, the minimum,
 * median, 95th percentile and maximum of its repeats. There is no pass or fail: results depend on the machine.
 */
import { parseArgs } from "node:util"
import { createWorkplace, endEverythingAtExit, removeWorkplace } from "../support/cluster/workplace.ts"
import { alertsSection } from "./alerts.ts"
import { clients } from "./clients.ts"
import { failoverSections } from "./failover.ts"
import { idle } from "./idle.ts"
import { describeMachine } from "./machine.ts"
import { qnetd } from "./qnetd.ts"
import type { Section } from "./section.ts"
import { siteSections } from "./sites.ts"
import { type Figure, summaryTable } from "./summary.ts"
import { switchover } from "./switchover.ts"
import { witnessLoad } from "./witness-load.ts"

/** What runs if no section is named. */
const headline: readonly Section[] = [
  // A virtual IP
  switchover,

  // Cost
  idle,

  // Two sites

  // Commands
]
const sections: readonly Section[] = [
  ...headline,
  ...failoverSections,
  ...siteSections,
  clients,
  witnessLoad,
  alertsSection,
  qnetd,
]
const repeatsDefault = 30
const clustersDefault = 1_000

const usage = `Usage: npm run bench -- [options] [section ...]

Measures on this machine, with nothing else running, and prints min / median / p95 / max. Sections (default: all):
${sections.map(({ name, title }) => `  ${name.padEnd(20)} ${title}`).join("\n")}

  --repeats=N   kills per failover section (${repeatsDefault})
  --clusters=N  clusters of the witness section, at least 20 (${clustersDefault})
  --keep        keep the directory with logs and traces (always kept after a failure)`

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      repeats: { type: "string" },
      clusters: { type: "string", default: String(clustersDefault) },
      keep: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  })
  const unknown = positionals.find((name) => !sections.some((section) => section.name === name))
  const repeats = values.repeats === undefined ? undefined : Number(values.repeats)
  const clusters = Number(values.clusters)
  const areCounts = /^[1-9]\d*$/.test(values.repeats ?? "1") && Number.isInteger(clusters) && clusters >= 20
  if (values.help || unknown !== undefined || !areCounts) {
    say(unknown === undefined ? usage : `unknown section ${unknown}\n\n${usage}`)
    return values.help ? 0 : 2
  }
  endEverythingAtExit()
  return run(
    positionals.length === 0 ? headline : sections.filter(({ name }) => positionals.includes(name)),
    { repeats, clusters, keep: values.keep },
  )
}

async function run(
  chosen: readonly Section[],
  { repeats, clusters, keep }: { repeats: number | undefined; clusters: number; keep: boolean },
): Promise<number> {
  for (const line of describeMachine()) say(line)
  const workplace = await createWorkplace("bench")
  let failures = 0
  const figures: Figure[] = []
  const summarize = (figure: Figure): void => void figures.push(figure)
  for (const { name, title, measure, repeats: own = repeatsDefault } of chosen) {
    say(`\n${name}: ${title}`)
    try {
      await measure({ workplace, repeats: repeats ?? own, clusters, say, summarize })
    } catch (cause) {
      failures += 1
      say(`  FAILED: ${cause instanceof Error ? cause.message : String(cause)}`)
    }
  }
  if (figures.length > 0) say(`\n${summaryTable(figures).join("\n")}`)
  if (failures === 0 && !keep) removeWorkplace(workplace)
  else say(`\nlogs and traces: ${workplace.directory}`)
  return failures === 0 ? 0 : 1
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

process.exit(await main())
