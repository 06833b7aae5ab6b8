/** The subjects that many problems share, in the form that the events have. */
import type { EventKind } from "../../../../protocol/events/catalogue.ts"
import type { NodeStatus, ServiceEntry } from "../../report/status.ts"
import { type OfNode, type OfService, type OfSite, type Paging, pagesOneOf, type Target } from "./entry.ts"

type Place = Target<never>
type ServiceOnNode = OfService & { readonly node?: string | undefined }

export const thisNode = (_: unknown, { node }: NodeStatus): Place => ({
  subject: node.name,
  node: node.name,
  isOwn: true,
})
export const thisSite = (_: unknown, { node }: NodeStatus): Place => ({ subject: node.site })
export const plannedHere = (_: unknown, { node }: NodeStatus): Place => ({
  subject: node.site,
  isPlanned: true,
})
export const theNode = ({ node }: OfNode): Place => ({ subject: node, node })
export const theSite = ({ site }: OfSite): Place => ({ subject: site })
export const theService = ({ service, node }: ServiceOnNode): Place => ({ subject: service, node })
export const theServiceThere = ({ service }: OfService): Place => ({ subject: service, isEcho: true })

/** Each end of a link rates it on its own. Links count from 1. */
/** Both ends name a link of the ring as its events do, which come from the node with the lower id. */
export function theLink({ node, link }: OfNode & { link: number | "wan" }, status: NodeStatus): Place {
  const self = status.node.name
  if (link === "wan") return { subject: `${self}-${node} WAN`, node: self, isOwn: true }
  const isSecond = status.peers.some(({ name, id }) => name === node && id < status.node.id)
  const ends = isSecond ? `${node}-${self}` : `${self}-${node}`
  return { subject: `${ends} link ${link}`, node: isSecond ? node : self, isOwn: true }
}

export function isElsewhere({ peers, node }: NodeStatus, name: string | undefined): boolean {
  return peers.some((peer) => peer.name === name && peer.site !== node.site)
}

export function serviceIn({ services }: NodeStatus, name: string): ServiceEntry | undefined {
  return services.find((service) => service.name === name)
}

export function isUnderMaintenance(status: NodeStatus, service: string): boolean {
  return status.maintenance || serviceIn(status, service)?.maintenance === true
}

export const ofOtherSite = "for a node of another site"
export const excused = `in maintenance, or ${ofOtherSite}`
export const reportedThere = "because that site reports it"

/** Each site pages for its own nodes. */
export function nodeTarget<const Kind>(kind: Kind, data: OfNode, status: NodeStatus): Target<Kind> {
  return isElsewhere(status, data.node) ? theNode(data) : { ...theNode(data), kind }
}

export function absentNode(data: OfNode, status: NodeStatus): Target<"node-down"> {
  const isPlanned = status.peers.some(({ name, standby }) => name === data.node && standby)
  return { ...nodeTarget("node-down", data, status), isPlanned }
}

export const pagesAsAbsent: Paging<OfNode> = pagesOneOf(["node-down"], absentNode, ofOtherSite)

/** What is found in a service under maintenance is the operator's own work. */
export function serviceTarget<const Kind>(
  kind: Kind | undefined,
  data: ServiceOnNode,
  status: NodeStatus,
): Target<Kind> {
  if (isUnderMaintenance(status, data.service)) return { ...theService(data), isPlanned: true }
  return isElsewhere(status, data.node) ? theService(data) : { ...theService(data), kind }
}

export function pagesForService(kind: EventKind): Paging<ServiceOnNode> {
  return pagesOneOf([kind], (data, status) => serviceTarget(kind, data, status), excused)
}
