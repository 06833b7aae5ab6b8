/**
 * Files in which a cluster of several sites gets or loses a ticket with a service, a site, or its witness
 * (SPEC LC14, LC18).
 */
import type { Tables } from "./documents.ts"
import { nodeTable, programTable, witnessTable } from "./topology.ts"

type Pick = <T>(from: readonly T[]) => T | undefined

/** A ticket that is there for a while, each time for other sites. */
export const spare = "spare"
const extraSite = "east"

const listOf = (tables: Tables, name: string): readonly Tables[] => (tables[name] ?? []) as readonly Tables[]

/** Without tickets in the file, each new site would get the one that all sites share. */
function ticketsOf(tables: Tables): readonly Tables[] {
  const written = listOf(tables, "ticket")
  if (written.length > 0) return written
  return [{ name: "main", sites: listOf(tables, "site").map(({ name }) => name) }]
}

export function withOtherTicket(tables: Tables, pick: Pick): Tables {
  const [tickets, services] = [ticketsOf(tables), listOf(tables, "service")]
  if (tickets.some(({ name }) => name === spare))
    return {
      ...tables,
      ticket: tickets.filter(({ name }) => name !== spare),
      service: services.filter(({ name }) => name !== spare),
    }
  const sites = listOf(tables, "site").map(({ name }) => name)
  const chosen = sites.filter(() => pick([true, true, false]) === true)
  const service = {
    name: spare,
    ticket: spare,
    proof: "self-lease",
    self_lease_margin_ms: pick([20, 500]),
    resource: [programTable(spare)],
  }
  return {
    ...tables,
    ticket: [...tickets, { name: spare, sites: chosen.length === 0 ? sites : chosen }],
    service: [...services, service],
  }
}

/** `id`: of the first node of a new site. */
export function withOtherSite(tables: Tables, id: number): Tables {
  const [sites, nodes] = [listOf(tables, "site"), listOf(tables, "node")]
  const ticket = ticketsOf(tables)
  if (sites.some(({ name }) => name === extraSite))
    return {
      ...tables,
      ticket,
      site: sites.filter(({ name }) => name !== extraSite),
      node: nodes.filter(({ site }) => site !== extraSite),
    }
  const links = (nodes[0]?.links as readonly string[] | undefined)?.length ?? 1
  return {
    ...tables,
    ticket,
    site: [...sites, { name: extraSite }],
    node: [...nodes, nodeTable(id, extraSite, links, true)],
  }
}

export function withOtherWitness({ witness, ...tables }: Tables): Tables {
  const site = listOf(tables, "site").map(({ tie_breaker: _, policy, ...rest }) => rest)
  return witness === undefined ? { ...tables, site, witness: witnessTable() } : { ...tables, site }
}
