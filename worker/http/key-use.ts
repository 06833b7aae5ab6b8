/** Lists what still depends on the current witness key during a key rotation (SPEC W20). */
import type { ClusterWitness } from "../cluster/cluster.ts"
import type { Environment } from "../common/environment.ts"
import { nextOf, type PageQuery } from "../common/page.ts"
import { askCluster, registryOf } from "./clusters.ts"
import type { WitnessKeys } from "./signing.ts"

/** One page of the clusters, by name. Clusters that need only the next key are left out. */
export async function describeKeyUse(
  environment: Environment<ClusterWitness>,
  keys: WitnessKeys,
  { after, limit }: PageQuery,
): Promise<object> {
  const public_keys = keys.map(({ publicKey }) => publicKey)
  const [, next] = public_keys
  if (next === undefined) return { public_keys, clusters: [] }
  const names: readonly string[] = await registryOf(environment).registeredClusters()
  const page = names
    .filter((name) => name > after)
    .toSorted((a, b) => (a < b ? -1 : 1))
    .slice(0, limit)
  const asked = await Promise.all(
    page.map(async (cluster) => {
      const use = await askCluster(environment, cluster, async (object) => await object.keyUse(next))
      return { cluster, nodes: use?.nodes ?? [], receivers: use?.receivers ?? false }
    }),
  )
  const clusters = asked.filter(({ nodes, receivers }) => nodes.length > 0 || receivers)
  return { public_keys, clusters, next: nextOf(page, limit, (name) => name) }
}
