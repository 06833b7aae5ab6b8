/**
 * Finds the object of a cluster. The registry, a separate object, knows which clusters exist and where their
 * objects are. A request for an unknown cluster reaches no object, because the first request for an object
 * creates it, permanently located near whichever client sent that request. Nor does a request that the
 * cluster's keys and credentials do not fit (SPEC W21).
 */
import { type ClusterWitness, registryName } from "../cluster/cluster.ts"
import type { Directory, Listed } from "../cluster/registry.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import type { Place } from "../common/place.ts"
import { doubtLimit, RateLimiter } from "./rate-limit.ts"

type Deployment = Environment<ClusterWitness>
export type ClusterStub = DurableObjectStub<ClusterWitness>

// The clusters that this isolate has looked up. With four nodes each, 10,000 take 6 MB.
let known = new Map<string, Listed>()
const knownMax = 10_000
/** Whether `known` has been a list of all clusters, so that a missing name is probably no cluster. */
let isComplete = false
const doubts = new RateLimiter()

export function registryOf({ CLUSTER }: Deployment): ClusterStub {
  return CLUSTER.getByName(registryName)
}

/** Each call creates a new stub, because a stub cannot be reused after an error. */
export function objectAt({ CLUSTER }: Deployment, { object, jurisdiction, location }: Place): ClusterStub {
  const namespace = jurisdiction === undefined ? CLUSTER : CLUSTER.jurisdiction(jurisdiction)
  return namespace.getByName(object, location === undefined ? {} : { locationHint: location })
}

/** `undefined` if there is no such cluster. */
export async function listingOf(deployment: Deployment, cluster: string): Promise<Listed | undefined> {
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
  ask: (object: ClusterStub, place: Place) => Promise<Answer | undefined>,
): Promise<Answer | undefined> {
  const place = await listingOf(deployment, cluster)
  if (place === undefined) return undefined
  const answer = await ask(objectAt(deployment, place), place)
  if (answer !== undefined) return answer
  const current = await lookUp(deployment, cluster)
  if (current === undefined) return undefined
  if (current.next !== undefined) throw new Error("the cluster is being moved to another object")
  return current.object === place.object ? undefined : await ask(objectAt(deployment, current), current)
}

/**
 * Checks a request that anybody may have sent against the registry's copy of the cluster's keys and
 * credentials. If it does not fit, this isolate's copy may be stale, so it reads all clusters again. That
 * happens at a limited rate and serves all requests, so strangers neither multiply the calls nor keep a new
 * key out. `undefined` if there is no such cluster.
 */
export async function checkAccess<Checked>(
  deployment: Deployment,
  cluster: string,
  check: (listed: Listed) => Promise<Checked>,
  fits: (checked: Checked) => boolean,
): Promise<Checked | undefined> {
  const cached = known.get(cluster) ?? (isComplete ? undefined : await lookUp(deployment, cluster))
  const checked = cached && (await check(cached))
  if ((checked !== undefined && fits(checked)) || !doubts.allows("", doubtLimit, readClock())) return checked
  const directory: Directory = await registryOf(deployment).directory()
  known = new Map(directory.map(({ name, listed }) => [name, listed]))
  isComplete = true
  const current = known.get(cluster)
  return current && (await check(current))
}

function remember(cluster: string, listed: Listed): void {
  if (known.size >= knownMax && !isComplete) known.clear()
  known.set(cluster, listed)
}

/** Must be called when a cluster, its keys or its credentials have changed. */
export async function lookUp(deployment: Deployment, cluster: string): Promise<Listed | undefined> {
  const listed: Listed | undefined = await registryOf(deployment).placeOf(cluster)
  if (listed === undefined) known.delete(cluster)
  else remember(cluster, listed)
  return listed
}

export const clusterNamePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/
