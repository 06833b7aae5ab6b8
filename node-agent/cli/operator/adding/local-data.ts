/** What `service add` says and asks about data that would stay behind in a failover (SPEC SU11). */
import { nodeId, serviceName } from "../../../../protocol/units.ts"
import { exitStatus, expectedFailure, failure, print, usageFailure } from "../../../host/output.ts"
import { outermost } from "../../../resources/systemd/data/paths.ts"
import { dataLines } from "../../../status/verdict/services/local-data.ts"
import { dataOptions } from "../../../status/verdict/words.ts"
import { commandAgent, fetchStatus } from "../../agent-client.ts"
import { noteChange } from "../../command-line/outcome.ts"
import { noteConfiguration } from "../../config/apply.ts"
import { type NodeFindings, preflight } from "../../config/preview/preflight.ts"
import { pathOf } from "../../config/text/cluster-text.ts"
import { TomlEditor } from "../../config/text/toml-editor.ts"
import { watchMove } from "../move-wait.ts"
import { applyFile, currentFile, refuseUnfinished } from "../services.ts"
import { askYesOrNo } from "../watchdog-risk.ts"

/** The paths that any node has found, and that are not accepted yet. */
export function dataIn(findings: readonly NodeFindings[]): readonly string[] {
  const found = findings.flatMap(({ answer }) => (answer.kind === "ok" ? answer.value : []))
  return outermost(found.flatMap(({ localData = [] }) => localData))
}

/** Throws if the operator wants none of the choices. */
export async function askAboutData(
  name: string,
  paths: readonly string[],
  { mayRunEverywhere, mayMirror }: { readonly mayRunEverywhere: boolean; readonly mayMirror: boolean },
): Promise<"mirror" | "every-node" | "accepted"> {
  print(
    `${name} keeps data in ${paths.join(", ")}. The cluster does not copy it: after a failover, clients see the other node's data.`,
  )
  if (mayMirror && (await askYesOrNo(`Mirror it, so that it follows the service (${dataOptions(paths)})?`)))
    return "mirror"
  if (
    mayRunEverywhere &&
    (await askYesOrNo("Does the program replicate it by itself, so that it must run on every node?"))
  )
    return "every-node"
  if (await askYesOrNo("Accept that this data stays behind?")) return "accepted"
  throw failure(
    `${name} was not added. To make its data fail over, add ${dataOptions(paths)}, or see docs/how-to/set-up/add-service.md#local-data`,
  )
}

/** A running unit may show the agent more than `before`, which was found before its start. */
export async function warnOfData(
  service: string,
  before: readonly string[],
  runtimeDirectory: string,
): Promise<void> {
  const seen = (await fetchStatus(runtimeDirectory)).local_data?.find((data) => data.service === service)
  const paths = outermost([...before, ...(seen?.paths ?? [])])
  if (paths.length === 0 && seen === undefined) return
  for (const { text, fix } of dataLines({ local_data: [{ ...seen, service, paths }] }))
    print({ warning: `${text}. ${fix}` })
}

/** Placement knows nothing of the data, which is on the nodes that ran the units before. */
export async function moveToData(
  name: string,
  nodes: readonly string[],
  runtimeDirectory: string,
): Promise<void> {
  const { node, peers, services } = (await fetchStatus(runtimeDirectory)).status
  const { owner, maintenance } = services.find((service) => service.name === name) ?? {}
  const target = [node, ...peers].find((each) => nodes.includes(each.name))
  if (target === undefined || owner === undefined || maintenance || nodes.includes(owner)) return
  print(`moving ${name} to ${target.name}, where it ran before and has its data`)
  try {
    const move = {
      kind: "service-move",
      service: serviceName(name),
      to: nodeId(target.id),
      once: true,
    } as const
    const arrival = await watchMove(runtimeDirectory, move)
    await commandAgent(runtimeDirectory, move)
    if (arrival !== undefined) print(await arrival())
  } catch (cause) {
    throw failure(
      `${name} was added, but runs without its data on ${target.name}: ${expectedFailure(cause).message}`,
    )
  }
}

/** Adds what the nodes find now to `local_data` of a service, which keeps running. */
export async function acceptData(name: string, runtimeDirectory: string): Promise<number> {
  const { text, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  const service = active.services.find((each) => each.name === name)
  if (service === undefined) throw usageFailure(`there is no service ${name}; to add it, give --unit too`)
  const findings = await preflight({ active, next: active, text, also: [name] }, runtimeDirectory)
  const seen = (await fetchStatus(runtimeDirectory)).local_data?.find((data) => data.service === name)
  const paths = [...dataIn(findings), ...(seen?.paths ?? [])]
  if (paths.length === 0) {
    print(`all data that was found for ${name} is accepted`)
    noteChange(false)
    noteConfiguration(active)
    return exitStatus.done
  }
  const file = new TomlEditor(text).set(["version"], active.version + 1)
  const all = outermost([...(service.localData ?? []), ...paths])
  return applyFile(file.set([...pathOf(file, "service", name), "local_data"], all).text, runtimeDirectory)
}

const databaseUnit =
  /^(postgres(ql)?|patroni|mysqld?|mariadb|mongod(b)?|(redis|valkey)(-server)?|mssql-server)(-?[\d.]+|@.*)?(\.service)?$/

/** Each node would have a database of its own, and a failover would switch clients between them. */
export async function refuseDatabases(
  name: string,
  units: readonly string[],
  findData: () => Promise<readonly string[]>,
): Promise<void> {
  const unit = units.find((each) => databaseUnit.test(each))
  if (unit === undefined) return
  throw failure(
    `${name} was not added, because ${unit} is a database, and nothing would replicate it: after a failover, clients would see other data.\n` +
      `To mirror its data between two nodes, add ${dataOptions(await findData())}.\n` +
      `For PostgreSQL, use quorumbeat service add ${name} --ip ADDRESS --postgresql DIR. For Redis, see docs/how-to/set-up/redis-drbd.md.\n` +
      "If it replicates by itself and each copy accepts writes, add --every-node, which keeps it running on all nodes.\n" +
      "If its data does not matter, add --accept-local-data, which stops it on all nodes but one.",
  )
}
