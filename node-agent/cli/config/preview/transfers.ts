/** What the preview says about resources that pass from one service to another (SPEC LC27). */
import { unsafeTransfers } from "../../../../protocol/configuration/change/holdings.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import type { ServiceName, SiteId } from "../../../../protocol/units.ts"
import { failure } from "../../../host/output.ts"
import { kinds } from "../../../resources/kinds.ts"
import type { NodeStatus } from "../../../status/report/status.ts"
import { type Step, stoppable } from "../steps.ts"

/** Throws if the change would get stuck after its first step, which removes services, or lose an order. */
export function transferLines(
  [first, ...later]: readonly Step[],
  status: NodeStatus,
  destroyed: readonly SiteId[],
): readonly string[] {
  const last = later.at(-1)
  if (first === undefined || last === undefined) return []
  const { from } = first
  const silent = status.sites.filter(({ state }) => state === "silent").map(({ name }) => name)
  const unheard = from.nodes.filter(({ site }) => silent.includes(site) && !destroyed.includes(site))
  const foreign = stoppable(last, destroyed).find((name) => mayRunElsewhere(from, name, status))
  return unsafeTransfers(from, last.to, kinds).map(({ giver, taker }) => {
    const what = `resource ${giver.resource} of ${giver.service}`
    const site = unheard.find(({ id }) => giver.nodes.includes(id))?.site
    if (site !== undefined && mayRunElsewhere(from, giver.service, status))
      throw failure(
        `nothing was changed, because site ${site} is silent and may still hold ${what}, which would pass to ${taker.service}. Repeat the command when ${site} is back`,
      )
    if (foreign !== undefined)
      throw failure(
        `nothing was changed, because this site does not hold the ticket of ${foreign}. First apply a version without ${what}, and then this file at the site that runs ${foreign}`,
      )
    const returns = [from, last.to].every(({ services }) =>
      services.some(({ name }) => name === giver.service),
    )
    const isAway = mayRunElsewhere(from, giver.service, status)
    const order = returns && isAway ? orderAtHolder(giver.service, status, destroyed) : undefined
    if (order !== undefined)
      throw failure(
        `nothing was changed, because ${giver.service} ${order}, and the change would remove it and start it again. Make separate changes, each at the site that holds the service's ticket: first take resource ${giver.resource} from ${giver.service}, and then give it to ${taker.service}. A service in maintenance has to leave it first`,
      )
    return `${what} passes to ${taker.service}: version ${last.to.version} waits until every node is known to have stopped it`
  })
}

/** An operator's order at another site, which is lost when a version removes the service (SPEC LC8.4). */
function orderAtHolder(
  service: ServiceName,
  { services }: NodeStatus,
  destroyed: readonly SiteId[],
): string | undefined {
  const there = services.find(({ name }) => name === service)?.at_holder
  if (there === undefined)
    return destroyed.length > 0
      ? undefined
      : "may be stopped or in maintenance (no site reports its state now)"
  if (there.state === "maintenance" || there.unmanaged) return `is in maintenance at site ${there.site}`
  return there.state === "stopped" ? `is stopped at site ${there.site}` : undefined
}

/** Whether this site cannot stop the service or clone everywhere before a change. */
export function mayRunElsewhere(config: ClusterConfig, name: ServiceName, status: NodeStatus): boolean {
  const ticket = config.services.find((each) => each.name === name)?.ticket
  const sites = config.tickets.find((each) => each.name === ticket)?.sites
  if (sites?.length === 1) return sites[0] !== status.node.site
  return !status.rights.mandates.some((each) => each.ticket === ticket && each.held)
}

/** A new service with replicas takes its ticket to the site that has its data (SPEC RS21.5). */
export function firstStartLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  return to.services.flatMap(({ name, ticket, replicas }) => {
    if (replicas !== true || from.services.some((each) => each.name === name)) return []
    const others = from.services.filter((each) => each.ticket === ticket).map((each) => each.name)
    const isShared = to.tickets.some((each) => each.name === ticket && each.sites.length > 1)
    return isShared && others.length > 0
      ? `if the data of ${name} is at a standby site, ticket ${ticket} moves there with ${others.join(", ")}`
      : []
  })
}
