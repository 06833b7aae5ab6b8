/** Source addresses of the cluster's nodes. Databases use them to authorise replicas. */
import type { NodeConfig } from "./cluster.ts"

export function addressesOf(nodes: readonly NodeConfig[]): readonly string[] {
  const all = nodes.flatMap(({ links, wan, wanBind }) => {
    return [...links, wan, wanBind].flatMap((address) => address?.host ?? [])
  })
  return [...new Set(all)]
}
