/** The order of the stops that the control process decides without the core (SPEC S38.4). */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { dependentsOf } from "../../../protocol/configuration/stop-times.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import { readActivation } from "./activation-file.ts"

/** An activation file exists from before a start until a stop has succeeded. */
export function hasActiveDependent(
  runtimeDirectory: string,
  { services }: ClusterConfig,
  name: ServiceName,
): boolean {
  return dependentsOf(services, name).some((each) => readActivation(runtimeDirectory, each) !== undefined)
}

/** Calls `stop` for each service, once the calls for its dependents have ended. */
export async function dependentsFirst<Service extends { readonly name: ServiceName }>(
  { services }: ClusterConfig,
  all: readonly Service[],
  stop: (service: Service) => Promise<void>,
): Promise<void> {
  const stops = new Map<Service, Promise<void>>()
  const stopOf = (service: Service): Promise<void> => {
    const names = dependentsOf(services, service.name)
    const first = all.filter(({ name }) => names.includes(name))
    const stopped = stops.get(service) ?? Promise.all(first.map(stopOf)).then(() => stop(service))
    stops.set(service, stopped)
    return stopped
  }
  await Promise.all(all.map(stopOf))
}
