/** The cluster at the end of a what-if, and why a service does not run then, from the nodes' own status. */

import type { ClusterConfig, ServiceConfig } from "../../protocol/configuration/cluster.ts"
import { isWitnessVoter, winsTicket } from "../../protocol/configuration/votes.ts"
import { type NodeStatus, statusOf } from "../status/report/status.ts"
import { localTime } from "./machine.ts"
import type { Simulator } from "./simulator.ts"

export interface Survivor {
  readonly name: string
  readonly hasQuorum: boolean
  /** The tickets that its site holds. */
  readonly tickets: readonly string[]
  /** Its quorum or one of its tickets depends on the witness's vote. */
  readonly needsWitness: boolean
}

/** The status of each node that is still running. */
export function statusesIn({ hosts, now }: Simulator): readonly NodeStatus[] {
  return [...hosts.values()].flatMap((host) =>
    host.node === undefined ? [] : statusOf(host.node, localTime(host, now)),
  )
}

export function survivorOf({ node, rights: { voice, mandates } }: NodeStatus): Survivor {
  const held = mandates.filter((each) => each.held)
  return {
    name: node.name,
    hasQuorum: voice.held,
    tickets: held.map(({ ticket }) => ticket),
    needsWitness: voice.held && (voice.by === "witness" || held.some((each) => each.needs_witness)),
  }
}

/** The reason of the site that may run the service, or else why no site may. */
export function whyStopped(
  config: ClusterConfig,
  { name, ticket }: ServiceConfig,
  statuses: readonly NodeStatus[],
): string {
  const entryIn = ({ services }: NodeStatus) => services.find((each) => each.name === name)
  const sites = config.tickets.find((each) => each.name === ticket)?.sites ?? []
  const quorate = statuses.filter(({ rights }) => rights.voice.held)
  const holder = quorate.find(
    ({ node, rights }) =>
      sites.some((site) => site === node.site) &&
      (rights.mandates.find((each) => each.ticket === ticket)?.held ?? true),
  )
  if (holder !== undefined) return entryIn(holder)?.reason ?? `${holder.node.site} does not start it`

  const whyNotAt = (site: string): string => {
    const isThere = ({ node }: NodeStatus): boolean => node.site === site
    if (!statuses.some(isThere)) return `all nodes of ${site} are off`
    const status = quorate.find(isThere)
    if (status === undefined) return `${site} has no quorum`
    const isCutOff = isWitnessVoter(config, ticket) && status.witness.state !== "ok"
    const missing = [
      ...sites.filter(
        (other) =>
          status.sites.some((each) => each.name === other && each.state === "silent") ||
          !quorate.some(({ node }) => node.site === other),
      ),
      ...(isCutOff ? ["the witness"] : []),
    ]
    const voting = sites.filter((each) => !missing.includes(each))
    if (!winsTicket(config, ticket, voting, !isCutOff))
      return `${site} has no majority for ticket ${ticket} without ${missing.join(" or ")}`
    const { readiness, reason } = entryIn(status)?.standby_site ?? {}
    return readiness === "not-ready"
      ? `${site} cannot take over: ${reason}`
      : `${site} does not get ticket ${ticket}`
  }
  return sites.map(whyNotAt).join("; ")
}
