/**
 * Consistency checks across the keys and tables of a configuration (SPEC C, T, V, WD). Each check records
 * its errors and looks only at fields that could be read, so that one mistake is reported once.
 */

import { bounds } from "../bounds.ts"
import { describe } from "../errors.ts"
import type { Draft, NodeDraft, ServiceDraft } from "../keys.ts"
import { endsWithGate, type Kinds, kindNamedBy, kindsWhere } from "../kind.ts"
import { keysFor } from "../lookup.ts"
import { has, type Keys, refuse } from "../schema.ts"
import { serviceKeys } from "../services.ts"
import { checkMinorResources, checkNeededWhole } from "./minor-resources.ts"
import { checkPointers } from "./pointers.ts"
import { checkPortUses } from "./port-uses.ts"
import { checkAddresses } from "./reachability.ts"
import { checkReferences, checkUnique, namesOf, nodesOfTicket } from "./references.ts"
import { checkIdentities, checkScopes } from "./scopes.ts"
import { checkTimings } from "./timing-refusals.ts"

type SiteDraft = Draft["sites"][number]

export function checkDraft(draft: Draft, kinds: Kinds): void {
  checkUnique(draft)
  checkReferences(draft)
  checkSites(draft)
  checkAddresses(draft)
  checkIdentities(draft, kinds)
  checkPortUses(draft, kinds)
  for (const service of draft.services) {
    checkResources(service)
    checkProof(service, kinds)
    checkScopes(draft, service, kinds)
    checkWatchdogs(draft, service)
    checkRestarts(service)
    checkMinorResources(service, kinds)
    checkNeededWhole(draft, service)
    checkPointers(service, kinds)
    checkReplicas(service, kinds)
    checkOwnRules(draft, service, kinds)
    checkAlone(draft, service, kinds)
    checkClone(service, kinds)
    checkCompanions(draft, service)
  }
  for (const check of draft.checks) checkHealthCheck(check, draft.checks)
  checkLinkThresholds(draft)
  checkTimings(draft, kinds)
}

function checkSites(draft: Draft): void {
  const sites = namesOf(draft.sites)
  // A node whose site could not be read or is unknown may belong to a site that seems to have none.
  const allPlaced =
    draft.nodes.length > 0 && draft.nodes.every(({ site }) => site !== undefined && sites.includes(site))
  for (const site of draft.sites.filter((each) => each.name !== undefined)) {
    const nodes = draft.nodes.filter((node) => node.site === site.name)
    if ((nodes.length < 1 && allPlaced) || nodes.length > bounds.nodesPerSite) {
      const expected = `expected 1 to ${bounds.nodesPerSite}`
      refuse(site.table, "name", `found ${nodes.length} nodes at this site, ${expected}`)
    }
    checkVotes(draft, site, nodes)
  }
}

function checkVotes(draft: Draft, site: SiteDraft, nodes: readonly NodeDraft[]): void {
  const witness = has(draft.table, "witness")
  if (has(site.table, "witness_url") && !witness) {
    refuse(site.table, "witness_url", "found without a [witness] table, expected only together with one")
  }
  if (site.policy === "last-man-standing" && !witness) {
    refuse(
      site.table,
      "policy",
      'found "last-man-standing" without a [witness] table, expected "split", because the last node needs the vote of a witness [V8]',
    )
  }
  if (site.tieBreaker === undefined) return
  const votes = nodes.reduce((sum, node) => sum + (node.votes ?? 0), 0)
  if (witness) {
    refuse(
      site.table,
      "tie_breaker",
      "found together with a [witness] table, expected only one of the two, because the witness breaks ties [V7]",
    )
  }
  if (nodes.every((node) => node.votes !== undefined) && votes % 2 === 1) {
    refuse(
      site.table,
      "tie_breaker",
      `found at a site with ${votes} votes, expected only with an even number, because an odd number has no ties [V7]`,
    )
  }
  const elsewhere = draft.nodes.find((node) => node.name === site.tieBreaker && node.site !== site.name)
  if (elsewhere !== undefined) {
    refuse(
      site.table,
      "tie_breaker",
      `found ${describe(site.tieBreaker)} of site ${elsewhere.site ?? "unknown"}, expected a node of this site [V7]`,
    )
  }
}

function checkResources({ table, clone, replicas }: ServiceDraft): void {
  if (has(table, "resource") || (clone !== true && replicas !== true)) return
  const key = clone === true ? "clone" : "replicas"
  refuse(table, "resource", `missing, expected a [[service.resource]] table with ${key} = true`)
}

function checkProof({ table, proof, resources }: ServiceDraft, kinds: Kinds): void {
  const declared = has(table, "self_lease_margin_ms")
  if (proof === "self-lease" && !declared && has(table, "resource")) {
    refuse(
      table,
      "self_lease_margin_ms",
      'missing, expected with proof = "self-lease": how long after the lease expires the service is guaranteed to have stopped',
    )
  }
  if (proof !== undefined && proof !== "self-lease" && declared) {
    refuse(
      table,
      "self_lease_margin_ms",
      `found with proof = "${proof}", expected only with proof = "self-lease"`,
    )
  }
  // A resource whose kind could not be read may have been the address.
  const isGated = resources.some((each) => each.kind === undefined || endsWithGate(kindNamedBy(each, kinds)))
  if (proof === "gate" && !isGated && has(table, "proof")) {
    const gated = quoted(kindsWhere(kinds, (kind) => endsWithGate(kind) && !kind.replicas?.isRequired))
    refuse(
      table,
      "proof",
      `found "gate" without a resource of kind ${gated}, but the gate only blocks virtual IPs and ports; add such a resource, or choose another proof`,
    )
  }
}

function quoted(names: readonly string[]): string {
  return names.map((name) => `"${name}"`).join(" or ")
}

/** A node without a watchdog cannot prove by a reset that the service has stopped there. */
function checkWatchdogs(draft: Draft, { table, proof, nodes, ticket }: ServiceDraft): void {
  if (proof !== "watchdog") return
  const able = nodes ?? nodesOfTicket(draft, ticket).map(({ name }) => name)
  const without = draft.nodes.filter(({ name, table: node }) => able.includes(name) && !has(node, "watchdog"))
  if (without.length === 0) return
  const names = without.map(({ name }) => name).join(", ")
  refuse(
    table,
    "proof",
    `found "watchdog", expected a watchdog on each node of the service; missing on ${names}`,
  )
}

/**
 * The restart limit must be reached before the migration threshold, or the service would be restarted on a
 * node that it has to leave.
 */
function checkRestarts({ clone, migrationThreshold, resources }: ServiceDraft): void {
  if (clone === true || migrationThreshold === undefined) return
  for (const { table, restartLimit } of resources) {
    if (restartLimit === undefined || restartLimit < migrationThreshold) continue
    const problem = `restart_limit must be below the service's migration_threshold of ${migrationThreshold}`
    refuse(
      table,
      "restart_limit",
      `${problem}. Set restart_limit = ${migrationThreshold - 1}, or raise migration_threshold [C14]`,
    )
  }
}

/** The first resource holds the data. The others, for example an address, follow the primary. */
function checkReplicas({ table, clone, replicas, resources }: ServiceDraft, kinds: Kinds): void {
  const [first, ...others] = resources
  const ownKeys = new Set(Object.values(kinds).flatMap((kind) => kind.replicas?.ownKeys ?? []))
  for (const each of replicas === true ? others : resources) {
    const expected = "expected only in the first resource of a service with replicas = true"
    for (const key of ownKeys)
      if (has(each.table, key)) refuse(each.table, key, `found in this resource, ${expected} [C16]`)
    if (kindNamedBy(each, kinds)?.replicas?.isRequired)
      refuse(each.table, "kind", `found "${each.kind}", ${expected} [C16]`)
  }
  if (replicas !== true) {
    // In a clone, these keys have an error of their own.
    if (clone === true) return
    for (const key of ["synchronous", "patience_ms", "max_lag_ms", "alone", "other_sites"])
      if (has(table, key))
        refuse(table, key, "found in a service without replicas, expected only with replicas = true [C16]")
    return
  }
  if (first?.kind === undefined) return
  const support = kindNamedBy(first, kinds)?.replicas
  if (support !== undefined && (support.condition?.holds(first) ?? true)) return
  refuse(table, "replicas", `found true, expected a first resource of kind ${replicatedKinds(kinds)} [C16]`)
}

/** The generic kinds come first in `kinds`, and are suggested last. */
function replicatedKinds(kinds: Kinds): string {
  const [last, ...others] = Object.entries(kinds).flatMap(([name, { replicas }]) =>
    replicas === undefined ? [] : [`"${name}" ${replicas.condition?.text ?? ""}`.trimEnd()],
  )
  return [...others.reverse(), `or ${last}`].join(", ")
}

/** Other software cannot be made to block writes, and a site with too few nodes would block forever. */
function checkAlone(draft: Draft, { table, replicas, alone, ...service }: ServiceDraft, kinds: Kinds): void {
  if (replicas !== true || alone !== "wait") return
  const { nodes, ticket, synchronous: needed = 1, resources } = service
  const blocking = kindsWhere(kinds, (kind) => kind.replicas?.canBlockWrites)
  const [first] = resources
  if (first?.kind !== undefined && !blocking.includes(first.kind))
    refuse(table, "alone", `found "wait", expected a first resource of kind ${quoted(blocking)} [C16]`)
  const able = nodesOfTicket(draft, ticket).filter(({ name }) => nodes?.includes(name) ?? true)
  for (const site of new Set(able.map((node) => node.site))) {
    const { length: count } = able.filter((node) => node.site === site || service.otherSites === "in-sync")
    const found = `found "wait" with ${count} node${count === 1 ? "" : "s"} at site ${site}`
    if (count <= needed)
      refuse(
        table,
        "alone",
        `${found}, expected at least ${needed + 1} nodes, because writes would wait forever; add a node, or set alone = "go-on" [C16]`,
      )
  }
}

function checkOwnRules(draft: Draft, service: ServiceDraft, kinds: Kinds): void {
  const { table, replicas, ticket, nodes, proof, resources } = service
  const sites = draft.tickets.find(({ name }) => name === ticket)?.sites ?? namesOf(draft.sites)
  const { length: nodeCount } = nodes ?? nodesOfTicket(draft, ticket)
  const context = { table, proof, siteCount: sites.length, nodeCount }
  for (const [index, resource] of resources.entries())
    kindNamedBy(resource, kinds)?.check(resource, {
      ...context,
      isReplicated: replicas === true && index === 0,
    })
}

function checkClone({ table, clone, resources }: ServiceDraft, kinds: Kinds): void {
  if (clone !== true) return
  const keys = serviceKeys(kinds)
  for (const { name, inClones } of Object.values<Keys[string]>(keys))
    if (!inClones && has(table, name))
      refuse(
        table,
        name,
        "this key does not apply to a clone, which runs on all its nodes at once; remove the key, or clone = true [C19]",
      )
  for (const resource of resources) {
    if (kindNamedBy(resource, kinds)?.mayBeCloned === false) {
      const expected =
        "but this kind must run on one node at a time; move the resource to a separate service, and name the clone in only_with of that service"
      refuse(resource.table, "kind", `found "${resource.kind}" in a clone, ${expected} [C19]`)
    }
    const own = keysFor(keys.resources.value.tables?.groups ?? [], resource)
    for (const { name, inClones = true } of Object.values(own))
      if (!inClones && has(resource.table, name))
        refuse(
          resource.table,
          name,
          "found in a clone, expected only in a service that runs on one node [C19]",
        )
  }
}

/** Rejects a service that `only_with` leaves no node to run on. */
function checkCompanions(draft: Draft, service: ServiceDraft): void {
  const nodesOf = ({ nodes, ticket, clone }: ServiceDraft) =>
    nodes ?? (clone === true ? draft.nodes : nodesOfTicket(draft, ticket)).map(({ name }) => name)
  const own = nodesOf(service)
  for (const name of service.onlyWith ?? []) {
    const companion = draft.services.find((each) => each.name === name)
    if (name === undefined || companion === undefined) continue
    const isApart =
      service.antiAffinity?.includes(name) || companion.antiAffinity?.some((each) => each === service.name)
    if (isApart)
      refuse(
        service.table,
        "only_with",
        `found ${name}, which anti_affinity keeps apart from this service [C19]`,
      )
    if (!nodesOf(companion).some((node) => own.includes(node)))
      refuse(
        service.table,
        "only_with",
        `found ${name}, which runs on none of the nodes of this service [C19]`,
      )
  }
}

function checkHealthCheck(
  { table, isWatched, anyOf, stoppedBy }: Draft["checks"][number],
  all: Draft["checks"],
): void {
  const [first, second] = ["run", "disk", "file", "any_of", "stopped_by"].filter((key) => has(table, key))
  if (first === undefined) refuse(table, "run", "found none of run, disk and file, expected one of them")
  for (const name of anyOf ?? [])
    if (!all.some((other) => other.name === name && !has(other.table, "any_of")))
      refuse(table, "any_of", `found ${name}, expected the name of a check without any_of`)
  for (const name of stoppedBy ?? [])
    if (!all.some((other) => other.name === name && other.hasStandIn))
      refuse(table, "stopped_by", `found ${name}, expected the name of a check with keepalived = true`)
  if (second !== undefined)
    refuse(table, second, `found together with ${first}, expected only one of the two`)
  const companions = { full_percent: "disk", max_age_s: "file", file: "max_age_s", keepalived: "run" }
  for (const [key, needed] of Object.entries(companions))
    if (has(table, key) && !has(table, needed))
      refuse(table, key, `found without ${needed}; add ${needed}, or remove ${key}`)
  if (has(table, "nodes") && isWatched === false)
    refuse(table, "nodes", "found without watch = true; add watch = true, or remove nodes")
}

function checkLinkThresholds({ links }: Draft): void {
  if (links?.jitter === undefined || links.jitterCritical === undefined) return
  if (links.jitter <= links.jitterCritical) return
  refuse(
    links.table,
    has(links.table, "jitter_critical_ms") ? "jitter_critical_ms" : "jitter_ms",
    `jitter_critical_ms must not be below jitter_ms. Set jitter_critical_ms = ${links.jitter} or more [C11]`,
  )
}
