/** A fencing token begins with the epoch of its ticket, and each ticket counts its own (SPEC LC18.3). */

import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { kindIn } from "../../../../protocol/configuration/kind.ts"
import type { SiteId } from "../../../../protocol/units.ts"
import { ticketEpochIn } from "../../../core/replicated/activation-epoch.ts"
import type { Line } from "../../../host/output.ts"
import { failure } from "../../../host/output.ts"
import { kinds } from "../../../resources/kinds.ts"
import type { NodeStatus } from "../../../status/report/status.ts"

type Epochs = Pick<NodeStatus, "rights" | "services">

/** Warns of services whose tokens may decrease. Throws if a resource is known to reject such a token. */
export function lowerTokenLines(from: ClusterConfig, to: ClusterConfig, status: Epochs): readonly Line[] {
  return to.services.flatMap((service) => {
    const { name, ticket } = service
    const before = from.services.find((each) => each.name === name)
    if (before === undefined || before.ticket === ticket) return []
    const oldSites = sitesOf(from, before)
    const newSites = sitesOf(to, service)
    const running = ticketEpochIn(status.services.find((each) => each.name === name)?.epoch ?? "0")
    const last = Math.max(epochOf(status, before, oldSites), running)
    if (epochOf(status, service, newSites) > last || (last === 0 && oldSites[0] === newSites[0])) return []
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

function sitesOf({ tickets }: ClusterConfig, { ticket }: ServiceConfig): readonly SiteId[] {
  return tickets.find(({ name }) => name === ticket)?.sites ?? []
}

/** The first grant of a ticket with several sites has the epoch 1. */
function epochOf({ rights }: Epochs, { ticket }: ServiceConfig, sites: readonly SiteId[]): number {
  return rights.mandates.find((each) => each.ticket === ticket)?.epoch || (sites.length > 1 ? 1 : 0)
}

function tokenStoreOf({ resources }: ServiceConfig): string | undefined {
  const [store] = resources.flatMap((each) => kindIn(kinds, each).tokenStore?.(each) ?? [])
  if (store !== undefined) return store
  return /quorumbeat\W+guard\b/.test(JSON.stringify(resources)) ? "the file of its guard command" : undefined
}
