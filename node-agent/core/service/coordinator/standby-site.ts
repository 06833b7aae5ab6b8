/**
 * Whether this site would take over a service if the site that holds its ticket were lost now. Informational
 * only: no right depends on it.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { isWitnessVoter, ticketMajority } from "../../../../protocol/configuration/votes.ts"
import { gradeOf } from "../../../../protocol/proof-sheet/grade.ts"
import type { Instant, NodeId, SiteId } from "../../../../protocol/units.ts"
import { witnessDoubt, witnessTrouble } from "../../quorum/witness-trouble.ts"
import { obstacleIn } from "../../replicated/cause.ts"
import { nameOf } from "../../step/step.ts"
import { isHeard, siteOf } from "../../ticket/in-sync-sites.ts"
import { heldBack, obstacleOn, readinessHere, sitesOfTicket } from "../replicas/readiness.ts"
import type { ServiceState } from "../state.ts"
import { type Exclusion, excludedText } from "./reasons.ts"

export interface StandbySite {
  readonly readiness: "ready" | "not-ready" | "unknown"
  /** Left out if the site is ready. */
  readonly reason?: string
}

const notReady = (reason: string): StandbySite => ({ readiness: "not-ready", reason })

/** `holder` is the other site that has the ticket. Undefined if no node of this site may run the service. */
export function standbySiteOf(
  node: ServiceState,
  service: ServiceConfig,
  holder: SiteId,
  now: Instant,
): StandbySite | undefined {
  const here = service.nodes.filter((id) => siteOf(node, id) === node.self.site)
  if (here.length === 0) return undefined
  const held = heldBack(node, service, now)
  if (held !== undefined) return notReady(held.reason)
  if (service.replicas === true) {
    if (service.otherSites === undefined) return notReady(`its last writes would be at site ${holder} only`)
    const readiness = readinessHere(node, service, now)
    if (readiness?.kind === "unready") return notReady(readiness.reason)
    if (readiness?.kind !== "ready") return { readiness: "unknown", reason: "no primary is known there" }
  }
  if (gradeOf(node.config, service).takeover.site === undefined)
    return notReady(`an operator has to confirm that it stopped at site ${holder}`)
  const excluded = here.flatMap((id) => {
    const exclusion = exclusionOf(node, service, id, now)
    return exclusion === undefined ? [] : [{ id, node: nameOf(node, id), ...exclusion }]
  })
  return excluded.length === here.length
    ? notReady(excludedText(excluded))
    : votesWithout(node, service, holder)
}

/** Ignores colocation, because the other service is at the other site too, and has its own answer. */
function exclusionOf(
  node: ServiceState,
  service: ServiceConfig,
  id: NodeId,
  now: Instant,
): Exclusion | undefined {
  const exclusion = obstacleOn(node, service, id, now)
  if (exclusion?.code !== "colocation") return exclusion
  const reported = node.view?.phases.get(id)?.get(service.name)
  const obstacle = reported && obstacleIn(reported)
  return obstacle && { code: "unable", detail: obstacle.detail }
}

function votesWithout(node: ServiceState, { ticket }: ServiceConfig, holder: SiteId): StandbySite {
  const { config, self, view } = node
  const voters = sitesOfTicket(node, ticket).filter(
    (site) => site === self.site || (site !== holder && isHeard(node, site)),
  )
  const missing = ticketMajority(config, ticket) - voters.length
  if (missing <= 0) return { readiness: "ready" }
  if (missing > 1 || !isWitnessVoter(config, ticket))
    return notReady(`without site ${holder}, too few votes are left for ticket ${ticket}`)
  const members = view?.members ?? []
  const trouble = witnessTrouble(node, members)
  if (trouble !== undefined) return notReady(trouble)
  const doubt = witnessDoubt(node, members)
  return doubt === undefined ? { readiness: "ready" } : { readiness: "unknown", reason: doubt }
}
