/**
 * Finds the object of a cluster. The registry, a separate object, knows which clusters exist and where their
 * objects are. A request for an unknown cluster reaches no object, because the first request for an object
 * creates it, permanently located near whichever client sent that request.
 */
import { type ClusterWitness, registryName } from "../cluster/cluster.ts"
import type { Environment } from "../common/environment.ts"
import type { KnownPlace, Place } from "../common/place.ts"

type Deployment = Environment<ClusterWitness>
export type ClusterStub = DurableObjectStub<ClusterWitness>

// The locations of the clusters that this isolate has looked up.
const known = new Map<string, KnownPlace>()
const knownMax = 10_000

export function registryOf({ CLUSTER }: Deployment): ClusterStub {
  return CLUSTER.getByName(registryName)
}

/** Each call creates a new stub, because a stub cannot be reused after an error. */
export function objectAt({ CLUSTER }: Deployment, { object, jurisdiction, location }: Place): ClusterStub {
  const namespace = jurisdiction === undefined ? CLUSTER : CLUSTER.jurisdiction(jurisdiction)
  return namespace.getByName(object, location === undefined ? {} : { locationHint: location })
}

/** `undefined` if there is no such cluster. */
export async function placeOf(deployment: Deployment, cluster: string): Promise<KnownPlace | undefined> {
  return known.get(cluster) ?? (await lookUp(deployment, cluster))
}

/**
 * Calls the cluster's object, which returns `undefined` if it does not know the cluster. In that case the
 * cluster has been deleted or moved since this isolate found it. Returns `undefined` if there is no such
 * cluster.
 */
export async function askCluster<Answer>(
  deployment: Deployment,
  cluster: string,
  ask: (object: ClusterStub) => Promise<Answer | undefined>,
): Promise<Answer | undefined> {
  const place = await placeOf(deployment, cluster)
  if (place === undefined) return undefined
  const answer = await ask(objectAt(deployment, place))
  if (answer !== undefined) return answer
  const current = await lookUp(deployment, cluster)
  if (current === undefined) return undefined
  if (current.next !== undefined) throw new Error("the cluster is being moved to another object")
  return current.object === place.object ? undefined : await ask(objectAt(deployment, current))
}

/** Must be called when a cluster was registered or moved. */
export function remember(cluster: string, place: KnownPlace): void {
  if (known.size >= knownMax) known.clear()
  known.set(cluster, place)
}

async function lookUp(deployment: Deployment, cluster: string): Promise<KnownPlace | undefined> {
  const place: KnownPlace | undefined = await registryOf(deployment).placeOf(cluster)
  if (place === undefined) known.delete(cluster)
  else remember(cluster, place)
  return place
}

export const clusterNamePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/
