/**
 * Finds what systemd or a container engine runs on behalf of a resource (SPEC GB2.1). Such processes inherit
 * nothing from the resource's start, so only systemd and the engine can name them.
 */
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import type { ServiceName } from "../../protocol/units.ts"
import { type ProcessStat, readStat } from "../host/programs/processes.ts"
import { type KnownResource, kindOf } from "./kinds.ts"
import { instanceOf } from "./ocf/description.ts"
import { settingsOf } from "./systemd/data/local-data.ts"
import { containerPidsOf, type UnitTraces } from "./systemd/data/volumes.ts"
import { readGroup, unitsOf } from "./systemd/group.ts"
import { systemctl } from "./systemd/systemctl.ts"

export interface Delegates {
  readonly units: readonly string[]
  /** The first process of each container. */
  readonly roots: readonly ProcessStat[]
  /** False if systemd or an engine did not answer. */
  readonly isComplete: boolean
}

/** `all` are the resources of this node. Never rejects. */
export async function delegatesOf(
  service: ServiceName,
  resources: readonly ResourceConfig[],
  all: readonly ResourceConfig[],
): Promise<Delegates> {
  const units: string[] = []
  const roots: ProcessStat[] = []
  const addContainers = async (traces: Omit<UnitTraces, "pids">): Promise<void> => {
    const pids = await containerPidsOf({ ...traces, pids: [] })
    roots.push(...pids.flatMap((pid) => readStat(pid) ?? []))
  }
  const addGroup = async (name: string): Promise<void> => {
    const group = unitsOf(await readGroup(systemctl, name, all))
    units.push(...group.map(({ Id }) => Id))
    // A question could start the engine of a stopped unit through its socket.
    for (const { Id, ActiveState } of group)
      if (Id.endsWith(".service") && /^activ/.test(ActiveState))
        await addContainers({ ...(await settingsOf(Id)), unit: Id })
  }
  const results = await Promise.allSettled(
    resources.flatMap((resource) => [
      ...[...new Set(kindOf(resource).software?.(resource).units)].map(addGroup),
      addContainers({ unit: "", words: startWords(service, resource as KnownResource), directory: "/" }),
    ]),
  )
  return { units, roots, isComplete: results.every(({ status }) => status === "fulfilled") }
}

function startWords(service: ServiceName, resource: KnownResource): readonly string[] {
  // A container that the resource does not stop, such as a shared proxy, is not its own.
  if (resource.kind === "command" && /docker|podman|nerdctl/.test(resource.stop?.join(" ") ?? ""))
    return resource.start.join(" ").match(/[^\s="';]+/g) ?? []
  if (resource.kind !== "ocf") return []
  const engine = /:(docker|podman)$/.exec(resource.agent)?.[1]
  const name = resource.parameters.name ?? instanceOf(resource, service)
  return engine === undefined ? [] : [engine, "run", "--name", name]
}
