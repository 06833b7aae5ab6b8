/** Rules for resources with `sites` or `nodes` (SPEC C23), and for values that resources may not share. */
import type { Draft, ServiceDraft } from "../keys.ts"
import { endsWithGate, isPointer, type Kinds, kindNamedBy } from "../kind.ts"
import { has, refuse } from "../schema.ts"
import { appliesTo } from "../scope.ts"
import { namesOf, nodesOfTicket, refuseRepeated } from "./references.ts"

type ResourceDraft = ServiceDraft["resources"][number]

export function checkScopes(draft: Draft, service: ServiceDraft, kinds: Kinds): void {
  const { table, resources, replicas, proof } = service
  for (const [index, resource] of resources.entries()) {
    const [key, other] = scopeKeysOf(resource)
    if (key === undefined) continue
    if (replicas === true && index === 0)
      refuse(
        resource.table,
        key,
        "found in the first resource with replicas = true, expected only in later ones, because the data is on every node of the service [C23]",
      )
    else if (other !== undefined)
      refuse(resource.table, other, `found together with ${key}, expected only one of the two [C23]`)
  }
  if (!resources.some(hasScopeKey) || !resources.every((each) => isScopeValid(draft, each))) return
  const nodes = nodesOfService(draft, service)
  const without = (wanted: readonly ResourceDraft[]) =>
    namesOf(nodes.filter((node) => !wanted.some((each) => appliesTo(each, node))))
  const advice =
    "add a resource for these nodes, include them in `sites` or `nodes` of a resource, or remove them from the service's `nodes`"
  const empty = without(resources.filter((each) => !isPointer(each, kinds)))
  if (empty.length > 0) {
    const expected = "expected one on each node of the service"
    refuse(table, "resource", `found no resource for ${empty.join(", ")}, ${expected}: ${advice} [C23]`)
    return
  }
  // A resource whose kind could not be read may have been the address.
  const gated = resources.filter((each) => each.kind === undefined || endsWithGate(kindNamedBy(each, kinds)))
  const ungated = without(gated)
  // A service without any gated resource has an error of its own.
  if (proof !== "gate" || gated.length === 0 || ungated.length === 0) return
  refuse(
    table,
    has(table, "proof") ? "proof" : "resource",
    `found no virtual IP, port or database for ${ungated.join(", ")}, expected one on each node with proof = "gate", because nothing else stops the service there: ${advice} [C23]`,
  )
}

/**
 * Sites may have the same private addresses, so resources may share a value if `sites` or `nodes` keeps them
 * at different sites. Without these keys they never may, because older agents would refuse the file.
 */
export function checkIdentities(draft: Draft, kinds: Kinds): void {
  for (const [name, kind] of Object.entries(kinds)) {
    const occurrences = draft.services.flatMap((service) =>
      service.resources.flatMap((resource) => {
        if (resource.kind !== name) return []
        const { table } = resource
        const others = hasScopeKey(resource) ? "no other resource at the same site" : "no other resource"
        return kind
          .identities(resource)
          .map((identity) => ({ ...identity, table, others, service, resource }))
      }),
    )
    const nodesOf = ({ service, resource }: (typeof occurrences)[number]) =>
      nodesOfService(draft, service).filter((node) => appliesTo(resource, node))
    refuseRepeated(occurrences, (a, b) => {
      if (!hasScopeKey(a.resource) && !hasScopeKey(b.resource)) return true
      if (!isScopeValid(draft, a.resource) || !isScopeValid(draft, b.resource)) return false
      // Only the owner sets a pointer.
      if (a.service === b.service && kind.endsWith === "next-owner")
        return nodesOf(a).some((node) => appliesTo(b.resource, node))
      const sites = new Set(nodesOf(a).map(({ site }) => site))
      return nodesOf(b).some(({ site }) => sites.has(site))
    })
  }
}

export function nodesOfService(draft: Draft, { clone, ticket, nodes }: ServiceDraft): Draft["nodes"] {
  const able = clone === true ? draft.nodes : nodesOfTicket(draft, ticket)
  return able.filter(({ name }) => nodes?.includes(name) ?? true)
}

function scopeKeysOf({ table }: ResourceDraft): readonly string[] {
  return ["sites", "nodes"].filter((key) => has(table, key))
}

function hasScopeKey(resource: ResourceDraft): boolean {
  return scopeKeysOf(resource).length > 0
}

/** An invalid scope has an error of its own, and nothing is concluded from it. */
function isScopeValid(draft: Draft, resource: ResourceDraft): boolean {
  const [key, other] = scopeKeysOf(resource)
  if (key === undefined) return true
  const names: readonly (string | undefined)[] = resource.sites ?? resource.nodes ?? []
  const known: readonly (string | undefined)[] = namesOf<string>(key === "sites" ? draft.sites : draft.nodes)
  return other === undefined && names.length > 0 && names.every((name) => known.includes(name))
}
