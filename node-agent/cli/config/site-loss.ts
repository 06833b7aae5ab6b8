/** The output of `config check` for services with replicas at several sites. */

import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { isWitnessVoter } from "../../../protocol/configuration/votes.ts"
import { gradeOf } from "../../../protocol/proof-sheet/grade.ts"
import {
  concernsSites,
  limitTexts,
  othersOnTicket,
  siteLossLimit,
  sitesWithNodes,
} from "../../../protocol/proof-sheet/site-loss.ts"
import { kindOf } from "../../resources/kinds.ts"
import { strandingsOf, strandingText } from "../../status/preview/survival.ts"
import { limitAdvice, roundTrip } from "../../status/verdict/site-loss.ts"
import { duration } from "../../status/verdict/words.ts"

export function siteLossLines(config: ClusterConfig): readonly string[] {
  return config.services
    .filter((service) => concernsSites(config, service))
    .flatMap((service) => linesOf(config, service).map((text) => `service ${service.name}: ${text}`))
}

function linesOf(config: ClusterConfig, service: ServiceConfig): readonly string[] {
  const sites = sitesWithNodes(config, service)
  const cost = service.otherSites !== undefined && sites.length > 1 ? [roundTrip] : []
  const why = whyNotSurvived(config, service)
  const time = gradeOf(config, service).takeover.site
  if (why !== undefined || time === undefined) return [`site loss not survived: ${why}`, ...cost]
  const vote = sites.length === 2 && isWitnessVoter(config, service.ticket) ? " using the witness's vote" : ""
  return [
    `site loss survived while the replicas are in sync: ${sites.length === 2 ? "the other" : "another"} site takes over within ${duration(time)}${vote}, with all writes`,
    ...cost,
  ]
}

function whyNotSurvived(config: ClusterConfig, service: ServiceConfig): string | undefined {
  const limit = siteLossLimit(config, service)
  if (limit !== undefined) return limitTexts[limit]
  if (service.mode === "manual") return "an operator has to start it (manual mode)"
  const stranding = strandingsOf(config).site.get(service.name)
  if (stranding === undefined) return undefined
  const sites = config.tickets.find(({ name }) => name === service.ticket)?.sites ?? []
  const bare = sites.filter((site) => !sitesWithNodes(config, service).includes(site))
  if (bare.length === 0) return strandingText(stranding)
  return `${bare.join(" or ")} has no replica, and may take the ticket for ${othersOnTicket(config, service).join(", ")}`
}

/** Warnings for cases in which `other_sites = "in-sync"` does not have its intended effect. */
export function siteLossWarnings(config: ClusterConfig, service: ServiceConfig): readonly string[] {
  if (service.otherSites === undefined) return []
  const limit = siteLossLimit(config, service)
  const others = othersOnTicket(config, service)
  const [first] = service.resources
  const unkept = 'other_sites = "in-sync" gives no automatic takeover by another site'
  const support = first && kindOf(first).replicas?.otherSites(first)
  if (support?.kind === "unsupported") return [`${unkept}: ${support.reason}. Remove the key`]
  return [
    ...(limit === undefined ? [] : [`${unkept}: ${limitTexts[limit]}. ${limitAdvice[limit]}`]),
    ...(service.mode === "manual" ? [`${unkept}: its mode is manual`] : []),
    ...(others.length === 0 || limit === "one-site"
      ? []
      : [
          `ticket ${service.ticket} is shared with ${others.join(", ")}, so a site keeps it even if ${service.name} cannot run there. Give ${service.name} its own ticket`,
        ]),
    ...(support?.kind === "conditional"
      ? [`a takeover by another site keeps all writes only if ${support.condition}`]
      : []),
  ]
}
