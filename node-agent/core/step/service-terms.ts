/**
 * Keeps a takeover safe while the nodes have different configuration files (SPEC S27).
 *
 * The *terms* of a service are what a node relies on when it takes the service over: which nodes and sites
 * may run it, who votes on its ticket, and how long it takes until an absent owner is fenced. If
 * `cluster.toml` is edited on one node after another, an absent owner may still run under an old file, for
 * example with a longer watchdog timeout. Waiting only as long as the new file says would start the service
 * twice.
 *
 * So a node keeps the terms of its previous files until the service has been assigned under the current one,
 * and members report theirs to each other. Differing terms are merged into the strictest: all nodes of
 * either, and the longer wait. Merging can therefore delay or block a takeover, but never hasten it.
 */
import { never } from "../../../protocol/assert.ts"
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { outlasted } from "../../../protocol/handover.ts"
import {
  type Millis,
  millis,
  type NodeId,
  type ServiceName,
  type SiteId,
  type Ticket,
} from "../../../protocol/units.ts"
import { fullWait, resetSurelyAfter, statedWait } from "../../../protocol/watchdog.ts"
import type { DurableState } from "./durable.ts"

export interface ServiceTerms {
  readonly service: ServiceName
  readonly nodes: readonly NodeId[]
  /** One ticket and its sites; more if several files apply. */
  readonly tickets: readonly Ticket[]
  readonly sites: readonly SiteId[]
  /** Whether the witness has a vote on the ticket; both if files differ. */
  readonly witness: readonly boolean[]
  /** Time from the expiry of its rights until an owner is fenced; null if waiting does not fence it. */
  readonly fencedAfter: Millis | null
  /**
   * Timeouts of the watchdogs that fence it, in the order of `nodes`. Omitted if all are equal. If the files
   * disagree on them, the longest timeout is assumed for every node.
   */
  readonly watchdogs?: readonly Millis[] | undefined
}

/** The terms of the current file, and those of previous files that may still apply. */
export interface FileTerms {
  readonly file: readonly ServiceTerms[]
  readonly former: readonly ServiceTerms[]
}

/** Terms that several services have in common, as members report them. */
export interface GroupedTerms extends Omit<ServiceTerms, "service"> {
  readonly services: readonly ServiceName[]
}

/** Space in reports is limited. Beyond this many distinct terms, they are merged into the strictest. */
const groupsMax = 4

/** Lists equal terms once, with their services, to save space in a member's report. */
export function groupByTerms(all: readonly ServiceTerms[]): readonly GroupedTerms[] {
  const groups = new Map<string, GroupedTerms>()
  for (const { service, ...terms } of all) {
    const key = JSON.stringify(terms)
    const { services = [] } = groups.get(key) ?? {}
    groups.set(key, { services: [...services, service], ...terms })
  }
  const [first, ...rest] = all
  if (groups.size <= groupsMax || first === undefined) return [...groups.values()]
  const { service: _, ...merged } = rest.reduce(strictest, first)
  return [{ services: all.map(({ service }) => service), ...merged }]
}

export function ungroup(all: readonly GroupedTerms[]): readonly ServiceTerms[] {
  return all.flatMap(({ services, ...terms }) => services.map((service) => ({ service, ...terms })))
}

/** The terms of each service under this configuration. `proof` is the service's fencing method. */
export function termsIn(config: ClusterConfig): readonly ServiceTerms[] {
  return config.services.map((service) => {
    const sites = config.tickets.find(({ name }) => name === service.ticket)?.sites ?? []
    const nodes = [...service.nodes].sort((a, b) => a - b)
    const timeouts = service.proof.kind === "watchdog" ? timeoutsOf(config, nodes) : []
    return {
      service: service.name,
      nodes,
      tickets: [service.ticket],
      sites: [...sites].sort(),
      witness: [config.witness !== undefined && sites.length > 1],
      fencedAfter:
        timeouts.length > 0
          ? statedWait(millis(Math.max(...timeouts)), config.timings.rho)
          : (fencedAfter(config, service, service.nodes) ?? null),
      ...(new Set(timeouts).size > 1 ? { watchdogs: timeouts } : {}),
    }
  })
}

function timeoutsOf({ nodes }: ClusterConfig, ids: readonly NodeId[]): readonly Millis[] {
  return ids.flatMap((id) => nodes.find((node) => node.id === id)?.watchdog?.timeout ?? [])
}

/** Time from the expiry of their rights until these owners are fenced; undefined if waiting is not enough. */
export function fencedAfter(
  config: ClusterConfig,
  { proof }: ServiceConfig,
  owners: readonly NodeId[],
): Millis | undefined {
  switch (proof.kind) {
    // The service stops itself within its margin.
    case "self-lease":
      return outlasted(proof.margin, config.timings.rho)
    case "watchdog": {
      return resetSurelyAfter(millis(Math.max(...timeoutsOf(config, owners))), config.timings.rho)
    }
    // The kernel closes the gate at the end of the lease (SPEC G2).
    case "gate":
      return millis(0)
    // Waiting proves nothing. A fence device or an operator has to confirm that the owner is off.
    case "operator":
      return undefined
    default:
      return never(proof)
  }
}

/** The wait that former terms ask for. They do not name their proof, so the current one is assumed. */
export function formerWait({ timings }: ClusterConfig, { proof }: ServiceConfig, stated: Millis): Millis {
  return proof.kind === "watchdog" ? fullWait(stated, timings.rho) : stated
}

/** Terms of previous files that may still apply, from the durable record. */
export function oldTerms(config: ClusterConfig, durable: DurableState | undefined): readonly ServiceTerms[] {
  const { file = [], former = [] } = durable?.configuration?.terms ?? {}
  return mergedTerms([...former, ...differing(file, termsIn(config))])
}

/** The terms of `all` that are not exactly those of `own`. */
export function differing(
  all: readonly ServiceTerms[],
  own: readonly ServiceTerms[],
): readonly ServiceTerms[] {
  const known = new Set(own.map((each) => JSON.stringify(each)))
  return all.filter((each) => !known.has(JSON.stringify(each)))
}

/** One entry per service, which combines the strictest of all its terms. */
export function mergedTerms(all: readonly ServiceTerms[]): readonly ServiceTerms[] {
  const merged = new Map<ServiceName, ServiceTerms>()
  for (const terms of all) {
    const known = merged.get(terms.service)
    merged.set(terms.service, known === undefined ? terms : strictest(known, terms))
  }
  return [...merged.values()]
}

/**
 * Terms that satisfy both. If waiting does not fence an owner under one of them, it does not in the result.
 */
function strictest(a: ServiceTerms, b: ServiceTerms): ServiceTerms {
  const bothFenceByWaiting = a.fencedAfter !== null && b.fencedAfter !== null
  const sameWatchdogs = JSON.stringify(a.watchdogs) === JSON.stringify(b.watchdogs)
  return {
    service: a.service,
    nodes: [...new Set([...a.nodes, ...b.nodes])].sort((x, y) => x - y),
    tickets: [...new Set([...a.tickets, ...b.tickets])].sort(),
    sites: [...new Set([...a.sites, ...b.sites])].sort(),
    witness: [...new Set([...a.witness, ...b.witness])].sort(),
    fencedAfter: bothFenceByWaiting ? millis(Math.max(a.fencedAfter, b.fencedAfter)) : null,
    ...(sameWatchdogs && a.watchdogs !== undefined ? { watchdogs: a.watchdogs } : {}),
  }
}
