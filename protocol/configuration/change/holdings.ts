/**
 * Which service holds which resource, and what a change does to that (SPEC LC27). Leases and fencing are per
 * service, so they do not keep two services from holding one address or disk under different versions.
 */
import { fnv1a } from "../../bytes.ts"
import type { NodeId, ServiceName, Ticket } from "../../units.ts"
import type { CloneConfig, ClusterConfig, ResourceConfig, ServiceConfig } from "../cluster.ts"
import { type Kinds, kindIn, withPointers } from "../kind.ts"
import { appliesTo } from "../scope.ts"

/** One resource of a service or clone. */
export interface Holding {
  readonly service: ServiceName
  readonly resource: string
  /** Hashes of what it occupies, because a command line may contain a password. */
  readonly keys: readonly number[]
  readonly nodes: readonly NodeId[]
  /** Undefined for a clone. */
  readonly ticket: Ticket | undefined
  readonly proof: ServiceConfig["proof"]["kind"] | undefined
}

export interface Transfer {
  readonly giver: Holding
  readonly taker: Holding
}

export function transferRefusals(from: ClusterConfig, to: ClusterConfig, kinds: Kinds): readonly string[] {
  return unsafeTransfers(from, to, kinds).map(
    ({ giver, taker }) =>
      `resource ${giver.resource} of ${giver.service} may still be active when ${taker.service} starts with it: first apply a version in which neither service has the resource, and then this file [LC27]`,
  )
}

/**
 * Resources that would pass to another service while the old one may still run. SPEC LC8.3 and LC8.6 cover a
 * service that keeps its name.
 */
export function unsafeTransfers(from: ClusterConfig, to: ClusterConfig, kinds: Kinds): readonly Transfer[] {
  const released = releasedBy(from, to, kinds)
  const gained = released.length === 0 ? [] : gainedBy(from, to, kinds)
  return released.flatMap((giver) =>
    gained
      .filter((taker) => giver.service !== taker.service && areRivals(giver, taker))
      .map((taker) => ({ giver, taker })),
  )
}

/** A service that gets more nodes for a resource gains nothing, unless they are at another site. */
export function gainedBy(from: ClusterConfig, to: ClusterConfig, kinds: Kinds): readonly Holding[] {
  const atSameSites = holdingsIn(from, kinds).map((holding) => {
    const sites = new Set(from.nodes.filter(({ id }) => holding.nodes.includes(id)).map(({ site }) => site))
    return { ...holding, nodes: to.nodes.filter(({ site }) => sites.has(site)).map(({ id }) => id) }
  })
  return without(holdingsIn(to, kinds), atSameSites)
}

/** Leaves out the services of one site, because their stop is proved before the change (SPEC LC8.1). */
export function releasedBy(from: ClusterConfig, to: ClusterConfig, kinds: Kinds): readonly Holding[] {
  const local = from.tickets.filter(({ sites }) => sites.length === 1)
  const unproved = holdingsIn(from, kinds).filter(({ ticket }) => !local.some(({ name }) => name === ticket))
  return unproved.length === 0 ? [] : without(unproved, holdingsIn(to, kinds))
}

/** Whether both occupy the same thing, and no takeover orders them. Clones do not exclude each other. */
export function areRivals(a: Holding, b: Holding): boolean {
  if (isSameHolder(a, b) || (a.ticket === undefined && b.ticket === undefined)) return false
  return overlap(a, b)
}

export function overlap(a: Holding, b: Holding): boolean {
  return a.keys.some((key) => b.keys.includes(key))
}

function isSameHolder(a: Holding, b: Holding): boolean {
  return a.service === b.service && a.ticket === b.ticket
}

/** The keys and nodes of each holding that its service does not have in `others`. */
function without(all: readonly Holding[], others: readonly Holding[]): readonly Holding[] {
  return all.flatMap((holding) => {
    const own = others.filter((each) => isSameHolder(each, holding))
    if (own.some(({ keys, nodes }) => `${keys} ${nodes}` === `${holding.keys} ${holding.nodes}`)) return []
    const lacks = (key: number, id: NodeId) =>
      !own.some(({ keys, nodes }) => nodes.includes(id) && keys.includes(key))
    const keys = holding.keys.filter((key) => holding.nodes.some((id) => lacks(key, id)))
    const nodes = holding.nodes.filter((id) => keys.some((key) => lacks(key, id)))
    return keys.length === 0 ? [] : [{ ...holding, keys, nodes }]
  })
}

/** The real-time process asks several times during a change. */
const known = new WeakMap<ClusterConfig, readonly Holding[]>()

function holdingsIn(config: ClusterConfig, kinds: Kinds): readonly Holding[] {
  const ofService = (service: CloneConfig & Partial<ServiceConfig>): readonly Holding[] =>
    withPointers(service).map((resource) => ({
      service: service.name,
      resource: resource.name,
      // Durable records hold the hash. A collision only makes a change wait for a stop.
      keys: occupiedBy(resource, kinds).map(fnv1a),
      nodes: config.nodes
        .filter((node) => service.nodes.includes(node.id) && appliesTo(resource, node))
        .map(({ id }) => id),
      ticket: service.ticket,
      proof: service.proof?.kind,
    }))
  const holdings = known.get(config) ?? [...config.services, ...(config.clones ?? [])].flatMap(ofService)
  known.set(config, holdings)
  return holdings
}

function occupiedBy(resource: ResourceConfig, kinds: Kinds): readonly string[] {
  const kind = kindIn(kinds, resource)
  return kind.occupies?.(resource) ?? kind.identities(resource).flatMap(({ value }) => value ?? [])
}
