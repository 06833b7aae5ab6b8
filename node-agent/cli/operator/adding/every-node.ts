/** keepalived's layout: the units run on every node, and the addresses go to one on which they work. */

import type { CloneConfig, ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { print } from "../../../host/output.ts"
import { fetchStatus } from "../../agent-client.ts"
import type { NewService } from "../../config/text/service-text.ts"

/** A name has at most 31 characters. */
export function cloneNameOf(service: string): string {
  return `${service.slice(0, 27)}-all`
}

/** Undefined unless the service has this layout. */
export function cloneOf(
  service: ServiceConfig | undefined,
  { clones }: ClusterConfig,
): CloneConfig | undefined {
  return clones?.find(({ name }) => service?.onlyWith?.includes(name) && name === cloneNameOf(service.name))
}

/** Splits a service into a clone with its units, and the rest. */
export function onEveryNode({ name, resources }: NewService): readonly NewService[] {
  const clone = cloneNameOf(name)
  return [
    { name: clone, keys: { clone: true }, resources: resources.filter((resource) => "unit" in resource) },
    { name, keys: { only_with: [clone] }, resources: resources.filter((resource) => !("unit" in resource)) },
  ]
}

/** After the first start, for which one working node is enough. */
export async function describeClone(name: string, runtimeDirectory: string): Promise<void> {
  const { clones } = (await fetchStatus(runtimeDirectory)).status
  for (const { node, state, reason, expected } of clones?.find((clone) => clone.name === name)?.instances ??
    [])
    if (expected && state !== "running")
      print({ warning: `${name} does not run on ${node} yet (${reason || state})` })
  print(`note: the address can go to any node that runs ${name}, however old that node's data is`)
}
