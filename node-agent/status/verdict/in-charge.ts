/** Which site's ring is in charge of a command, and which of its nodes can be asked (SPEC O9). Pure. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { winsTicket } from "../../../protocol/configuration/votes.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import type { NodeStatus } from "../report/status.ts"
import { lostTickets } from "./whereabouts.ts"

export type Peer = NodeStatus["peers"][number]

/** Undefined if any quorate ring will do: the ticket is vacant, or the command names nothing that exists. */
export function siteInCharge(
  status: NodeStatus,
  config: ClusterConfig,
  command: OperatorCommand,
): string | undefined {
  const siteOf = (node: number) => config.nodes.find(({ id }) => id === node)?.site
  if ("node" in command) return siteOf(command.node)
  if ("ticket" in command) return holderOf(status, config, command.ticket)
  const holder = "service" in command ? holderFor(status, config, command.service) : undefined
  return holder ?? (command.kind === "service-move" ? siteOf(command.to) : undefined)
}

/** `holderOf` the service's ticket. */
export function holderFor(status: NodeStatus, config: ClusterConfig, service?: string): string | undefined {
  return holderOf(status, config, config.services.find(({ name }) => name === service)?.ticket)
}

/** The site that holds the ticket, or a silent one that may. Undefined if it is known to be vacant. */
export function holderOf(status: NodeStatus, config: ClusterConfig, name?: string): string | undefined {
  const ticket = config.tickets.find((each) => each.name === name)
  if (ticket === undefined || ticket.sites.length === 1) return ticket?.sites[0]
  const silent = ticket.sites.filter((site) =>
    status.sites.some((each) => each.name === site && each.state === "silent"),
  )
  const known = status.rights.mandates.find((each) => each.ticket === name)
  // This site is no voter of the ticket. Any voter can name the holder.
  if (known === undefined) {
    const active = status.services.find((each) => each.ticket === name && each.active_site !== undefined)
    return active?.active_site ?? ticket.sites.find((site) => !silent.includes(site)) ?? silent[0]
  }
  if (known.held || known.holder_heard === true) return known.holder
  if (!lostTickets(status).includes(known)) return known.holder ?? silent[0]
  const mayWinUnseen = winsTicket(config, ticket.name, silent, status.witness.state !== "ok")
  return mayWinUnseen ? (silent.find((site) => site === known.holder) ?? silent[0]) : undefined
}

/** The other nodes of the site that are heard. Members of its ring come first. */
export function nodesToAsk({ peers }: NodeStatus, site: string): readonly Peer[] {
  return ["alive", "init"].flatMap((state) =>
    peers.filter((peer) => peer.site === site && peer.state === state),
  )
}

/** Why a command did not get to a site, as a refusal code. */
export type Unreached = "not-heard" | "older-agent"

export function unreachedText({ peers }: NodeStatus, site: string, reason: Unreached): string {
  const names = peers.filter((peer) => peer.site === site).map(({ name }) => name)
  const cause = reason === "older-agent" ? "runs a release before 0.4.0" : "does not answer"
  return `the command is for site ${site}, which ${cause}: run it on ${names.join(" or ")}`
}
