/**
 * `quorumbeat simulate`: shows what this cluster does when parts of it fail. Only this command loads the
 * simulation, so the agent does not pay for it.
 */

import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { exitStatus, failure, print, usageFailure } from "../host/output.ts"
import type { Outcome, Part, WhatIfOptions } from "../simulation/what-if.ts"
import { outcomeWords, partName, readPart } from "../simulation/what-if-words.ts"
import { command } from "./command-line/parse.ts"
import { readConfiguration } from "./config/this-node.ts"
import { aligned } from "./table.ts"

export const simulate = command("simulate", {
  summary: "show what a cluster does when parts of it fail",
  about: `Shows what a cluster does when parts of it fail permanently. It runs the configuration in virtual time, with the same code
as the real agents and witness. For each service it prints the node that runs it afterwards, and the longest
downtime.`,
  words: ["FILE"],
  options: {
    down: {
      value: "PARTS",
      about:
        "fail these parts in the same instant: a node name, site:NAME, witness, wan (all connections " +
        "between sites), wan:SITE (those of one site), wan:SITE:SITE, links:NODE:NODE, or witness:NAME " +
        "(the connection of a site or node to the witness)",
    },
    "all-single": { about: "fail each part on its own (the default)" },
    "all-double": { about: "fail each pair of parts: together, and one after the other in both orders" },
    tries: {
      value: "N",
      range: [1, 1_000],
      about:
        "number of timings and clock errors to try per failure; the worst result is shown " +
        "(default: 6, and fewer with more than 9 nodes)",
    },
    seed: { value: "N", range: [0, 1_000_000_000], default: "1", about: "seed for random choices" },
    "wan-ms": { value: "N", range: [1, 10_000], default: "10", about: "one-way delay between sites in ms" },
    "witness-ms": {
      value: "N",
      range: [1, 10_000],
      default: "30",
      about: "round-trip time to the witness in ms",
    },
  },
  examples: ["simulate cluster.toml --down site:north"],
  notes: `The times include neither the service's own start time nor the time that writes wait for a lost replica, which
\`quorumbeat config check\` shows. Services in manual mode are left out, because the cluster does not start them.`,
  exitStatus: `0 success; 1 an invariant was violated (please report it), or the cluster does not form; 2 usage or
  configuration error.`,
  async run({ words: [file], values }) {
    const settings: WhatIfOptions = {
      tries: values.tries,
      seed: values.seed,
      wanDelay: values["wan-ms"],
      witnessDelay: values["witness-ms"] / 2,
    }
    const config = readConfiguration(file)
    const down = values.down === undefined ? undefined : readParts(config, values.down)
    if (config.services.every(({ mode }) => mode === "manual"))
      throw usageFailure("the cluster has no service in automatic mode, so there is nothing to show")
    const single = values["all-single"] || (down === undefined && !values["all-double"])
    return printOutcomes(config, { down, single, double: values["all-double"] }, settings)
  },
})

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
  const printRow = (...cells: readonly string[]): void => print(aligned([cells], widths).join())
  printRow("LOST", "SERVICE", "ACTIVE", "DOWNTIME")
  const stopped: { readonly fault: string; readonly isAll: boolean; readonly isDouble: boolean }[] = []
  const violations: string[] = []
  for (const [index, fault] of faults.entries()) {
    const name = nameOf(config, fault)
    const tries = options.tries ?? defaultTries(config, fault)
    showProgress(`failure ${index + 1} of ${faults.length}, ${tries} ${tries === 1 ? "try" : "tries"}`)
    let outcome: Outcome
    try {
      outcome = whatIf(config, fault, { ...options, isSimultaneous: fault === down })
    } catch (cause) {
      if (cause instanceof NeverActive) throw failure(cause.message)
      throw cause
    } finally {
      showProgress("")
    }
    for (const service of outcome.services) printRow(name, service.service, ...outcomeWords(config, service))
    if (fault === down && faults.length === 1) printReasons(outcome)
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

function printReasons({ services }: Outcome): void {
  const lines = services.flatMap(({ service, why }) =>
    why === undefined ? [] : `${service} does not run: ${why}`,
  )
  if (lines.length > 0) for (const line of ["", ...lines]) print(line)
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
    throw usageFailure(
      `--down ${word}: expected ${[...nodes, ...sites, ...others].join(", ")}, or a connection (see --help)`,
    )
  })
}

function nameOf(config: ClusterConfig, parts: readonly Part[]): string {
  return parts.map((part) => partName(config, part)).join(" + ")
}

function columnWidths(config: ClusterConfig, faults: readonly (readonly Part[])[]): readonly number[] {
  const longest = (texts: readonly string[]) => Math.max(...texts.map((text) => text.length))
  return [
    longest(["LOST", ...faults.map((fault) => nameOf(config, fault))]),
    longest(["SERVICE", ...config.services.map(({ name }) => name)]),
    longest(config.nodes.map(({ name }) => name)) + " -> BLOCKED: fence confirm".length,
  ]
}

function listOf(faults: readonly { readonly fault: string }[]): string {
  return faults.length === 0 ? "none" : faults.map(({ fault }) => fault).join("; ")
}
