/**
 * Before a ticket moves, asks the target site whether it can run the services (SPEC O7). The holder
 * only knows which of that site's nodes are up.
 */

import type { OperatorCommand } from "../../core/step/events.ts"
import { ticketObstacles } from "../../status/preview/ticket-move.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { holderOf, nodesToAsk } from "../../status/verdict/in-charge.ts"
import { fetchConfiguration, fetchFreshStatus, fetchStatus, Refusal } from "../agent-client.ts"
import { askNode } from "../questions.ts"

/** Throws `Refusal` if the site reports that it cannot. If it does not answer, the agent decides. */
export async function checkTargetSite(runtimeDirectory: string, command: OperatorCommand): Promise<void> {
  if (command.kind !== "ticket-move" && command.kind !== "service-move") return
  const { status } = await fetchStatus(runtimeDirectory)
  const { node, peers, services } = status
  if (peers.every(({ site }) => site === node.site)) return
  const [site, ticket] =
    command.kind === "ticket-move"
      ? [command.to, command.ticket]
      : [
          [node, ...peers].find(({ id }) => id === command.to)?.site,
          services.find(({ name }) => name === command.service)?.ticket,
        ]
  if (ticket === undefined || site === undefined) return
  const config = await fetchConfiguration(runtimeDirectory)
  if (site === (holderOf(status, config, ticket) ?? site)) return
  const refuseFor = (obstacles: readonly string[]): void => {
    const message = `${obstacles.join("; ")}, so ticket ${ticket} does not move there`
    if (obstacles.length > 0) throw new Refusal({ kind: "refused", reason: "unable", message })
  }
  if (site === node.site)
    return refuseFor(ticketObstacles((await fetchFreshStatus(runtimeDirectory)).status, config, ticket))
  for (const peer of nodesToAsk(status, site)) {
    const answer = await askNode<readonly string[]>(runtimeDirectory, peer, { kind: "ticket", ticket })
    if (answer.kind === "ok") return refuseFor(answer.value)
  }
}

/** What else a move of the service to this node would interrupt. Undefined if its ticket stays. */
export function movingAlong(
  { node, peers, services, rights }: NodeStatus,
  name: string,
  to: number,
): string | undefined {
  const { site } = peers.find(({ id }) => id === to) ?? node
  const { ticket, active_site } = services.find((each) => each.name === name) ?? {}
  const holder = rights.mandates.find((each) => each.ticket === ticket)?.holder ?? active_site ?? site
  const others = services.filter((each) => each.ticket === ticket && each.name !== name)
  if (holder === site || others.length === 0) return undefined
  return `ticket ${ticket} moves to site ${site}, and with it ${others.map((each) => each.name).join(", ")}`
}
