/**
 * `npm run bench`: measures the figures of docs/reference/performance.md. Prints the machine, the figures of each section, and a summary
 * beside the peers. There is no pass or fail: results depend on the machine. Exits with 1 if something could not be measured.
 */

import { parseArgs } from "node:util"
import { reasonOf } from "../../protocol/result.ts"
import { createWorkplace, endEverythingAtExit, removeWorkplace } from "../support/cluster/workplace.ts"
import { describeMachine } from "./machine.ts"
import { countOption, helpOf, type Option } from "./options.ts"
import type { Section } from "./section.ts"
import { headline, sections } from "./sections.ts"
import { type Figure, summaryTable } from "./summary.ts"

const repeatsDefault = 30

const commonOptions: Readonly<Record<string, Option>> = {
  repeats: countOption("repeats of each fault or command, instead of the section's own number"),
  keep: { about: "keep the directory with logs and traces (always kept after a failure)" },
  help: { about: "print this help" },
}

const helpOfSection = ({ name, title, options = {} }: Section): readonly string[] => [
  `  ${name.padEnd(21)}${title}`,
  ...helpOf(options, " ".repeat(23)),
]

const usage = [
  "Usage: npm run bench -- [section ...] [options]",
  "\nMeasures on this machine, with nothing else running. Most sections need root. A series is printed as",
  "min / median / p95 / max, and the summary has medians.",
  "\nThe headline figures, which take about ten minutes and run if no section is named:",
  ...headline.flatMap(helpOfSection),
  "\nOnly when named:",
  ...sections.filter((section) => !headline.includes(section)).flatMap(helpOfSection),
  "\nOptions of all sections:",
  ...helpOf(commonOptions, "  "),
].join("\n")

interface Choice {
  readonly chosen: readonly Section[]
  readonly options: Readonly<Record<string, string>>
}

async function main(): Promise<number> {
  let choice: Choice
  try {
    choice = parseChoice()
  } catch (cause) {
    process.stderr.write(`${reasonOf(cause)}\nSee npm run bench -- --help.\n`)
    return 2
  }
  if (choice.options.help !== undefined) {
    say(usage)
    return 0
  }
  endEverythingAtExit()
  return run(choice)
}

/** Throws if a section or an option is unknown, or if a chosen section refuses a value. */
function parseChoice(): Choice {
  const optionsOf = (some: readonly Section[]) =>
    [commonOptions, ...some.map(({ options = {} }) => options)].flatMap((each) => Object.entries(each))
  const types = optionsOf(sections).map(([name, { value }]) => {
    return [
      name,
      { type: value === undefined ? "boolean" : "string", ...(name === "help" && { short: "h" }) },
    ] as const
  })
  const { values, positionals } = parseArgs({ allowPositionals: true, options: Object.fromEntries(types) })
  const unknown = positionals.find((name) => !sections.some((section) => section.name === name))
  if (unknown !== undefined) throw new Error(`There is no section ${unknown}.`)
  const chosen =
    positionals.length === 0 ? headline : sections.filter(({ name }) => positionals.includes(name))
  const given = Object.entries(values).map(
    ([name, value]) => [name, value === true ? "" : `${value}`] as const,
  )
  for (const [name, text] of given) {
    const takers = optionsOf(chosen).filter(([own]) => own === name)
    if (takers.length === 0) throw new Error(`--${name} belongs to a section that is not chosen.`)
    const [problem] = takers.flatMap(([, { problemOf }]) => problemOf?.(text) ?? [])
    if (problem !== undefined) throw new Error(`--${name} ${problem}.`)
  }
  return { chosen, options: Object.fromEntries(given) }
}

async function run({ chosen, options }: Choice): Promise<number> {
  for (const line of describeMachine()) say(line)
  const workplace = await createWorkplace("bench")
  let failures = 0
  const figures: Figure[] = []
  const summarize = (figure: Figure): void => void figures.push(figure)
  for (const { name, title, measure, repeats = repeatsDefault } of chosen) {
    say(`\n${name}: ${title}`)
    const from = performance.now()
    try {
      await measure({ workplace, repeats: Number(options.repeats ?? repeats), options, say, summarize })
    } catch (cause) {
      failures += 1
      say(`  FAILED: ${reasonOf(cause)}`)
    }
    say(`  (took ${Math.round((performance.now() - from) / 1_000)} s)`)
  }
  if (figures.length > 0) say(`\n${summaryTable(figures).join("\n")}`)
  if (failures === 0 && options.keep === undefined) removeWorkplace(workplace)
  else say(`\nlogs and traces: ${workplace.directory}`)
  return failures === 0 ? 0 : 1
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

process.exit(await main())
