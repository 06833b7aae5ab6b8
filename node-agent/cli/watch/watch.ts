/** `quorumbeat watch`: adds and removes checks that only raise alerts (SPEC CK12). */
import { setTimeout as sleep } from "node:timers/promises"
import { isSameData } from "../../../protocol/canonical.ts"
import type { CheckConfig, ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { checksOf } from "../../core/service/checks/runs.ts"
import type { CheckStatus } from "../../core/service/checks/status.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { exitStatus, failure, print, usageFailure } from "../../host/output.ts"
import { agentOption } from "../agent-client.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { applyText, noteConfiguration } from "../config/apply.ts"
import { freshStatus } from "../config/ordering.ts"
import { type NodeFindings, preflight } from "../config/preview/preflight.ts"
import { pathOf, withVersion } from "../config/text/cluster-text.ts"
import { TomlEditor } from "../config/text/toml-editor.ts"
import { applyFile, currentFile, refuseUnfinished } from "../operator/services.ts"
import { checkOptions, checkTable, withOptionNames } from "./check-text.ts"

export const watch = command("watch", {
  summary: "get paged for a full disk, a missed job or a failing program",
  actions: {
    add: action({
      summary: "add a check that needs no service",
      changes: true,
      about: `Adds a check of a disk, of a file's age, or by a program, and prints its first result. A failing check degrades the status
and pages with its last line of output. It moves no service. Write -- before PROGRAM, which runs without a shell and passes
with exit status 0. Repeating the command changes nothing.`,
      words: ["NAME", "[PROGRAM]", "[ARGUMENT]..."],
      options: { ...checkOptions, ...agentOption },
      examples: [
        "watch add disk --disk /",
        "watch add backup --file /var/backups/done --max-age 26h --node a1",
        "watch add nginx -- systemctl is-active nginx",
      ],
      run: ({ words: [name, ...program], values }) =>
        add(name, checkTable(name, program, values), values["runtime-dir"]),
    }),
    remove: action({
      summary: "remove a check that no service names",
      changes: true,
      words: ["NAME"],
      options: agentOption,
      run: ({ words: [name], values }) => remove(name, values["runtime-dir"]),
    }),
  },
})

async function add(name: string, table: string, runtimeDirectory: string): Promise<number> {
  const { text: current, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  const { text } = new TomlEditor(withVersion(current, active.version + 1)).put("check", table)
  const next = readEditedText(text)
  if (next.kind === "error") throw usageFailure(withOptionNames(next.error))
  const existing = checkNamed(active, name)
  if (existing === undefined) {
    const findings = await preflight({ active, next: next.value, text }, runtimeDirectory)
    refuseProblems(name, findings)
    const status = await applyText(
      { text, file: defaultPaths.config, runtimeDirectory, findings },
      { yes: true },
    )
    if (status !== exitStatus.done) return status
  } else if (isSameData(existing, checkNamed(next.value, name))) {
    print(`check ${name} already exists with these settings`)
    noteChange(false)
    noteConfiguration(active)
  } else
    throw usageFailure(
      `check ${name} already exists with other settings: run \`quorumbeat watch remove ${name}\` first, or change it with \`quorumbeat config apply FILE\``,
    )
  const results = await waitingFor(`the first result of ${name}`, () => firstResults(name, runtimeDirectory))
  if (results.length === 0) print(`no running node of this site has check ${name}`)
  for (const { node, state, output } of results) {
    if (state === "failing") print({ warning: `check ${name} fails on ${node}: ${output}` })
    else print(`check ${name} ${state === "passing" ? "passes" : "has no result yet"} on ${node}`)
  }
  return exitStatus.done
}

function refuseProblems(name: string, findings: readonly NodeFindings[]): void {
  const problems = findings.flatMap(({ node, answer }) =>
    (answer.kind === "ok" ? answer.value : [])
      .filter(({ level, isDanger }) => level === "problem" || isDanger)
      .map(({ text }) => `  on ${node.name}: ${text}`),
  )
  if (problems.length > 0)
    throw failure(
      [`check ${name} was not added:`, ...problems, "Fix that, or choose other nodes with --node."].join(
        "\n",
      ),
    )
}

/** In ms. It covers two runs that time out at the default interval. */
const resultTimeout = 25_000

async function firstResults(name: string, runtimeDirectory: string): Promise<CheckStatus["results"]> {
  const deadline = performance.now() + resultTimeout
  for (;;) {
    const { checks, membership } = await freshStatus(runtimeDirectory)
    const results = checks?.find((check) => check.name === name)?.results
    const isComplete = membership === "operational" && results?.every(({ state }) => state !== "pending")
    if (isComplete || performance.now() > deadline) return results ?? []
    await sleep(200)
  }
}

async function remove(name: string, runtimeDirectory: string): Promise<number> {
  const { text, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  if (checkNamed(active, name) === undefined) throw usageFailure(`there is no check ${name}`)
  const user = active.services.find((service) => checksOf(service).includes(name))
  if (user !== undefined)
    throw usageFailure(
      `service ${user.name} names check ${name} in prefer or require: change that with quorumbeat config apply FILE`,
    )
  const file = new TomlEditor(withVersion(text, active.version + 1))
  return applyFile(file.remove(pathOf(file, "check", name)).text, runtimeDirectory)
}

function checkNamed({ checks }: ClusterConfig, name: string): CheckConfig | undefined {
  return checks?.find((check) => check.name === name)
}
