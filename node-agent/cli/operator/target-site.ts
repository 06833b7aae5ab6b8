/**
 * Before a ticket moves, asks the target site whether it can run the services (SPEC O7). The local agent
 * only knows which of that site's nodes are up.
 */
import type { OperatorCommand } from "../../core/step/events.ts"
import { fetchStatus, Refusal } from "../agent-client.ts"
import { askNode } from "../questions.ts"

/** Throws `Refusal` if the site reports that it cannot. If it does not answer, the agent decides. */
export async function checkTargetSite(runtimeDirectory: string, command: OperatorCommand): Promise<void> {
  if (command.kind !== "ticket-move" && command.kind !== "service-move") return
  const { node, peers, services } = (await fetchStatus(runtimeDirectory)).status
  const [site, ticket] =
    command.kind === "ticket-move"
      ? [command.to, command.ticket]
      : [
          peers.find(({ id }) => id === command.to)?.site,
          services.find(({ name }) => name === command.service)?.ticket,
        ]
  const there = peers.filter((peer) => peer.site === site && peer.state !== "down")
  if (site === node.site || ticket === undefined) return
  for (const peer of there) {
    const answer = await askNode<readonly string[]>(runtimeDirectory, peer, { kind: "ticket", ticket })
    if (answer.kind === "error") continue
    if (answer.value.length === 0) return
    const message = `${answer.value.join("; ")}, so ticket ${ticket} does not move there`
    throw new Refusal({ kind: "refused", reason: "unable", message })
  }
}
