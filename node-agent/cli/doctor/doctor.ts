/** `quorumbeat doctor`: finds problems that delay heartbeats, lose frames or endanger the next failover. */

import { existsSync } from "node:fs"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { CommandFailure, exitStatus, expectedFailure, printJson, usageFailure } from "../../host/output.ts"
import { corosyncConfAt } from "../../qnetd/host/corosync-files.ts"
import { agentOption, Forbidden, fetchStatus } from "../agent-client.ts"
import { paint, printColoured } from "../colour.ts"
import { command, unknownWord } from "../command-line/parse.ts"
import { findSelf, readConfiguration } from "../config/this-node.ts"
import { corosyncFile } from "../qnetd/corosync-file.ts"
import { hopsTo, partsOf, routeWarnings } from "../qnetd/route.ts"
import { askService, serviceOption, serviceSocketHere } from "../qnetd/status.ts"
import { aligned, definitions } from "../table.ts"
import { type Check, type Finding, resultOf } from "./check.ts"
import { corosyncChecks, sharedWithCorosync } from "./checks/corosync.ts"
import { checks, groups } from "./checks.ts"
import { type Machine, machineAt } from "./machine.ts"
import { differencesBetween, findingsOfOthers, type NodeFindings } from "./other-nodes.ts"

/** What `--json` prints for each finding. */
export interface Row extends Finding {
  readonly id: string
  readonly why: string
}

export const doctor = command("doctor", {
  summary: "check this machine and its cluster for problems that endanger a failover",
  about: `Checks this machine and its cluster for problems that delay heartbeats, lose frames or endanger the next failover. It
  prints the findings, worst first, each with why it matters and how to fix it, and counts the checks that passed.
  A check that could not tell is shown as UNKNOWN. Checks that do not apply
  are skipped. Some checks need root. On a Corosync node it checks the third vote.`,
  options: {
    "before-join": { about: "the machine is not a node yet: check all its network interfaces" },
    all: {
      about: "also run the checks on the other nodes; print the problems and the differences between nodes",
    },
    passed: { about: "also list the checks that passed, with what they measured" },
    only: {
      multiple: true,
      value: "ID",
      about: "run only this check, and list it even if it passes; can be repeated",
    },
    config: { value: "FILE", default: defaultPaths.config, about: "cluster configuration" },
    node: {
      value: "NAME",
      about: "name of this node (default: the node with this machine's key, or else the host name)",
    },
    "state-dir": { value: "DIR", default: defaultPaths.state, about: "state directory of the agent" },
    ...agentOption,
    ...serviceOption,
  },
  json: "document",
  examples: ["doctor --only firewall --only links"],
  notes: `Checks:
${definitions(Object.entries(groups).map(([group, all]) => [group, all.map(({ id }) => id).join(", ")]))}`,
  exitStatus:
    "0 no check failed; 1 a check failed; 2 usage or configuration error; 3 agent unreachable (--all).",
  async run({ values, isJson }) {
    const output = { isJson, listsPassed: values.passed || (values.only.length > 0 && !values.all) }
    const chosen = chosenChecks(values.only)
    const isAgentMeant = values["before-join"] || values.config !== defaultPaths.config
    const socket = isAgentMeant ? values["qnetd-socket"] : serviceSocketHere(values)
    if (socket !== undefined) {
      if (values.all)
        throw usageFailure("--all needs the agent; run `quorumbeat doctor` on each Corosync node")
      return printRows(await corosyncRows(chosen, socket), values.only, output)
    }
    const node = values["before-join"] ? undefined : nodeIn(values.config, values.node)
    // Without the agent the checks still run, and the `agent` check reports it.
    const answer = await fetchStatus(values["runtime-dir"]).catch(expectedFailure)
    const agent = answer instanceof CommandFailure ? undefined : answer
    const rows = await rowsOf(
      chosen,
      machineAt(
        "/",
        {
          node,
          agent: node && agent,
          isForbidden: answer instanceof Forbidden,
          stateDirectory: values["state-dir"],
        },
        values["runtime-dir"],
      ),
    )
    if (values.all) {
      if (answer instanceof CommandFailure) throw answer
      return printAll(
        [
          { node: answer.status.node.name, rows },
          ...(await findingsOfOthers(values["runtime-dir"], answer, values.only)),
        ],
        output,
      )
    }
    return printRows(rows, values.only, output)
  },
})

interface Output {
  readonly isJson: boolean
  readonly listsPassed: boolean
}

function show({ isJson }: Output, data: unknown, lines: () => readonly string[]): void {
  if (isJson) printJson(data, 2)
  else printColoured(() => lines().join("\n"))
}

function printRows(rows: readonly Row[], only: readonly string[], output: Output): number {
  const skipped = only.filter((id) => !rows.some((row) => row.id === id))
  show(output, rows, () => [...skipped.map((id) => `${id} does not apply here`), ...linesOf(rows, output)])
  return rows.some(({ verdict }) => verdict === "fail") ? exitStatus.failed : exitStatus.done
}

async function corosyncRows(chosen: readonly Check[], socket: string): Promise<readonly Row[]> {
  const corosync = await askService(socket).catch(expectedFailure)
  const known = { node: undefined, agent: undefined, stateDirectory: defaultPaths.qnetdState, corosync }
  const applying = chosen.filter(
    (check) => corosyncChecks.includes(check) || sharedWithCorosync.includes(check.id),
  )
  return rowsOf(applying, machineAt("/", { ...known, witnessRoute }))
}

async function witnessRoute(url: string): Promise<readonly string[] | undefined> {
  const hops = await hopsTo(url, undefined)
  return hops && routeWarnings(hops, partsOf(corosyncConfAt(corosyncFile)))
}

/** A node that does not answer is treated as a failed check. */
function printAll(all: readonly NodeFindings[], output: Output): number {
  const differences = differencesBetween(all)
  const isComplete = all.every(({ rows }) => typeof rows !== "string")
  show(output, { nodes: all, differences }, () => [
    ...all.flatMap(({ node, rows }) => [
      `${node}:`,
      ...(typeof rows === "string" ? [`${paint("bad", "FAIL")}  ${rows}`] : linesOf(rows, output)),
      "",
    ]),
    differences.length === 0
      ? `No check differs between the nodes${isComplete ? "" : " that answered"}.`
      : "Differences between nodes:",
    ...differences.map((difference) => `  ${difference}`),
  ])
  const hasPassed = ({ rows }: NodeFindings): boolean =>
    typeof rows !== "string" && rows.every(({ verdict }) => verdict !== "fail")
  return all.every(hasPassed) ? exitStatus.done : exitStatus.failed
}

function nodeIn(path: string, name: string | undefined): Machine["node"] {
  if (!existsSync(path))
    throw usageFailure(`${path}: no such file. Use --before-join if this machine is not a node yet`)
  const config = readConfiguration(path)
  return { config, self: findSelf(config, name) }
}

export function chosenChecks(ids: readonly string[]): readonly Check[] {
  const known = checks.map(({ id }) => id)
  const unknown = ids.find((id) => !known.includes(id))
  if (unknown !== undefined) throw unknownWord("quorumbeat doctor", "check", unknown, known)
  return ids.length === 0 ? checks : checks.filter(({ id }) => ids.includes(id))
}

export async function rowsOf(chosen: readonly Check[], machine: Machine): Promise<readonly Row[]> {
  const rows: Row[] = []
  // One after another, because some measure time.
  for (const { id, why, find } of chosen)
    for (const finding of await waitingFor(`the check ${id}`, () => find(machine)))
      rows.push({ id, ...finding, why })
  return rows
}

const tones = { fail: "bad", warn: "warning", pass: "good" } as const
const worstFirst = ["fail", "warn", "unknown", "pass"]

export function linesOf(
  rows: readonly Row[],
  { listsPassed }: Pick<Output, "listsPassed">,
): readonly string[] {
  const shown = rows
    .filter(({ verdict }) => listsPassed || verdict !== "pass")
    .toSorted((a, b) => worstFirst.indexOf(resultOf(a)) - worstFirst.indexOf(resultOf(b)))
  const count = (wanted: string): number => rows.filter((row) => resultOf(row) === wanted).length
  const passed = paint(count("pass") === rows.length ? "good" : undefined, `${count("pass")} passed`)
  return [
    ...aligned(
      shown.flatMap((row) => [
        [
          paint(tones[row.verdict], row.verdict === "pass" ? "pass" : resultOf(row).toUpperCase()),
          row.id,
          row.found,
        ],
        ...(row.fix === undefined
          ? []
          : [row.why, paint("strong", `-> ${row.fix}`)].map((advice) => ["", "", advice])),
      ]),
    ),
    ...(shown.length === 0 ? [] : [""]),
    `${passed}, ${count("warn")} with a warning, ${count("fail")} failed, ${count("unknown")} unknown`,
  ]
}
