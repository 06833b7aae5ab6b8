/**
 * Whether this site would take over a service if the site that holds its ticket were lost now (SPEC S31). No
 * right depends on it.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { winsTicket } from "../../../../protocol/configuration/votes.ts"
import { gradeOf } from "../../../../protocol/proof-sheet/grade.ts"
import type { Instant, ServiceName, SiteId } from "../../../../protocol/units.ts"
import { versionWith } from "../../link/session.ts"
import type { NotReadyCause, StandbyEntries, Takeover, WitnessPath } from "../../link/standby-report.ts"
import { outageOfSites } from "../../quorum/path-dependencies.ts"
import { hasQuorum } from "../../quorum/rights.ts"
import { witnessDoubt, witnessTrouble } from "../../quorum/witness-trouble.ts"
import { haveSameConfiguration } from "../../ring/marks.ts"
import { memoized } from "../../step/derived.ts"
import { nameOf } from "../../step/step.ts"
import { isHeard, siteOf } from "../../ticket/in-sync-sites.ts"
import { unableToStore } from "../../ticket/reports/disks.ts"
import { takeoverAt, unableToStoreAt } from "../../ticket/reports/standby-reports.ts"
import { holdsTicket, needsTicket } from "../../ticket/votes.ts"
import { endsOfPauses } from "../coordinator/failures.ts"
import { nextTimedChange, placementInputs } from "../coordinator/inputs.ts"
import { type ExcludedNode, excludedText, reasonClause, reasonText } from "../coordinator/reasons.ts"
import { unfenceableElsewhere } from "../grade.ts"
import { heldBack, readinessHere, sitesOfTicket } from "../replicas/readiness.ts"
import type { ServiceState } from "../state.ts"
import { hypothesisOf } from "./hypothesis.ts"
import type { Outcome } from "./plan.ts"
import { planOf } from "./plan.ts"

export interface StandbySite {
  readonly readiness: "ready" | "not-ready" | "unknown"
  /** Left out if the site is ready. */
  readonly reason?: string
  /** The node that would start the service. Left out unless the site is ready, and for replicas. */
  readonly node?: string
  /** It is not ready because of the configuration, so there is nothing to repair. Left out otherwise. */
  readonly by_design?: true
}

export type Takeovers = ReadonlyMap<ServiceName, Takeover>

/** Covers the services that may run at this site, and whose ticket it does not hold. */
export function takeoversHere(node: ServiceState, now: Instant): Takeovers {
  const { self, view } = node
  const away = node.config.services.filter(({ ticket, nodes }) => {
    const state = node.tickets.get(ticket)
    if (state === undefined || !needsTicket(node, ticket) || holdsTicket(node, state, now)) return false
    return (
      sitesOfTicket(node, ticket).includes(self.site) && nodes.some((id) => siteOf(node, id) === self.site)
    )
  })
  if (away.length === 0 || view === undefined) return new Map()
  const tickets = away.map(({ ticket }) => ticket)
  const { outcomes } = planOf(hypothesisOf(node, view, now), [{ kind: "gain-tickets", tickets }])
  return new Map(away.map((each) => [each.name, takeoverOf(node, each, outcomes.get(each.name), now)]))
}

function takeoverOf(
  node: ServiceState,
  service: ServiceConfig,
  outcome: Outcome | undefined,
  now: Instant,
): Takeover {
  const held = heldBack(node, service, now)
  if (held !== undefined) return { readiness: "not-ready", cause: held.cause, reason: held.reason }
  const unfenced =
    outcome?.kind === "starts" && !outcome.unreachable ? unfenceableElsewhere(node, service) : undefined
  if (unfenced !== undefined) return { readiness: "not-ready", cause: "no-fencing", reason: unfenced }
  return takeoverBy(outcome, node.self.site)
}

export function takeoverBy(outcome: Outcome | undefined, site: SiteId): Takeover {
  if (outcome === undefined) return { readiness: "unknown", reason: `it is still stopping at ${site}` }
  if (outcome.kind === "starts") {
    if (outcome.unreachable !== undefined)
      return { readiness: "not-ready", cause: "unreachable", reason: outcome.unreachable }
    return outcome.doubt === undefined
      ? { readiness: "ready", node: outcome.node }
      : { readiness: "unknown", node: outcome.node, reason: outcome.doubt }
  }
  const { reason } = outcome
  if ("excluded" in reason)
    return { readiness: "not-ready", cause: causeOf(reason.excluded), reason: excludedText(reason.excluded) }
  return reason.code === "starts-after"
    ? { readiness: "not-ready", cause: "prerequisite", reason: reasonClause(reason) }
    : { readiness: "unknown", reason: reasonText(reason) }
}

function causeOf(excluded: readonly ExcludedNode[]): NotReadyCause {
  const codes = excluded.map(({ code }) => code)
  if (codes.includes("unable") || codes.includes("check-fails") || codes.includes("check-pending"))
    return "unable"
  if (codes.includes("standby")) return "standby"
  if (codes.includes("colocation")) return "prerequisite"
  return codes.every((code) => code === "anti-affinity") ? "placement-rule" : "no-node"
}

function witnessPathHere(node: ServiceState): WitnessPath {
  const members = node.view?.members ?? []
  const holders = [...node.sites.values()].filter(({ bound }) => [...bound.values()].some(({ held }) => held))
  const outage = outageOfSites(
    node,
    holders.map(({ site }) => site),
  )
  const trouble = witnessTrouble(node, members, outage)
  if (trouble !== undefined) return { state: "failing", reason: trouble }
  const doubt = witnessDoubt(node, members, outage)
  return doubt === undefined ? { state: "ok" } : { state: "unknown", reason: doubt }
}

/** For the coordinator's heartbeat. */
export function standbyEntries(node: ServiceState, now: Instant): StandbyEntries {
  return {
    services: takeoverEntries(node, now),
    witness: node.config.witness && witnessPathHere(node),
    cannotStore: unableToStore(node),
    recordLost: node.view?.recordLost.length ? node.view.recordLost : undefined,
  }
}

const takeoverEntries = memoized<ServiceState, StandbyEntries["services"]>({
  parts: (node) => [
    ...placementInputs(node),
    hasQuorum(node, node.steppedAt),
    haveSameConfiguration(node),
    node.deadDevices,
    node.fencing,
    node.view?.members.map((id) => versionWith(node.sessions, id)).join(),
  ],
  derive: (node, now) => {
    const takeovers = takeoversHere(node, now)
    const entries = new Map<string, StandbyEntries["services"][number]>()
    for (const [position, { name }] of node.config.services.entries()) {
      const takeover = takeovers.get(name)
      if (takeover === undefined) continue
      const key = JSON.stringify(takeover)
      entries.set(key, { ...takeover, of: [...(entries.get(key)?.of ?? []), position] })
    }
    // A reason may count down the seconds of a pause.
    const isPausing = endsOfPauses(node).some((end) => end > now)
    return { value: [...entries.values()], until: isPausing ? now : nextTimedChange(node, now) }
  },
})

/** What another site reports about the services whose ticket this one holds. */
export function takeoversAt(
  node: ServiceState,
  site: SiteId,
  now: Instant,
): readonly (StandbySite & { readonly service: string })[] {
  return node.config.services.flatMap((service) => {
    const state = node.tickets.get(service.ticket)
    if (state === undefined || !sitesOfTicket(node, service.ticket).includes(site)) return []
    if (!holdsTicket(node, state, now) || !service.nodes.some((id) => siteOf(node, id) === site)) return []
    const takeover = takeoverAt(node, service, site)
    const more =
      takeover.readiness === "ready" ? { node: nameOf(node, takeover.node) } : { reason: takeover.reason }
    return [{ service: service.name, readiness: takeover.readiness, ...more }]
  })
}

const notCovered = (reason: string): StandbySite => ({ ...notReady(reason), by_design: true })
const notReady = (reason: string): StandbySite => ({ readiness: "not-ready", reason })

export const isByDesign = (cause: NotReadyCause): boolean => cause === "manual" || cause === "placement-rule"

/** Adds what depends on `holder`, the other site that has the ticket: the data and the votes. */
export function standbySiteOf(
  node: ServiceState,
  service: ServiceConfig,
  { holder, takeover }: { readonly holder: SiteId; readonly takeover: Takeover },
  now: Instant,
): StandbySite {
  if (takeover.readiness === "not-ready")
    return isByDesign(takeover.cause) ? notCovered(takeover.reason) : notReady(takeover.reason)
  if (service.replicas === true) {
    if (service.otherSites === undefined) return notCovered(`its last writes would be at site ${holder} only`)
    const readiness = readinessHere(node, service, now)
    if (readiness?.kind === "unready") return notReady(readiness.reason)
    if (readiness?.kind !== "ready") return { readiness: "unknown", reason: "no primary is known there" }
  }
  if (gradeOf(node.config, service).takeover.site === undefined)
    return notCovered(`an operator has to confirm that it stopped at site ${holder}`)
  const votes = votesWithout(node, service, holder)
  if (votes.readiness !== "ready") return votes
  if (takeover.readiness === "unknown") return { readiness: "unknown", reason: takeover.reason }
  return service.replicas === true ? votes : { ...votes, node: nameOf(node, takeover.node) }
}

function votesWithout(node: ServiceState, { ticket }: ServiceConfig, holder: SiteId): StandbySite {
  const { config, self } = node
  const voters = sitesOfTicket(node, ticket).filter(
    (site) => site === self.site || (site !== holder && isHeard(node, site) && !unableToStoreAt(node, site)),
  )
  if (winsTicket(config, ticket, voters, false)) return { readiness: "ready" }
  if (!winsTicket(config, ticket, voters, true))
    return notReady(`without site ${holder}, too few votes are left for ticket ${ticket}`)
  const path = witnessPathHere(node)
  if (path.state === "ok") return { readiness: "ready" }
  return { readiness: path.state === "failing" ? "not-ready" : "unknown", reason: path.reason }
}
