/** Checks in advance whether this machine can run PostgreSQL for the cluster, and what would change. */
import { existsSync } from "node:fs"
import { hostname, userInfo } from "node:os"
import { join } from "node:path"
import type { CloneConfig, ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { addressesOf } from "../../../protocol/configuration/node-addresses.ts"
import { appliesTo } from "../../../protocol/configuration/scope.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import type { DataCopy, MachineCheck } from "../resource.ts"
import { needsOf } from "./adoption/listening.ts"
import { type Survey, survey } from "./adoption/survey.ts"
import { layoutWarnings } from "./data/layout.ts"
import type { PostgresqlResource } from "./description.ts"
import { automaticStart, installationOf, knownData, likelyStarts, notInstalled } from "./installation.ts"
import { Instance, type ServerNetwork } from "./instance.ts"
import { readControlFile } from "./standby/control-file.ts"

export async function checkPostgresql(
  config: PostgresqlResource,
  service: CloneConfig,
  cluster: ClusterConfig,
): Promise<MachineCheck> {
  const installed = checkInstallation(config)
  if (installationOf(config) === undefined) return installed
  if (userInfo().uid !== 0)
    return { ...installed, warnings: [...installed.warnings, "run this as root to check the server too"] }
  const instance = new Instance({ config, network: networkOf(service, cluster), printed: () => undefined })
  const found = await survey(instance).finally(() => instance.close())
  const obstacles = found.obstacles.filter((text) => !installed.problems.includes(text))
  const warnings = [...installed.warnings, ...found.warnings]
  const copy = copyIn(instance)
  // The agent keeps running a server that it has adopted.
  if (instance.isManaged)
    return { problems: installed.problems, warnings: [...obstacles, ...warnings], ...copy }
  const changes = instance.hasData ? describeChanges(found, instance.isRunning) : []
  return { problems: [...installed.problems, ...obstacles], warnings, changes, ...dataOf(config), ...copy }
}

function copyIn({ data, hasData, isRunning }: Instance): { readonly copy?: DataCopy } {
  if (!hasData) return { copy: { role: "none" } }
  if (!existsSync(join(data, "global/pg_control"))) return {}
  const role = existsSync(join(data, "standby.signal")) ? "standby" : "writable"
  return { copy: { role, id: readControlFile(data).system, isRunning } }
}

/** Debian's package creates a database on each machine, so two fresh installations always conflict. */
function dataOf({ data }: PostgresqlResource): Pick<MachineCheck, "data"> {
  if (!existsSync(join(data, "global/pg_control"))) return {}
  const conflict =
    `${data} holds a different database than on another node, and the cluster never overwrites one; ` +
    "choose the node whose data to keep, and on the others stop the server and move that directory away"
  return { data: { id: readControlFile(data).system, conflict } }
}

/** The part of the check that needs no server. */
export function checkInstallation(
  config: Parameters<typeof installationOf>[0] & { readonly walDirectory?: string | undefined },
  places?: Parameters<typeof installationOf>[1],
): MachineCheck {
  const { data } = config
  const installation = installationOf(config, places)
  if (installation === undefined) return { problems: [notInstalled(config)], warnings: [] }
  const isUnknown = installation.configuration === undefined && !existsSync(join(data, "PG_VERSION"))
  const problems = automaticStart(data, installation, places)
  const starts = problems.length === 0 ? likelyStarts(data, installation, places) : []
  const layout = isUnknown ? [unknown(data, places)] : layoutWarnings(data, config.walDirectory)
  return { problems, warnings: [...starts, ...layout] }
}

/** This machine is the node that has its name, or else one of its addresses. */
export function networkOf(service: CloneConfig, cluster: ClusterConfig): ServerNetwork {
  const nodes = cluster.nodes.filter(({ id }) => service.nodes.includes(id))
  const self =
    nodes.find(({ name }) => name === hostname().split(".")[0]) ??
    nodes.find(({ links }) => links.some(({ host }) => hasAddress(host)))
  const resources = service.resources.filter((each) => self === undefined || appliesTo(each, self))
  return {
    node: self?.name ?? "",
    addresses: () => addressesOf(cluster.nodes),
    passwords: () => [],
    needs: () => needsOf(self, nodes, resources),
  }
}

function describeChanges({ obstacles, changes, isInPlace }: Survey, isRunning: boolean): readonly string[] {
  const ways = { reload: " (reload)", restart: " (needs a restart)", "next-start": " (at the next start)" }
  const lines = changes.map(({ name, from, to, by }) => {
    const isShown = isRunning && (isInPlace || by === "restart")
    return `${name} changes from '${from}' to '${to}'${isShown ? ways[by] : ""}`
  })
  if (obstacles.length > 0)
    return [...lines, "the agent leaves this server alone until nothing is in the way"]
  if (!isRunning)
    return [...lines, "the server is stopped, so only its files were checked; the agent starts it"]
  return [
    ...lines,
    isInPlace
      ? "the agent adopts this server without a restart"
      : "the agent restarts this server to adopt it",
  ]
}

/** The cluster would run initdb there, so a mistyped path must be caught first. */
function unknown(data: string, places: Parameters<typeof knownData>[0]): string {
  const others = knownData(places)
  const found = others.length === 0 ? "" : `; this machine has ${others.join(" and ")}`
  return `${data} has no data, and no server configuration refers to it${found}`
}
