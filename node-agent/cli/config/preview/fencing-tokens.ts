/** A fencing token begins with the epoch of its ticket, and each ticket counts its own (SPEC LC18.3). */

import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { kindIn } from "../../../../protocol/configuration/kind.ts"
import type { SiteId, Ticket } from "../../../../protocol/units.ts"
import { ticketEpochIn } from "../../../core/replicated/activation-epoch.ts"
import type { Line } from "../../../host/output.ts"
import { failure } from "../../../host/output.ts"
import { kinds } from "../../../resources/kinds.ts"
import type { NodeStatus } from "../../../status/report/status.ts"

type Epochs = Pick<NodeStatus, "rights" | "services">

/** Warns of services whose tokens may decrease. Throws if a resource is known to reject such a token. */
export function lowerTokenLines(from: ClusterConfig, to: ClusterConfig, status: Epochs): readonly Line[] {
  return [...changeLines(from, to, status), ...additionLines(from, to, status), ...removalLines(from, to)]
}

function changeLines(from: ClusterConfig, to: ClusterConfig, status: Epochs): readonly Line[] {
  return to.services.flatMap((service) => {
    const { name, ticket } = service
    const before = from.services.find((each) => each.name === name)
    if (before === undefined || before.ticket === ticket) return []
    const running = ticketEpochIn(status.services.find((each) => each.name === name)?.epoch ?? "0")
    const old = counterOf(from, before.ticket, status)
    if (!mayFall({ ...old, epoch: Math.max(old.epoch, running) }, counterOf(to, ticket, status))) return []
    const risk = `service ${name}: its fencing tokens may be lower under the ticket ${ticket}`
    const store = tokenStoreOf(before) && tokenStoreOf(service)
    if (store !== undefined)
      throw failure(
        `${risk}, so nothing was changed. Remove the service, delete ${store}, and add it with that ticket`,
      )
    return {
      warning: `${risk}. If its storage or a script compares fencing tokens, reset the stored token after the change`,
    }
  })
}

/** The cluster keeps no record of a removed service's ticket, so any other ticket may have been the one. */
function additionLines(from: ClusterConfig, to: ClusterConfig, status: Epochs): readonly Line[] {
  return onlyIn(to, from).flatMap((service) => {
    const store = tokenStoreOf(service)
    if (store === undefined) return []
    const next = counterOf(to, service.ticket, status)
    const higher = from.tickets
      .map(({ name }) => name)
      .filter((ticket) => ticket !== service.ticket && mayFall(counterOf(from, ticket, status), next))
    if (higher.length === 0) return []
    return {
      warning: `service ${service.name}: if it has run under the ticket ${higher.join(" or ")} before, delete ${store} first. Otherwise its new fencing tokens may be rejected as too low`,
    }
  })
}

/** If the ticket is removed too, a later addition cannot know of it, so the warning has to come now. */
function removalLines(from: ClusterConfig, to: ClusterConfig): readonly Line[] {
  return onlyIn(from, to).flatMap((service) => {
    const store = tokenStoreOf(service)
    if (store === undefined || from.sites.length === 1) return []
    if (to.tickets.some(({ name }) => name === service.ticket)) return []
    return {
      warning: `service ${service.name}: its last fencing token stays in ${store}. Delete that before you add the service with another ticket than ${service.ticket}`,
    }
  })
}

function onlyIn({ services }: ClusterConfig, other: ClusterConfig): readonly ServiceConfig[] {
  return services.filter(({ name }) => !other.services.some((service) => service.name === name))
}

/** A ticket's epoch, and its first site, whose own numbers order the tokens while that epoch is 0. */
interface TokenCounter {
  readonly epoch: number
  readonly site: SiteId | undefined
}

/** The first grant of a ticket with several sites has the epoch 1. */
function counterOf({ tickets }: ClusterConfig, ticket: Ticket, { rights }: Epochs): TokenCounter {
  const sites = tickets.find(({ name }) => name === ticket)?.sites ?? []
  const known = rights.mandates.find((each) => each.ticket === ticket)?.epoch
  return { epoch: known || (sites.length > 1 ? 1 : 0), site: sites[0] }
}

function mayFall(old: TokenCounter, next: TokenCounter): boolean {
  return next.epoch <= old.epoch && (old.epoch > 0 || old.site !== next.site)
}

function tokenStoreOf({ resources }: ServiceConfig): string | undefined {
  const [store] = resources.flatMap((each) => kindIn(kinds, each).tokenStore?.(each) ?? [])
  if (store !== undefined) return store
  return /quorumbeat\W+guard\b/.test(JSON.stringify(resources)) ? "the file of its guard command" : undefined
}
