/** What the preview says about resources that pass from one service to another (SPEC LC27). */
import { unsafeTransfers } from "../../../../protocol/configuration/change/holdings.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import type { ServiceName, SiteId } from "../../../../protocol/units.ts"
import type { NodeStatus } from "../../../core/status.ts"
import { kinds } from "../../../resources/kinds.ts"
import { CommandFailure, exitStatus } from "../../command.ts"
import { type Step, stoppable } from "../steps.ts"

/** Throws if the change would get stuck after its first step, which removes services. */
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
      throw new CommandFailure(
        exitStatus.failed,
        `nothing was changed, because site ${site} is silent and may still hold ${what}, which would pass to ${taker.service}. Repeat the command when ${site} is back`,
      )
    if (foreign !== undefined)
      throw new CommandFailure(
        exitStatus.failed,
        `nothing was changed, because this site does not hold the ticket of ${foreign}. First apply a version without ${what}, and then this file at the site that runs ${foreign}`,
      )
    return `${what} passes to ${taker.service}: version ${last.to.version} waits until every node is known to have stopped it`
  })
}

/** Whether this site cannot stop the service or clone everywhere before a change. */
export function mayRunElsewhere(config: ClusterConfig, name: ServiceName, status: NodeStatus): boolean {
  const ticket = config.services.find((each) => each.name === name)?.ticket
  const sites = config.tickets.find((each) => each.name === ticket)?.sites
  if (sites?.length === 1) return sites[0] !== status.node.site
  return !status.rights.mandates.some((each) => each.ticket === ticket && each.held)
}
