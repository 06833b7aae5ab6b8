/** If a site reports a service as stopped on all its members, they need no fencing for it (SPEC S2.6). */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { viewStanding } from "../../../../protocol/configuration/votes.ts"
import { after, type Instant, millis, type NodeId } from "../../../../protocol/units.ts"
import type { SiteMessage } from "../../link/site-messages.ts"
import { hasQuorum } from "../../quorum/rights.ts"
import { haveSameConfiguration, markOf } from "../../ring/marks.ts"
import { memoized } from "../../step/derived.ts"
import { isPresentElsewhere, siteOf } from "../../ticket/in-sync-sites.ts"
import { assignsNothingThrough } from "../../ticket/set-reports.ts"
import type { RemoteSite } from "../../ticket/state.ts"
import { isSplitOff, neededVoters } from "../coordinator/needed-voters.ts"
import { currentAssignment } from "../replicas/sets.ts"
import type { ServiceState } from "../state.ts"
import { findingsOf } from "./findings.ts"

type Heartbeat = SiteMessage & { readonly kind: "heartbeat" }

/** For the coordinator's heartbeat. Services with other fencing methods only have to wait. */
export function clearedServices(node: ServiceState, now: Instant): Heartbeat["cleared"] {
  const stopped = stoppedServices(node, now)
  const entries = [...node.tickets.values()].flatMap((ticket) => {
    const of = node.config.services.flatMap((service, position) =>
      service.ticket === ticket.ticket && stopped.has(service) ? [position] : [],
    )
    return of.length === 0 ? [] : { through: assignsNothingThrough(node, ticket), of }
  })
  return entries.length > 0 && hasQuorum(node, now) && haveSameConfiguration(node) ? entries : undefined
}

const stoppedServices = memoized<ServiceState, ReadonlySet<ServiceConfig>>({
  parts: ({ config, view, ordered }) => [
    config,
    view?.members,
    view?.phases,
    view?.incarnations,
    view?.assigning,
    ordered.services,
  ],
  derive: (node) => ({
    value: new Set(
      node.config.services.filter(
        (service) => service.proof.kind === "operator" && isStoppedHere(node, service),
      ),
    ),
    until: undefined,
  }),
})

/** A start follows its assignment, and is reported only afterwards. */
function isStoppedHere(node: ServiceState, { name, nodes }: ServiceConfig): boolean {
  const { view, ordered } = node
  const record = ordered.services.find(({ service }) => service === name)
  if (view === undefined || record === undefined) return false
  if (view.assigning.has(name) || currentAssignment(record, view) !== undefined) return false
  // A copy that is left alone in maintenance, or keeps coming back, has the phase `stopped` too.
  if (findingsOf(node, name) !== undefined) return false
  // The holder applies the report only to the members that the same heartbeat names (`isCleared`).
  return nodes
    .filter((id) => view.members.includes(id))
    .every((id) => view.phases.get(id)?.get(name)?.phase === "stopped")
}

/** Positions in another configuration may mean other services. */
export function clearedIn(node: ServiceState, { cleared, checksum }: Heartbeat): RemoteSite["cleared"] {
  if (!Array.isArray(cleared) || checksum !== markOf(node).checksum) return undefined
  return new Map(
    node.config.services.flatMap(({ name }, position) => {
      const entry = cleared.find(({ of }) => of.includes(position))
      return entry === undefined ? [] : [[name, entry.through] as const]
    }),
  )
}

/** Of the nodes that block a service: those to power off now, and those whose votes forbid that. */
export function fencingOf(
  node: ServiceState,
  service: ServiceConfig,
  blockers: readonly NodeId[],
  now: Instant,
): { readonly targets: readonly NodeId[]; readonly spared: readonly NodeId[] } {
  const due = blockers.filter((id) => !maySoonBeCleared(node, service, id, now))
  const spared = neededVoters(node, due, now)
  return { targets: due.filter((id) => !spared.includes(id)), spared }
}

/** Time in ms for a site to learn the new ticket epoch and to report, even if it has just started. */
const reportTimeMax = millis(20_000)

/**
 * Whether the node's site is likely to clear it soon. Powering it off could cost the ticket, because its site
 * is a voter (SPEC S15.10). The end of this time needs no wake-up, because the heartbeats cause steps.
 */
export function maySoonBeCleared(
  node: ServiceState,
  service: ServiceConfig,
  id: NodeId,
  now: Instant,
): boolean {
  // In the step that completes the majority, the gain is not recorded yet.
  const gainedAt = node.tickets.get(service.ticket)?.gainedAt ?? now
  const site = node.sites.get(siteOf(node, id) ?? node.self.site)
  if (site === undefined || now >= after(gainedAt, reportTimeMax)) return false
  if (isSplitOff(node, site, now)) return !site.members.includes(id)
  // Only a site with quorum reports.
  if (viewStanding(node.config, site.site, site.members).kind === "minority") return false
  return isPresentElsewhere(node, id) && !site.active.has(service.name)
}
