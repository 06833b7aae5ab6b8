/**
 * `quorumbeat simulate`: shows what this cluster does when parts of it fail. Only this command loads the
 * simulation, so the agent does not carry it.
 */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { Outcome, Part, ServiceOutcome, WhatIfOptions } from "../simulation/what-if.ts"
import { outcomeWords, partName, readPart } from "../simulation/what-if-words.ts"
import {
  type Command,
  CommandFailure,
  exitStatus,
  type Options,
  parseOptions,
  print,
  usageFailure,
} from "./command.ts"
import { readConfiguration } from "./config/this-node.ts"
import { optionTable } from "./help.ts"

const options = {
  down: {
    type: "string",
    value: "PARTS",
    about:
      "let these parts fail together: the name of a node, site:NAME, witness, wan (all connections between " +
      "sites) or wan:SITE (the connections of one site)",
  },
  "all-single": { type: "boolean", default: false, about: "let each part fail alone (the default)" },
  "all-double": {
    type: "boolean",
    default: false,
    about: "let each pair of parts fail: together, and one after the other in both orders",
  },
  tries: {
    type: "string",
    value: "N",
    about:
      "number of moments and clock errors to try per failure; the worst result counts " +
      "(default: 6, and fewer with more than 9 nodes)",
  },
  seed: { type: "string", value: "N", default: "1", about: "seed for random choices" },
  "wan-ms": { type: "string", value: "N", default: "10", about: "delay between sites in ms, one way" },
  "witness-ms": {
    type: "string",
    value: "N",
    default: "30",
    about: "time in ms between a request to the witness and its answer",
  },
} as const satisfies Options

const help = `Usage: quorumbeat simulate FILE [--down PART,PART...] [--all-single] [--all-double] [options]

Shows what a cluster does when parts of it fail permanently. It runs the configuration in virtual time, with the core
and the witness of this program. For each service it prints the node that runs it afterwards, and the longest time
without one.

${optionTable(options)}

Example: quorumbeat simulate cluster.toml --down site:north

The time that a service itself needs to start is not included, nor the time that writes wait for a lost replica, which
\`quorumbeat config check\` shows. Services in mode manual are left out, because the cluster does not start them.

Exit status: 0 done; 1 an invariant was broken (please report it), or the cluster does not form; 2 wrong options or
configuration.`

export const simulate: Command = {
  summary: "show what a cluster does when parts of it fail",
  help,
  options,
  async run(parameters) {
    const { values, positionals } = parseOptions(parameters, options, { words: ["FILE"], max: 1 })
    const settings: WhatIfOptions = {
      tries: values.tries === undefined ? undefined : wholeNumber("--tries", values.tries, 1, 1000),
      seed: wholeNumber("--seed", values.seed, 0, 1_000_000_000),
      wanDelay: wholeNumber("--wan-ms", values["wan-ms"], 1, 10_000),
      witnessDelay: wholeNumber("--witness-ms", values["witness-ms"], 1, 10_000) / 2,
    }
    const config = readConfiguration(positionals[0] ?? "")
    const down = values.down === undefined ? undefined : readParts(config, values.down)
    if (config.services.every(({ mode }) => mode === "manual"))
      throw usageFailure("the cluster has no service in mode automatic, so there is nothing to show")
    const single = values["all-single"] || (down === undefined && !values["all-double"])
    return printOutcomes(config, { down, single, double: values["all-double"] }, settings)
  },
}

interface Wanted {
  readonly down: readonly Part[] | undefined
  readonly single: boolean
  readonly double: boolean
}

async function printOutcomes(
  config: ClusterConfig,
  { down, single, double }: Wanted,
  options: WhatIfOptions,
): Promise<number> {
  const { whatIf, defaultTries, partsOf, NeverActive } = await import("../simulation/what-if.ts")
  const parts = partsOf(config)
  const faults = [
    ...(down === undefined ? [] : [down]),
    ...(single ? parts.map((part) => [part]) : []),
    ...(double ? pairsOf(config, parts) : []),
  ]
  const widths = columnWidths(config, faults)
  print(row(widths, "LOST", "SERVICE", "ACTIVE", "WITHOUT"))
  const stopped: { readonly fault: string; readonly isAll: boolean; readonly isDouble: boolean }[] = []
  const violations: string[] = []
  for (const [index, fault] of faults.entries()) {
    const name = nameOf(config, fault)
    const tries = options.tries ?? defaultTries(config, fault)
    showProgress(`failure ${index + 1} of ${faults.length}, ${tries} ${tries === 1 ? "try" : "tries"}`)
    let outcome: Outcome
    try {
      outcome = whatIf(config, fault, options)
    } catch (cause) {
      if (cause instanceof NeverActive) throw new CommandFailure(exitStatus.failed, cause.message)
      throw cause
    } finally {
      showProgress("")
    }
    for (const service of outcome.services) print(lineOf(config, widths, name, service))
    const isAway = outcome.services.flatMap(({ before, after }) =>
      before.length === 0 ? [] : [after.length === 0],
    )
    if (isAway.includes(true))
      stopped.push({ fault: name, isAll: !isAway.includes(false), isDouble: fault.length > 1 })
    violations.push(...outcome.violations.map((violation) => `${name}: ${violation}`))
  }
  if (single)
    print(`\nsingle faults that stop a service: ${listOf(stopped.filter(({ isDouble }) => !isDouble))}`)
  if (double) {
    const pairs = stopped.filter(({ isDouble }) => isDouble)
    print(`\ndouble faults that stop everything: ${listOf(pairs.filter(({ isAll }) => isAll))}`)
    if (config.services.length > 1)
      print(`double faults that stop some services: ${listOf(pairs.filter(({ isAll }) => !isAll))}`)
  }
  for (const violation of violations) print(`INVARIANT BROKEN: ${violation}`)
  return violations.length === 0 ? exitStatus.done : exitStatus.failed
}

/** Replaces the last line of a terminal. */
function showProgress(text: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r${text}\x1b[K`)
}

/** All pairs of different parts. A node together with its own site is not a pair. */
function pairsOf(config: ClusterConfig, parts: readonly Part[]): readonly (readonly Part[])[] {
  const isWithin = (a: Part, b: Part): boolean =>
    a.kind === "node" && b.kind === "site" && config.nodes.find(({ id }) => id === a.node)?.site === b.site
  const isWider = (a: Part, b: Part): boolean => a.kind === "wan" && b.kind === "wan" && b.site === undefined
  return parts.flatMap((a, index) =>
    parts
      .slice(index + 1)
      .flatMap((b) => (isWithin(a, b) || isWithin(b, a) || isWider(a, b) ? [] : [[a, b]])),
  )
}

function readParts(config: ClusterConfig, text: string): readonly Part[] {
  return text.split(",").map((word) => {
    const part = readPart(config, word.trim())
    if (part !== undefined) return part
    const nodes = config.nodes.map(({ name }) => name)
    const sites = config.sites.map(({ name }) => `site:${name}`)
    const others = [
      ...(config.sites.length > 1 ? ["wan", ...config.sites.map(({ name }) => `wan:${name}`)] : []),
      ...(config.witness === undefined ? [] : ["witness"]),
    ]
    throw usageFailure(`--down ${word}: expected ${[...nodes, ...sites, ...others].join(", ")}`)
  })
}

function nameOf(config: ClusterConfig, parts: readonly Part[]): string {
  return parts.map((part) => partName(config, part)).join(" + ")
}

function lineOf(
  config: ClusterConfig,
  widths: readonly number[],
  fault: string,
  outcome: ServiceOutcome,
): string {
  return row(widths, fault, outcome.service, ...outcomeWords(config, outcome))
}

function columnWidths(config: ClusterConfig, faults: readonly (readonly Part[])[]): readonly number[] {
  const longest = (texts: readonly string[]) => Math.max(...texts.map((text) => text.length))
  return [
    longest(["LOST", ...faults.map((fault) => nameOf(config, fault))]),
    longest(["SERVICE", ...config.services.map(({ name }) => name)]),
    longest(config.nodes.map(({ name }) => name)) + " -> BLOCKED: fence confirm".length,
  ]
}

function row(widths: readonly number[], ...cells: readonly string[]): string {
  return cells
    .map((cell, index) => cell.padEnd(widths[index] ?? 0))
    .join("  ")
    .trimEnd()
}

function listOf(faults: readonly { readonly fault: string }[]): string {
  return faults.length === 0 ? "none" : faults.map(({ fault }) => fault).join("; ")
}

function wholeNumber(option: string, text: string, min: number, max: number): number {
  const value = Number(text)
  if (!Number.isInteger(value) || value < min || value > max)
    throw usageFailure(`${option} ${text}: expected a whole number from ${min} to ${max}`)
  return value
}
