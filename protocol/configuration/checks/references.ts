/**
 * Names and other identities in a configuration: what must be unique (SPEC C3) and what must exist (SPEC C4).
 */
import { type ConfigPath, describe, dotted, nearest } from "../errors.ts"
import type { Draft } from "../keys.ts"
import { defaults } from "../profiles.ts"
import { refuse, type Table } from "../schema.ts"

/** The location of a value that must be unique. `undefined` means not set, and is never a duplicate. */
export interface Occurrence {
  readonly table: Table
  readonly path: ConfigPath
  /** For the error: `no other node`. */
  readonly others: string
  readonly value: unknown
}

/** `conflict` decides whether two occurrences of the same value are an error. */
export function refuseRepeated<Each extends Occurrence>(
  occurrences: readonly Each[],
  conflict: (a: Each, b: Each) => boolean = () => true,
): void {
  const seen = new Map<unknown, readonly Each[]>()
  for (const each of occurrences) {
    if (each.value === undefined) continue
    const earlier = seen.get(each.value) ?? []
    const first = earlier.find((other) => conflict(other, each))
    if (first === undefined) {
      seen.set(each.value, [...earlier, each])
      continue
    }
    const where = dotted([...first.table.path, ...first.path])
    refuse(
      each.table,
      each.path,
      `found ${describe(each.value)}, which is already used by ${where}, expected one that ${each.others} has`,
    )
  }
}

export function checkUnique(draft: Draft): void {
  const field = (key: string, others: string, drafts: readonly { readonly table: Table }[]) =>
    refuseRepeated(drafts.map(({ table }) => ({ table, path: [key], others, value: table.fields[key] })))
  field("name", "no other site", draft.sites)
  field("name", "no other node", draft.nodes)
  field("id", "no other node", draft.nodes)
  field("name", "no other ticket", draft.tickets)
  field("name", "no other service", draft.services)
  field("name", "no other check", draft.checks)
  field("name", "no other fence device", draft.fences)
  for (const service of draft.services) field("name", "no other resource of the service", service.resources)
  // Two holders of one key could sign for each other.
  field("public_key", "neither another node nor the witness", [
    ...(draft.witness === undefined ? [] : [draft.witness]),
    ...draft.nodes,
  ])
}

export function checkReferences(draft: Draft): void {
  const sites = namesOf(draft.sites)
  const nodes = namesOf(draft.nodes)
  const services = namesOf(draft.services)
  const clones = namesOf(draft.services.filter(({ clone }) => clone === true))
  for (const node of draft.nodes) refuseUnknown(node.table, ["site"], node.site, sites)
  for (const site of draft.sites) refuseUnknown(site.table, ["tie_breaker"], site.tieBreaker, nodes)
  for (const ticket of draft.tickets) checkNames(ticket.table, "sites", ticket.sites, sites)
  const tickets = draft.tickets.length === 0 ? [defaults.ticket] : namesOf(draft.tickets)
  for (const service of draft.services) {
    const isClone = service.clone === true
    if (!isClone) refuseUnknown(service.table, ["ticket"], service.ticket, tickets)
    const able = isClone ? nodes : namesOf(nodesOfTicket(draft, service.ticket))
    // If the ticket or its sites are unknown, that is the only error: the nodes are compared with all nodes.
    checkNames(service.table, "nodes", service.nodes, able.length === 0 ? nodes : able)
    const others = services.filter((name) => name !== service.name)
    const single = others.filter((name) => !clones.includes(name))
    checkNames(service.table, "anti_affinity", service.antiAffinity, single)
    // A clone has no single start to wait for, except on the service's own node (SPEC S38.4).
    const awaitable = others.filter(
      (name) => single.includes(name) || service.onlyWith?.some((each) => each === name),
    )
    checkNames(service.table, "after", service.after, single.length === 0 ? single : awaitable)
    checkNames(service.table, "only_with", service.onlyWith, others)
    checkChecks(service, draft.checks)
    for (const resource of service.resources) {
      checkNames(resource.table, "sites", resource.sites, sites)
      checkNames(resource.table, "nodes", resource.nodes, nodes)
    }
  }
  checkOrder(draft.services)
  for (const check of draft.checks) checkNames(check.table, "nodes", check.nodes, nodes)
  for (const fence of draft.fences) {
    checkNames(fence.table, "nodes", fence.nodes, nodes)
    const own = (fence.nodes ?? []).flatMap((name) => (name === undefined ? [] : [name]))
    for (const name of Object.keys(fence.plugs)) refuseUnknown(fence.table, ["plugs", name], name, own)
  }
}

function checkChecks({ table, prefer, require }: Draft["services"][number], checks: Draft["checks"]): void {
  for (const [key, names] of Object.entries({ prefer, require })) {
    checkNames(table, key, names, namesOf(checks))
    if (names !== undefined && checks.length === 0)
      refuse(table, key, "found no [[check]] table in the file, expected one for each of these names")
  }
  prefer?.forEach((name, index) => {
    if (name !== undefined && require?.includes(name))
      refuse(
        table,
        ["prefer", index],
        `found ${describe(name)} in require too, expected it in only one of prefer and require`,
      )
  })
}

/**
 * Services that wait for each other would never start. Each cycle is reported at its first service. The
 * real-time process runs this check, so it visits each service once from each start, and not each path.
 */
function checkOrder(services: Draft["services"]): void {
  const awaited = new Map<string | undefined, readonly string[]>(
    services.map(({ name, after = [], onlyWith = [] }) => [
      name,
      [...after, ...onlyWith].flatMap((other) => (other === undefined || other === name ? [] : [other])),
    ]),
  )
  const reported = new Set<string>()
  for (const { name, table, after } of services) {
    const cycle = name === undefined ? undefined : shortestCycle(name, awaited, reported)
    if (cycle === undefined) continue
    for (const member of cycle) reported.add(member)
    const key = after?.some((other) => other === cycle[1]) ? "after" : "only_with"
    refuse(table, key, `found a dependency cycle: ${cycle.join(" waits for ")} [C18]`)
  }
}

/** Breadth-first search for a path from `start` back to it that avoids the services in `avoided`. */
function shortestCycle(
  start: string,
  awaited: ReadonlyMap<string | undefined, readonly string[]>,
  avoided: ReadonlySet<string>,
): readonly string[] | undefined {
  const paths = new Map<string, readonly string[]>(avoided.has(start) ? [] : [[start, [start]]])
  // The loop also visits the entries that it adds.
  for (const [name, path] of paths) {
    for (const next of awaited.get(name) ?? []) {
      if (next === start) return [...path, start]
      if (!paths.has(next) && !avoided.has(next)) paths.set(next, [...path, next])
    }
  }
  return undefined
}

/**
 * The nodes at the sites of a ticket, in file order. Without `[[ticket]]` tables there is one ticket for all
 * sites.
 */
export function nodesOfTicket(draft: Draft, ticket: string | undefined): Draft["nodes"] {
  if (draft.tickets.length === 0) return draft.nodes
  const sites = draft.tickets.find((each) => each.name === ticket)?.sites ?? []
  return draft.nodes.filter((node) => node.site !== undefined && sites.includes(node.site))
}

export function namesOf<Name extends string>(
  drafts: readonly { readonly name: Name | undefined }[],
): readonly Name[] {
  return drafts.flatMap(({ name }) => (name === undefined ? [] : [name]))
}

/** Checks that each name in a list is known and appears only once. */
function checkNames(
  table: Table,
  key: string,
  names: readonly (string | undefined)[] = [],
  known: readonly string[],
): void {
  names.forEach((name, index) => {
    refuseUnknown(table, [key, index], name, known)
  })
  refuseRepeated(
    names.map((value, index) => ({ table, path: [key, index], others: "no other entry of the list", value })),
  )
}

function refuseUnknown(
  table: Table,
  path: ConfigPath,
  name: string | undefined,
  known: readonly string[],
): void {
  // If no names are known at all, the missing tables are the error.
  if (name === undefined || known.length === 0 || known.includes(name)) return
  const near = nearest(name, known)
  const hint = near === undefined ? "" : `; did you mean ${near}?`
  refuse(table, path, `found ${describe(name)}, expected one of ${known.join(", ")}${hint}`)
}
