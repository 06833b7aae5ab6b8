/**
 * Placement, fencing and quorum are each decided in one place. A second copy of a rule needs the rule's
 * inputs, so only the deciding code may read them.
 */
import { describe, expect, it } from "vitest"
import { isIn, linesMatching, missingPaths, read, sources, withoutComments } from "./tree.ts"

interface Decision {
  readonly question: string
  readonly inputs: RegExp
  /** Folders and files that decide, besides `protocol/configuration/`. */
  readonly decidedIn: readonly string[]
  /** Files that read the inputs for another purpose. */
  readonly alsoReadBy: readonly string[]
  readonly instead: string
  /** Lines that the rule must find. */
  readonly copies: readonly string[]
}

const inAgent = (...paths: readonly string[]): readonly string[] => paths.map((path) => `node-agent/${path}`)

const decisions: readonly Decision[] = [
  {
    question: "placement",
    inputs:
      /\b(antiAffinity|onlyWith|migrationThreshold|unpassedOn)\b|\.(require|prefer)\b|[{,] (require|prefer)(,| =| \})/,
    decidedIn: inAgent("core/service/coordinator/", "core/service/checks/", "core/service/clones.ts"),
    alsoReadBy: [
      // These write the keys, or list the services that refer to another one.
      ...inAgent("cli/import/", "cli/operator/services.ts", "cli/config/apply.ts"),
      // These find the clone that has the program of a service.
      ...inAgent("cli/operator/adding/every-node.ts", "control/services/local-data.ts"),
      // These find the checks to run, and the services that a failed one concerns.
      ...inAgent("cli/config/preview/preflight.ts", "control/preflight/check.ts"),
      // Clients use the ports of a companion too.
      ...inAgent("control/clients/"),
      // A companion may provide a resource's files, and a failed check is the FAULT of a notify script.
      ...inAgent("control/services/service.ts", "control/services/sequence/notifier.ts"),
    ],
    instead: "planOf",
    copies: [
      "const isFree = !service.antiAffinity?.includes(other.name)",
      "return service.require?.every(passes)",
      "const { nodes, require = [] } = service",
    ],
  },
  {
    question: "fencing",
    inputs: /\b(hasDevice|condemned(For)?)\(|\bfences\b.*\.some\(/,
    decidedIn: [...inAgent("core/service/coordinator/", "core/coordinator.ts"), "protocol/proof-sheet/"],
    // These find the fence agents that a machine must have installed, and mistakes in their settings.
    alsoReadBy: inAgent(
      "cli/config/preview/preflight.ts",
      "cli/joining/fitness.ts",
      "control/fence/same-machine.ts",
    ),
    instead: "planOf, or gradeOf for a file",
    copies: [
      "if (hasDevice(node, lost)) return survived",
      "config.fences?.some(({ nodes }) => covers(nodes))",
    ],
  },
  {
    question: "quorum",
    inputs: /\b(ticketMajority|majority)\(|\.majority\b|\/ 2\) \+ 1|[<>]=? [\w.]+\.length \/ 2/,
    decidedIn: inAgent("core/quorum/", "core/ticket/", "core/recovery/"),
    alsoReadBy: [
      // This tells an operator that a majority has lost its in-sync sets.
      "node-agent/core/service/replicas/status.ts",
      // These show the number.
      ...inAgent("cli/config/check/proof-sheet.ts", "control/metrics/corosync-metrics.ts"),
    ],
    instead: "the functions of protocol/configuration/votes.ts that take voters",
    copies: [
      "return heard.length >= ticketMajority(config, ticket)",
      "const needed = Math.floor(voters.length / 2) + 1",
      "return alive.length > nodes.length / 2",
    ],
  },
]

describe.each(decisions)("$question", ({ inputs, decidedIn, alsoReadBy, instead, copies }) => {
  const usesIn = (file: string, code = read(file)): readonly string[] =>
    linesMatching(withoutComments(code), inputs).map((line) => `${file}:${line}: ask ${instead}`)
  const copiesIn = (file: string, code?: string): readonly string[] =>
    isIn(file, ["protocol/configuration/", ...decidedIn, ...alsoReadBy]) ? [] : usesIn(file, code)

  it("is decided in one place", () => {
    expect(sources().flatMap((file) => copiesIn(file))).toEqual([])
  })

  it.each(copies)("would have a copy with `%s`", (line) => {
    for (const file of inAgent(
      "cli/new.ts",
      "preview/new.ts",
      "status/forecast/new.ts",
      "core/service/plan/new.ts",
    ))
      expect(copiesIn(file, line)).toHaveLength(1)
  })

  it("has no needless exception", () => {
    const isNeeded = (path: string) => sources().some((file) => isIn(file, [path]) && usesIn(file).length > 0)
    expect([...missingPaths(decidedIn), ...alsoReadBy.filter((path) => !isNeeded(path))]).toEqual([])
  })
})
