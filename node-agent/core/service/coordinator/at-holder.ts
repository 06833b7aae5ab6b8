/** The state of a service at the site that holds its ticket, as other sites learn it. For operators only. */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { Instant, ServiceName, SiteId } from "../../../../protocol/units.ts"
import type { SiteMessage } from "../../link/site-messages.ts"
import { type HeldReport, type HeldServices, type HeldState, heldReports } from "../../link/standby-report.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import { markOf } from "../../ring/marks.ts"
import { memoized } from "../../step/derived.ts"
import { isHeard } from "../../ticket/in-sync-sites.ts"
import type { RemoteSite } from "../../ticket/state.ts"
import { holdsTicket } from "../../ticket/votes.ts"
import type { ServiceState } from "../state.ts"
import { placementOf } from "./round.ts"
import { isExpectedHere } from "./sequence.ts"

export interface AtHolder {
  readonly site: SiteId
  readonly state: HeldState
  /** It is running, and in maintenance. Sites before 0.4.0 do not report this. */
  readonly unmanaged?: true
}

/** For the coordinator's heartbeat. */
export function heldServices(node: ServiceState, now: Instant): HeldServices {
  const unstopped = unstoppedServices(node, now)
  const states = node.config.services.map((service): HeldReport | undefined => {
    const ticket = node.tickets.get(service.ticket)
    const record = node.ordered.services.find((each) => each.service === service.name)
    if (ticket === undefined || record === undefined) return undefined
    if (!holdsTicket(node, ticket, now)) return unstopped.has(service.name) ? "unstopped" : undefined
    const owner = record.assignment?.owner
    const phase = owner === undefined ? undefined : node.view?.phases.get(owner)?.get(service.name)?.phase
    if (isInMaintenance(node.ordered, service.name)) return phase === "running" ? "unmanaged" : "maintenance"
    if (phase === "running") return "running"
    if (!isExpectedHere(node, record, now)) return owner === undefined ? "stopped" : undefined
    const { kind } = placementOf(node, service, now)
    return phase === "failed" || kind === "nowhere" || kind === "turn-off" || kind === "blocked"
      ? "down"
      : "pending"
  })
  const positionsOf = (state: HeldReport) =>
    states.flatMap((each, position) =>
      each === state || (each === "unmanaged" && state === "running") ? [position] : [],
    )
  return Object.fromEntries(
    heldReports.filter((state) => positionsOf(state).length > 0).map((state) => [state, positionsOf(state)]),
  )
}

const unstoppedServices = memoized<ServiceState, ReadonlySet<ServiceName>>({
  parts: ({ config, view }) => [config, view?.members, view?.phases],
  derive: (node) => ({
    value: new Set(node.config.services.map(({ name }) => name).filter((name) => isUnstopped(node, name))),
    until: undefined,
  }),
})

function isUnstopped({ view }: ServiceState, service: ServiceName): boolean {
  return (view?.members ?? []).some((member) => {
    const { phase, epoch, failedStops = 0 } = view?.phases.get(member)?.get(service) ?? {}
    return phase !== "stopped" && (epoch !== undefined || failedStops > 0)
  })
}

/** Another site that is heard, and that has lost the ticket without having stopped the service. */
export function unstoppedAt({ sites }: ServiceState, service: ServiceName): SiteId | undefined {
  return [...sites.values()].find(
    ({ silent, held, stray }) =>
      !silent && (held?.get(service) === "unstopped" || stray?.service === service),
  )?.site
}

/** Another site that is heard, and where the service should run but does not yet. */
export function pendingAt({ sites }: ServiceState, service: ServiceName): SiteId | undefined {
  return [...sites.values()].find(({ silent, held }) => !silent && held?.get(service) === "pending")?.site
}

/** The only site of a ticket holds it without votes. Undefined unless it is another, heard site. */
export function soleHolder(node: ServiceState, { ticket }: ServiceConfig): SiteId | undefined {
  const [site, ...others] = node.config.tickets.find(({ name }) => name === ticket)?.sites ?? []
  return site !== undefined && others.length === 0 && isHeard(node, site) ? site : undefined
}

/** Positions in another configuration may mean other services. */
export function heldIn(
  node: ServiceState,
  { held, checksum }: SiteMessage & { readonly kind: "heartbeat" },
): RemoteSite["held"] {
  if (held === undefined || checksum !== markOf(node).checksum) return undefined
  return new Map(
    node.config.services.flatMap(({ name }, position) => {
      const state = heldReports.find((each) => Array.isArray(held?.[each]) && held[each].includes(position))
      return state === undefined ? [] : [[name, state] as const]
    }),
  )
}

export function atHolder({ sites }: ServiceState, service: ServiceName, site: SiteId): AtHolder | undefined {
  const state = sites.get(site)?.held?.get(service)
  if (state === "unmanaged") return { site, state: "running", unmanaged: true }
  return state === undefined || state === "unstopped" || state === "pending" ? undefined : { site, state }
}
