/** Finds the ports of a proposed service that are taken. Only a node on which it runs already knows them. */
import type { CloneConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { listListeners } from "../../host/programs/listeners.ts"
import { kindOf } from "../../resources/kinds.ts"
import { programsOf } from "../clients/port-watch.ts"
import { networkId, type Socket, SocketTable, socketsIn, takenPortIn } from "../clients/sockets.ts"
import type { MachineFinding } from "./check.ts"

export interface PortUse {
  readonly service: string
  readonly programs: string
  readonly network: string
  readonly needed: readonly Socket[]
  readonly foreign: readonly Socket[]
}

/** The listeners of `managed` services are not in the way, because the cluster decides where they run. */
export async function portUses(
  wanted: readonly (CloneConfig & Partial<ServiceConfig>)[],
  managed: readonly CloneConfig[],
): Promise<readonly MachineFinding[]> {
  const services = wanted.filter(
    ({ resources, replicas }) => !replicas && resources.some((each) => kindOf(each).software),
  )
  if (services.length === 0) return []
  const table = new SocketTable(await listListeners())
  const findings: MachineFinding[] = []
  for (const service of services) {
    const ports = {
      service: service.name,
      programs: programsOf(service),
      network: networkId(),
      needed: await table.neededBy(service),
      foreign: socketsIn(await table.foreignTo([service, ...managed])),
    }
    findings.push({ level: "note", subject: `service ${service.name}`, text: "", prevents: [], ports })
  }
  return findings
}

/** Turns a finding of `portUses` into a problem, or drops it. `all` are the findings of all nodes. */
export function withPortsCompared(
  finding: MachineFinding,
  all: readonly MachineFinding[],
): readonly MachineFinding[] {
  const { ports: here, subject } = finding
  if (here === undefined) return [finding]
  const needed = all.flatMap(({ ports }) =>
    ports?.service === here.service &&
    ports.programs === here.programs &&
    (ports === here || ports.network !== here.network)
      ? ports.needed
      : [],
  )
  const taken = takenPortIn(needed, here.foreign)
  if (taken === undefined) return []
  const { detail: text, isUncertain } = taken
  return [
    {
      level: isUncertain ? "warning" : "problem",
      subject,
      text,
      prevents: isUncertain ? [] : [here.service],
    },
  ]
}
