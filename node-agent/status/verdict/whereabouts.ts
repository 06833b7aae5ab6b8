/** Where the services run, also as seen from a site that does not hold their ticket. */
import type { Whereabouts } from "../../../protocol/verdict.ts"
import type { AtHolder } from "../../core/service/coordinator/at-holder.ts"
import type { StandbySite } from "../../core/service/plan/standby-site.ts"
import { type InstanceNote, primaryDown } from "../../core/step/replica.ts"
import type { NodeStatus } from "../report/status.ts"

type Ticket = NodeStatus["rights"]["mandates"][number]

/**
 * The tickets of services that no site is known to hold. `holder` alone is not enough: it may be left from
 * the witness's last reply, or from this site's vote for itself.
 */
export function lostTickets({ node, rights, services, sites, witness }: NodeStatus): readonly Ticket[] {
  // Only the node that posts for its site learns whether the witness votes for a silent site.
  const mayHaveMissedVote =
    witness.state === "ok" &&
    (witness.reporter ?? node.name) !== node.name &&
    sites.some(({ state }) => state === "silent")
  const isLost = ({ held, holder, holder_heard, pledged_to, vacant = false }: Ticket): boolean => {
    if (holder === undefined) return vacant || !mayHaveMissedVote
    if (held || holder_heard !== false) return false
    if (witness.state === "ok" && holder !== node.site && !vacant) return false
    return !sites.some(({ name, state }) => name === pledged_to && state === "alive")
  }
  return (rights.mandates ?? []).filter(
    (each) => isLost(each) && services.some(({ ticket }) => ticket === each.ticket),
  )
}

/** The other sites at which nodes that this one cannot reach may hold a lost ticket. */
export function possibleHolders(status: NodeStatus, ticket: string | undefined): readonly string[] {
  const { node, peers, sites, witness } = status
  const lost = lostTickets(status).find((each) => each.ticket === ticket)
  // With two sites, the other one would need the witness's vote. Only the node that posts sees that vote,
  // and it tells the other members if the ticket is vacant. A reply from before the silence cannot show
  // the vote.
  const isReplyOld = sites.some(
    ({ state, heard_ms: heard }) =>
      state === "silent" && heard !== undefined && (witness.last_reply_ms ?? 0) > heard,
  )
  const seesVote = witness.reporter === node.name && !isReplyOld
  const knowsVote = witness.state === "ok" && (seesVote || lost?.vacant === true)
  if (lost === undefined || (sites.length === 2 && knowsVote)) return []
  const unreachable = peers.filter(({ state }) => state !== "alive").map(({ site }) => site)
  return sites
    .filter(({ name, state }) => state === "silent" || (state === "alive" && unreachable.includes(name)))
    .map(({ name }) => name)
}

/** The service is considered running while its primary restarts, or is down in maintenance (SPEC RS31). */
export function primaryDownIn({
  replicas,
  owner,
  at_holder,
}: NodeStatus["services"][number]): InstanceNote | undefined {
  return replicas
    ?.flatMap(({ node, notes = [] }) => (at_holder || node === owner ? notes : []))
    .find(({ topic }) => topic === primaryDown)
}

export function whereaboutsIn(status: NodeStatus): readonly Whereabouts[] {
  const lost = lostTickets(status)
  return status.services.map((service): Whereabouts => {
    const { name, ticket, state, down, expected, maintenance, active_site: site, at_holder: held } = service
    if (state === "running" && primaryDownIn(service) === undefined) return { name, runs: "here" }
    // A copy that another site cannot stop must not hide that this site fails to start the service.
    if (down || expected === true) return { name, runs: maintenance ? "maintenance" : "nowhere" }
    if (held !== undefined && held.state !== "running")
      return { name, runs: held.state === "down" ? "nowhere" : held.state }
    if (held !== undefined && primaryDownIn(service) !== undefined)
      return { name, runs: maintenance ? "maintenance" : "nowhere" }
    if (site !== undefined) return { name, runs: "elsewhere", site }
    if (lost.some((each) => each.ticket === ticket)) return { name, runs: "nowhere" }
    // Another site's stop counts only if that site has reported it.
    const isOurs =
      status.rights.mandates?.find((each) => each.ticket === ticket)?.held ?? status.sites.length < 2
    return { name, runs: isOurs && expected === false ? "stopped" : "unknown" }
  })
}

/** One line for each other site that runs services, and for each ticket whose services are not reported. */
export function elsewhereLines({ rights, services }: NodeStatus): readonly string[] {
  const lines = new Map<string, string[]>()
  for (const { name, ticket, active_site: site, standby_site: standby, at_holder: there } of services) {
    const { held, holder } = rights.mandates.find((each) => each.ticket === ticket) ?? {}
    const isAway = standby !== undefined && held === false && holder !== undefined
    if (site === undefined && !isAway) continue
    const reported =
      site === undefined ? `not reported as active by site ${holder}` : `active at site ${site}`
    const place = idleAtHolder(there) ?? reported
    lines.set(place, [...(lines.get(place) ?? []), name])
  }
  return [...lines].map(([place, names]) => `${names.join(", ")}: ${place}`)
}

const idleWords = {
  stopped: "stopped by an operator",
  maintenance: "not running, in maintenance",
  down: "down",
}

/** Undefined if the service runs at the site that holds its ticket, or if that is not known. */
export function idleAtHolder(there: AtHolder | undefined): string | undefined {
  return there === undefined || there.state === "running"
    ? undefined
    : `${idleWords[there.state]} at site ${there.site}`
}

/** Whether this site would take over the services whose ticket it does not hold. */
export function standbysIn(
  { services }: NodeStatus,
  doubt?: string,
): readonly (StandbySite & { readonly service: string })[] {
  return services.flatMap(({ name: service, standby_site: found }) => {
    if (found === undefined) return []
    const standby: StandbySite =
      found.readiness === "ready" && doubt !== undefined ? { readiness: "unknown", reason: doubt } : found
    return { ...standby, service }
  })
}

export function standbyLines(
  standbys: readonly (Pick<StandbySite, "readiness" | "reason"> & { readonly service: string })[],
  notReady = "NOT READY",
): readonly string[] {
  const words = { ready: "ready", "not-ready": notReady, unknown: "not known to be ready" }
  return [...Map.groupBy(standbys, ({ readiness, reason }) => `${readiness} ${reason}`).values()].map(
    (same) => {
      const { readiness = "unknown", reason } = same[0] ?? {}
      const names = same.map(({ service }) => service).join(", ")
      return `${words[readiness]} to take over ${names}${reason === undefined ? "" : `: ${reason}`}`
    },
  )
}
