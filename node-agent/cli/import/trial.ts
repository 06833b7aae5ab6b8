/**
 * Finds out whether the required checks of a draft pass. Agents run only the checks of services, so the
 * cluster briefly gets a stand-in for each service, which has no resource and is never started.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { elapsed } from "../../../protocol/units.ts"
import { checksOf } from "../../core/service/checks/runs.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { print } from "../../host/output.ts"
import { fetchConfiguration, fetchStatus } from "../agent-client.ts"
import { applyText } from "../config/apply.ts"
import { pathOf, withVersion } from "../config/text/cluster-text.ts"
import { TomlEditor } from "../config/text/toml-editor.ts"
import { currentFile } from "../operator/services.ts"

const prefix = "import-trial-"
/** Time in ms for the results to arrive, besides the runs themselves. */
const reportTime = 10_000

export interface Trial {
  /** The configuration with the draft, and its file. */
  readonly next: ClusterConfig
  readonly text: string
  /** Those of the draft that require a check. */
  readonly services: readonly ServiceConfig[]
  readonly file: string
  readonly runtimeDirectory: string
}

export interface Outcome {
  /** One line for each check that does not pass on a node. */
  readonly failures: readonly string[]
  /** The services whose required checks no node passes. */
  readonly stranded: readonly string[]
}

/** The file without the stand-ins and their checks, which an interrupted command leaves behind. */
export function withoutTrial(text: string, { services }: ClusterConfig): string {
  const standIns = services.filter(({ name, resources }) => name.startsWith(prefix) && resources.length === 0)
  const checks = new Set(standIns.flatMap(checksOf))
  let file = new TomlEditor(text)
  for (const { name } of standIns) file = file.remove(pathOf(file, "service", name))
  for (const name of checks) if (name.startsWith(prefix)) file = file.remove(pathOf(file, "check", name))
  return file.text
}

export async function runTrial(trial: Trial): Promise<Outcome> {
  const { next, services, runtimeDirectory } = trial
  const { text, active } = await currentFile(runtimeDirectory)
  const before = withoutTrial(text, active)
  const merged = new TomlEditor(trial.text)
  const withSources = (check: string): readonly string[] => {
    const { anyOf, stoppedBy = [] } = next.checks?.find(({ name }) => name === check) ?? {}
    return [check, ...(anyOf ?? stoppedBy).flatMap(withSources)]
  }
  const names = [...new Set(services.flatMap(({ require = [] }) => require.flatMap(withSources)))]
  const aliasOf = (check: string): string => `${prefix}${names.indexOf(check) + 1}`
  let file = new TomlEditor(before)
  for (const name of names) {
    let table = new TomlEditor(merged.tableText(pathOf(merged, "check", name)))
    const path = pathOf(table, "check", name)
    for (const key of ["any_of", "stopped_by"]) {
      const sources = table.get([...path, key])
      if (Array.isArray(sources)) table = table.set([...path, key], sources.map(aliasOf))
    }
    file = file.put("check", table.set([...path, "name"], aliasOf(name)).text)
  }
  for (const [index, service] of services.entries()) {
    const nodes = JSON.stringify(nodesOf(next, service))
    const require = JSON.stringify([...new Set(service.require?.flatMap(withSources))].map(aliasOf))
    const keys = `name = "${prefix}${index + 1}"\nmode = "manual"\nnodes = ${nodes}\nrequire = ${require}\n`
    file = file.put("service", `[[service]]\n${keys}`)
  }
  print(
    `running the required checks on the nodes, for temporary services without resources: ${names.join(", ")}`,
  )
  await change(file.text, trial)
  try {
    return await awaitResults(trial, aliasOf)
  } finally {
    await change(before, trial)
  }
}

async function change(wanted: string, { file, runtimeDirectory }: Trial): Promise<void> {
  const { text: current, active } = await currentFile(runtimeDirectory)
  if (withVersion(wanted, active.version) === current) return
  const text = withVersion(wanted, active.version + 1)
  await applyText({ text, file, runtimeDirectory, findings: [], isTrial: true }, { yes: true })
}

/** `aliasOf` gives the name that a check has in the cluster. No result counts as a failure. */
export async function awaitResults(
  { next, services, runtimeDirectory }: Trial,
  aliasOf = (check: string): string => check,
): Promise<Outcome> {
  const times = (next.checks ?? []).map(
    ({ interval, timeout, fall }) => Math.max(interval, timeout) * (fall + 1),
  )
  const begin = monotonicNow()
  const limit = Math.min(Math.max(...times), 120_000) + reportTime
  const { version } = await fetchConfiguration(runtimeDirectory)
  for (;;) {
    const { status } = await fetchStatus(runtimeDirectory)
    // The status follows a change with a delay, so it may still have the results of an earlier trial.
    const checks = status.configuration.version < version ? [] : (status.checks ?? [])
    const unpassed = services.flatMap((service) =>
      nodesOf(next, service).flatMap((node) =>
        (service.require ?? []).flatMap((check) => {
          const { results = [] } = checks.find(({ name }) => name === aliasOf(check)) ?? {}
          const { state = "pending", output = "" } = results.find((each) => each.node === node) ?? {}
          const how = state === "pending" ? `has no result on ${node}` : `fails on ${node}: ${output}`
          return state === "passing" ? [] : [{ service, node, state, line: `check ${check} ${how}` }]
        }),
      ),
    )
    const isStranded = (service: ServiceConfig): boolean =>
      nodesOf(next, service).every((node) =>
        unpassed.some((each) => each.service === service && each.node === node),
      )
    if (elapsed(begin, monotonicNow()) > limit || unpassed.every(({ state }) => state !== "pending"))
      return {
        failures: [...new Set(unpassed.map(({ line }) => line))],
        stranded: services.filter(isStranded).map(({ name }) => name),
      }
    await sleep(100)
  }
}

function nodesOf({ nodes }: ClusterConfig, service: ServiceConfig): readonly string[] {
  return nodes.filter(({ id }) => service.nodes.includes(id)).map(({ name }) => name)
}
