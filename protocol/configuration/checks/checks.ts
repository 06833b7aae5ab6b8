/**
 * What must hold between the keys and tables of a cluster configuration (SPEC C, T, V, WD). Each check notes
 * its errors and looks only at fields that could be read, so that one mistake is reported once.
 */
import { bounds } from "../bounds.ts"
import { replicatedDisk } from "../cluster.ts"
import { describe } from "../errors.ts"
import { type Draft, timingKeys } from "../keys.ts"
import { settingProblem } from "../postgresql.ts"
import { profiles } from "../profiles.ts"
import { has, refuse } from "../schema.ts"
import { leaseTooShort, spareTimings } from "../spare-links.ts"
import { checkAddresses } from "./reachability.ts"
import {
  checkReferences,
  checkUnique,
  namesOf,
  nodesOfTicket,
  type Occurrence,
  refuseRepeated,
} from "./references.ts"
import { sparesOf } from "./spare-checks.ts"
import { brokenTimingRules, passTooShort, timingsFrom } from "./timings.ts"

type SiteDraft = Draft["sites"][number]
type NodeDraft = Draft["nodes"][number]
type ServiceDraft = Draft["services"][number]
type ResourceDraft = ServiceDraft["resources"][number]

export function checkDraft(draft: Draft): void {
  checkUnique(draft)
  checkReferences(draft)
  checkSites(draft)
  checkAddresses(draft)
  refuseRepeated(draft.services.flatMap(({ resources }) => resources.flatMap(floating)))
  for (const service of draft.services) {
    checkProof(service)
    checkWatchdogs(draft, service)
    checkRestarts(service)
    checkReplicas(service)
    checkReplicatedAgent(draft, service)
    checkAlone(draft, service)
    checkClone(service)
    checkCompanions(draft, service)
    checkSettings(service)
  }
  checkLinkThresholds(draft)
  checkTimings(draft)
}

function checkSites(draft: Draft): void {
  const sites = namesOf(draft.sites)
  // A node whose site could not be read or is unknown may belong to a site that seems to have none.
  const allPlaced =
    draft.nodes.length > 0 && draft.nodes.every(({ site }) => site !== undefined && sites.includes(site))
  for (const site of draft.sites.filter((each) => each.name !== undefined)) {
    const nodes = draft.nodes.filter((node) => node.site === site.name)
    if ((nodes.length < 1 && allPlaced) || nodes.length > bounds.nodesPerSite) {
      const expected = `expected 1 to ${bounds.nodesPerSite} [[node]] tables with this site`
      refuse(site.table, "name", `found ${nodes.length}, ${expected}`)
    }
    checkVotes(draft, site, nodes)
  }
}

function checkVotes(draft: Draft, site: SiteDraft, nodes: readonly NodeDraft[]): void {
  const witness = has(draft.table, "witness")
  if (has(site.table, "witness_url") && !witness) {
    refuse(site.table, "witness_url", "found without a [witness] table, expected one beside it")
  }
  if (site.policy === "last-man-standing" && !witness) {
    refuse(
      site.table,
      "policy",
      '[V8] found "last-man-standing" without a [witness] table, expected "split", because no witness can vouch for the last node',
    )
  }
  if (site.tieBreaker === undefined) return
  const votes = nodes.reduce((sum, node) => sum + (node.votes ?? 0), 0)
  if (witness) {
    refuse(
      site.table,
      "tie_breaker",
      "[V7] found together with a [witness] table, expected only one of the two, because the witness breaks ties",
    )
  }
  if (nodes.every((node) => node.votes !== undefined) && votes % 2 === 1) {
    refuse(
      site.table,
      "tie_breaker",
      `[V7] found at a site with ${votes} votes, expected only with an even number, because an odd number has no ties`,
    )
  }
  const elsewhere = draft.nodes.find((node) => node.name === site.tieBreaker && node.site !== site.name)
  if (elsewhere !== undefined) {
    refuse(
      site.table,
      "tie_breaker",
      `[V7] found ${describe(site.tieBreaker)} of site ${elsewhere.site ?? "unknown"}, expected a node of this site`,
    )
  }
}

function checkProof({ table, proof, resources }: ServiceDraft): void {
  const declared = has(table, "self_lease_margin_ms")
  if (proof === "self-lease" && !declared) {
    refuse(
      table,
      "self_lease_margin_ms",
      'missing, expected with proof = "self-lease": the time after the end of the lease when the service has surely stopped to act',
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
  const isGated = resources.some(({ kind }) => kind === undefined || kind === "ip" || kind === "postgresql")
  if (proof === "gate" && !isGated && has(table, "proof")) {
    refuse(
      table,
      "proof",
      'found "gate" without a resource of kind "ip", expected one, because the gate is for floating addresses',
    )
  }
}

/** An address is gated for one service, so it is in the file once. */
function floating(resource: ResourceDraft): readonly Occurrence[] {
  if (resource.kind !== "ip") return []
  return [
    {
      table: resource.table,
      path: ["address"],
      others: "no other resource",
      value: resource.address?.address,
    },
  ]
}

/** A node without a watchdog cannot prove by a reset that the service has ended there. */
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
 * A node on which the service is to be restarted must not be a node that the service has left because of its
 * failures.
 */
function checkRestarts({ migrationThreshold, resources }: ServiceDraft): void {
  if (migrationThreshold === undefined) return
  for (const { table, restartLimit } of resources) {
    if (restartLimit === undefined || restartLimit < migrationThreshold) continue
    const figures = `${restartLimit} < ${migrationThreshold} is false`
    refuse(table, "restart_limit", `[C14] restart_limit < migration_threshold: ${figures}`)
  }
}

/** Agents that promote do not say which replicas receive what. Redis and DRBD are asked themselves. */
const replicatedAgents = ["ocf:heartbeat:redis", replicatedDisk]

/** The first resource has the data. The others, for example an address, go with the primary. */
function checkReplicas({ table, replicas, resources }: ServiceDraft): void {
  const [first, ...others] = resources
  for (const each of replicas === true ? others : resources) {
    if (has(each.table, "replica"))
      refuse(
        each.table,
        "replica",
        "[C16] found here, expected only in the first resource with replicas = true",
      )
  }
  for (const each of replicas === true ? others : resources) {
    if (each.kind === "postgresql")
      refuse(
        each.table,
        "kind",
        '[C16] found "postgresql", expected only in the first resource with replicas = true',
      )
  }
  if (replicas !== true) {
    for (const key of ["synchronous", "patience_ms", "alone", "other_sites"])
      if (has(table, key)) refuse(table, key, "[C16] found here, expected only with replicas = true")
    return
  }
  const isReplicatedAgent =
    first?.kind === "ocf" && (first.agent === undefined || replicatedAgents.includes(first.agent))
  const hasReplicas =
    isReplicatedAgent ||
    first?.kind === "postgresql" ||
    (first?.kind === "command" && has(first.table, "replica"))
  if (first?.kind !== undefined && !hasReplicas) {
    const kinds = `"postgresql", "ocf" with the agent ${replicatedAgents.join(" or ")}, or "command" with the key replica`
    const expected = `expected a first resource of kind ${kinds}`
    refuse(table, "replicas", `[C16] found true, ${expected}`)
  }
}

/** Other software gets no order to hold writes, and at a site with too few nodes they would wait for ever. */
function checkAlone(draft: Draft, { table, replicas, alone, ...service }: ServiceDraft): void {
  if (replicas !== true || alone !== "wait") return
  const { nodes, ticket, synchronous: needed = 1, resources } = service
  const [first] = resources
  if (first?.kind !== undefined && first.kind !== "postgresql")
    refuse(table, "alone", '[C16] found "wait", expected a first resource of kind "postgresql"')
  const able = nodesOfTicket(draft, ticket).filter(({ name }) => nodes?.includes(name) ?? true)
  for (const site of new Set(able.map((node) => node.site))) {
    const { length: count } = able.filter((node) => node.site === site || service.otherSites === "in-sync")
    const found = `found "wait" with ${count} node${count === 1 ? "" : "s"} at site ${site}`
    if (count <= needed) refuse(table, "alone", `[C16] ${found}, expected more than ${needed}`)
  }
}

/** Their replicas follow no primary of another site, which is reached in another way. */
function checkReplicatedAgent(
  draft: Draft,
  { table, replicas, ticket, nodes, proof, resources }: ServiceDraft,
): void {
  const [first] = resources
  if (replicas !== true || first?.kind !== "ocf") return
  const sites = draft.tickets.find(({ name }) => name === ticket)?.sites ?? namesOf(draft.sites)
  if (sites.length > 1)
    refuse(table, "replicas", `[C16] found true with ${sites.length} sites, expected a ticket of one site`)
  if (first.agent !== replicatedDisk) return
  const { length: count } = nodes ?? nodesOfTicket(draft, ticket)
  if (count !== 2) refuse(table, "nodes", `[C16] found ${count}, expected 2, because DRBD 8.4 has two nodes`)
  if (proof !== undefined && proof !== "gate")
    refuse(table, "proof", `[C16] found "${proof}", expected "gate" with the agent ${replicatedDisk}`)
}

/** Keys of a service that runs on one node at a time. */
const singleKeys = [
  ...["ticket", "mode", "proof", "self_lease_margin_ms", "migration_threshold", "failure_timeout_s"],
  ...["anti_affinity", "after", "only_with", "failback_after_s", "replicas"],
]

function checkClone({ table, clone, resources }: ServiceDraft): void {
  if (clone !== true) return
  for (const key of singleKeys.filter((each) => has(table, each)))
    refuse(table, key, "[C19] found with clone = true, which is for services that run on all their nodes")
  for (const resource of resources) {
    if (resource.kind === "ip" || resource.kind === "postgresql") {
      const expected = "expected another service for it, with the key only_with"
      refuse(resource.table, "kind", `[C19] found "${resource.kind}" in a clone, ${expected}`)
    }
    if (has(resource.table, "restart_limit"))
      refuse(resource.table, "restart_limit", "[C19] found in a clone, which always restarts where it failed")
  }
}

/** A service that could go nowhere. */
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
      refuse(service.table, "only_with", `[C19] found ${name}, which anti_affinity keeps apart from it`)
    if (!nodesOf(companion).some((node) => own.includes(node)))
      refuse(
        service.table,
        "only_with",
        `[C19] found ${name}, which runs on none of the nodes of this service`,
      )
  }
}

/** Settings with which a replica could lose writes, or could not take over. */
function checkSettings({ resources }: ServiceDraft): void {
  for (const resource of resources) {
    if (resource.kind !== "postgresql") continue
    for (const [name, value] of Object.entries(resource.settings ?? {})) {
      const problem = settingProblem(name, value)
      if (problem !== undefined) refuse(resource.table, "settings", `[C17] ${problem}`)
    }
  }
}

function checkLinkThresholds({ links }: Draft): void {
  if (links?.jitter === undefined || links.jitterCritical === undefined) return
  if (links.jitter <= links.jitterCritical) return
  refuse(
    links.table,
    has(links.table, "jitter_critical_ms") ? "jitter_critical_ms" : "jitter_ms",
    `[C11] found jitter_ms = ${links.jitter} and jitter_critical_ms = ${links.jitterCritical}, expected jitter_critical_ms not below jitter_ms`,
  )
}

/**
 * An error stands at the first key of its rule that the file sets, or at `[timings]` if the profile alone
 * breaks the rule.
 */
function checkTimings(draft: Draft): void {
  if (draft.profile === undefined) return
  const timings = timingsFrom(profiles[draft.profile], draft.timings)
  const read: Readonly<Record<string, unknown>> = draft.timings ?? {}
  const written = Object.entries(timingKeys).filter(
    ([, { name }]) => draft.timings !== undefined && has(draft.timings.table, name),
  )
  const wrong = written.filter(([field]) => read[field] === undefined).map(([, { name }]) => name)
  const names = written.map(([, { name }]) => name)
  const refuseFor = (keys: readonly string[], message: string) => {
    if (keys.some((key) => wrong.includes(key))) return
    const blamed = keys.find((key) => names.includes(key))
    refuse(draft.table, ["timings", ...(blamed === undefined ? [] : [blamed])], message)
  }
  const tooShort = passTooShort(timings, largestSite(draft))
  if (tooShort !== undefined) refuseFor(["pass_ms"], tooShort)
  for (const { rule, message } of brokenTimingRules(timings)) refuseFor(rule.keys, message)
  for (const { name } of draft.sites) {
    const nodes = draft.nodes.filter(({ site }) => site === name).map((node) => ({ spares: sparesOf(node) }))
    const overSpares = spareTimings(timings, nodes)
    const problem = overSpares && leaseTooShort(timings, overSpares)
    if (problem !== undefined) refuseFor(["lease_ms"], problem)
  }
  if (wrong.includes("lease_ms")) return
  for (const { watchdog } of draft.nodes) {
    if (watchdog?.timeout === undefined || watchdog.timeout >= 3 * timings.lease) continue
    const figures = `${watchdog.timeout} >= 3 * ${timings.lease} is false`
    refuse(watchdog.table, "timeout_s", `[WD1] timeout_s * 1000 >= 3 * lease_ms: ${figures}`)
  }
}

/**
 * The number of nodes in the largest ring, because one ring is one site. Too many nodes have an error of
 * their own.
 */
function largestSite({ sites, nodes }: Draft): number {
  const sizes = sites.map(({ name }) => nodes.filter((node) => node.site === name).length)
  return Math.min(bounds.nodesPerSite, Math.max(0, ...sizes))
}
