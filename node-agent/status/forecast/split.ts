/** What becomes of the services when only some members of this site continue. */

import { addressBytes } from "../../../protocol/configuration/address.ts"
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { VirtualIp } from "../../../protocol/configuration/cluster.ts"
import { wanPatience } from "../../../protocol/configuration/profiles.ts"
import { restartTime, viewBound, writePause } from "../../../protocol/proof-sheet/durations.ts"
import { isLeaseTooShort, ringOf } from "../../../protocol/proof-sheet/next-ring.ts"
import type { NodeId, ServiceName } from "../../../protocol/units.ts"
import { coldUntil } from "../../core/quorum/force-rules.ts"
import { awaitedIn } from "../../core/replicated/in-sync.ts"
import { configInForce } from "../../core/service/grade.ts"
import { hasRelief } from "../../core/service/plan/failing-disk.ts"
import { inheritsPointers, isCutOffFromClients, whyUnreachable } from "../../core/service/pointers/reach.ts"
import { notesOn } from "../../core/service/replicas/instance-notes.ts"
import { settingsFrozen } from "../../core/step/replica.ts"
import { nameOf } from "../../core/step/step.ts"
import { isHeard, newestSet, siteOf } from "../../core/ticket/in-sync-sites.ts"
import { unableToStore } from "../../core/ticket/reports/disks.ts"
import { type Failovers, failoversAfter, takesTicketAlong } from "./failovers.ts"
import {
  delayed,
  doubted,
  either,
  type Impact,
  type Running,
  type SiteSnapshot,
  stops,
  type Trouble,
} from "./impact.ts"
import { otherSites, takenOver } from "./other-sites.ts"
import { reported } from "./reasons.ts"
import { quorumOf, quorumWait, type Retention, ticketAmong } from "./votes.ts"

export type Impacts = ReadonlyMap<ServiceName, Impact>

/** The members in `rest` continue, and the others are gone or have no quorum. */
export function continuing(
  snapshot: SiteSnapshot,
  running: readonly Running[],
  rest: readonly NodeId[],
): Impacts {
  const { node, view, now } = snapshot
  const { trouble, doubt, needsWitness } = quorumOf(snapshot, rest)
  const lost = view.members.filter((id) => !rest.includes(id))
  // The old leases of an earlier membership may still be running (SPEC L7). If all agents have just started,
  // a membership that lacks a node also waits for a forced node to be heard (SPEC FQ6).
  const settling = Math.max(0, view.activateAt - now, coldUntil(node) - now)
  const forming = rest.length === 0 ? 0 : viewBound(configInForce(node), needsWitness) + settling
  const wait = needsWitness ? quorumWait(snapshot, rest) : 0
  const isMoving = trouble === undefined && running.some(({ owner }) => lost.includes(owner))
  const failovers: Failovers = isMoving ? failoversAfter(snapshot, { lost, needsWitness }) : new Map()
  const mayRestart = isLeaseTooShort(node.config.timings, ringOf(node.config, view.members.length))

  const impactHere = (each: Running): Impact | undefined => {
    const { service, owner } = each
    if (rest.includes(owner)) {
      const paused = delayed(staying(snapshot, each, lost), forming)
      return mayRestart ? delayed(paused, restartTime(node.config), { code: "lease-too-short" }) : paused
    }
    const failover = failovers.get(service.name)
    if (failover === undefined) return undefined
    const nodes = failover.to === undefined ? undefined : [nameOf(node, failover.to)]
    if (failover.trouble === undefined) {
      const { to = owner, unreachable } = failover
      if (unreachable !== undefined && !inheritsPointers(node, service, owner, to))
        return { ...stops({ reason: unreachable, by_design: false }), nodes }
      const impact: Impact = { outcome: "survived", within_ms: failover.within, nodes }
      return (
        withoutWrites(snapshot, each, lost) ??
        doubted(delayed(impact, settling), failover.doubt ?? unreachable)
      )
    }
    // A site with quorum first finds that it has no node for the service, and then lets the ticket expire.
    const away = failover.leavesSite === true ? takenOver(snapshot, service) : undefined
    if (away !== undefined && away.outcome !== "not-survived") return delayed(away, forming)
    return { ...stops(failover.trouble), nodes }
  }

  const impactOf = (each: Running): Impact | undefined => {
    if (trouble !== undefined) return delayed(withoutRights(snapshot, each, trouble), forming)
    const ticket = ticketAmong(snapshot, each.service, rest, failovers)
    if (ticket.isCutOff) return delayed(withoutRights(snapshot, each, ticket.trouble), forming)
    if (ticket.trouble !== undefined) return stops(ticket.trouble)
    const impact = impactHere(each)
    const disk = storing(snapshot, each, rest, needsWitness)
    if (impact !== undefined && disk.trouble !== undefined) return stops(disk.trouble)
    return impact && doubted(afterWait(snapshot, each, impact, wait), doubt ?? ticket.doubt ?? disk.doubt)
  }

  return impactsOf(running, impactOf)
}

/**
 * All of `rest` must store a new quorum epoch before an assignment, and each new in-sync set (SPEC D8).
 * Otherwise a membership needs a write only now and then.
 */
function storing(
  { node, view }: SiteSnapshot,
  { service, owner }: Running,
  rest: readonly NodeId[],
  needsWitness: boolean,
): Retention {
  const name = unableToStore(node, rest)
  if (name === undefined) return {}
  const reason = { code: "cannot-store", node: name } as const
  const isLost = (id: NodeId) => view.members.includes(id) && !rest.includes(id)
  const inSync = service.replicas === true ? awaitedIn(newestSet(node, service)) : []
  const isStuck = (needsWitness && isLost(owner)) || inSync.some(isLost)
  const mayMove = takesTicketAlong(node.config, service) || (isLost(owner) && hasRelief(node, service, rest))
  return isStuck && !mayMove ? { trouble: { reason, by_design: false } } : { doubt: reason }
}

/** Leaves out services without an impact, which are stopping anyway. */
export function impactsOf(
  running: readonly Running[],
  impactOf: (each: Running) => Impact | undefined,
): Impacts {
  return new Map(
    running.flatMap((each) => {
      const impact = impactOf(each)
      return impact === undefined ? [] : [[each.service.name, impact]]
    }),
  )
}

/** The site has no quorum during the wait, so it may lose the ticket as well. */
function afterWait(snapshot: SiteSnapshot, { service }: Running, impact: Impact, wait: number): Impact {
  const reason = { code: "earlier-membership" } as const
  if (wait === 0 || otherSites(snapshot.node, service).length === 0) return delayed(impact, wait, reason)
  return delayed(either(impact, takenOver(snapshot, service), reason), wait, reason)
}

/** A site without quorum or votes loses its ticket to another one. */
export function withoutRights(snapshot: SiteSnapshot, { service }: Running, trouble: Trouble): Impact {
  if (otherSites(snapshot.node, service).length === 0) return stops(trouble)
  const away = takenOver(snapshot, service)
  if (away.outcome !== "not-survived" || away.reason === undefined) return away
  const reason = { code: "at-both-sites", here: trouble.reason, there: away.reason } as const
  return stops({ reason, by_design: trouble.by_design && away.by_design === true })
}

/** The service stays on its owner. A primary stops waiting for lost replicas after a while (SPEC RS10). */
export function staying(snapshot: SiteSnapshot, each: Running, lost: readonly NodeId[]): Impact {
  const { node } = snapshot
  const { service, owner } = each
  const { timings } = node.config
  const awaited = service.replicas === true ? awaitedIn(newestSet(node, service)) : []
  const sites = awaited.filter((id) => lost.includes(id)).map((id) => siteOf(node, id))
  const frozen = notesOn(node, service.name, owner).find(({ topic }) => topic === settingsFrozen)
  if (frozen !== undefined && sites.length > 0) {
    const text = `its writes would hang; on ${nameOf(node, owner)}: ${frozen.text}`
    return stops({ reason: { code: "reported", text }, by_design: false })
  }
  const isFar = sites.some((site) => site !== siteOf(node, owner))
  const patience = isFar ? wanPatience(timings, service.patience) : service.patience
  const within_ms = sites.length > 0 ? Math.ceil(writePause(node.config, patience)) : 0
  const impact: Impact = { outcome: "survived", within_ms, nodes: [nameOf(node, owner)] }
  const unreachable = isCutOffFromClients(node, service, owner)
    ? whyUnreachable(node, service, owner)
    : undefined
  const name = isFar ? unableToStore(node) : undefined
  return (
    withoutWrites(snapshot, each, lost) ??
    doubted(impact, name ? { code: "cannot-store", node: name } : reported(unreachable))
  )
}

function withoutWrites(
  { node, view }: SiteSnapshot,
  { service }: Running,
  lost: readonly NodeId[],
): Impact | undefined {
  if (service.alone !== "wait") return undefined
  const { synchronous = 1 } = service
  const isLocal = (id: NodeId) => id === node.self.id || node.peers.get(id)?.sameSite === true
  const configured = service.nodes.filter((id) => !lost.includes(id) && (isLocal(id) || service.otherSites))
  const heard = [...node.sites.values()].flatMap(({ site, members }) => (isHeard(node, site) ? members : []))
  const left = configured.filter((id) => view.members.includes(id) || heard.includes(id))
  if (left.length > synchronous) return undefined
  const reason = { code: "too-few-replicas" } as const
  return stops({ reason, by_design: configured.length <= synchronous })
}

/** `member` is cut off from the others. `without` is the result if it loses power instead. */
export function cutOff(
  snapshot: SiteSnapshot,
  running: readonly Running[],
  member: NodeId,
  without: Impacts,
): Impacts {
  const rest = snapshot.view.members.filter((id) => id !== member)
  if (quorumOf(snapshot, [member]).trouble !== undefined) return without
  const alone = continuing(snapshot, running, [member])
  const isRivalled = quorumOf(snapshot, rest).trouble === undefined
  // The witness prefers an owner only if both claims arrive together, so either side may get its vote.
  const doubt = { code: "either-side" } as const
  return impactsOf(running, (each) => {
    const here = alone.get(each.service.name)
    const there = without.get(each.service.name)
    const impact = here && there && isRivalled ? either(here, there, doubt) : here
    return impact?.outcome === "survived" ? withCable(snapshot, each, member, impact) : impact
  })
}

/**
 * A node whose only link is in the network of a virtual IP loses both with one cable. If it can still get
 * quorum, it keeps the service from the others. This node's route to the witness stands for all.
 */
function withCable(snapshot: SiteSnapshot, { service }: Running, member: NodeId, impact: Impact): Impact {
  const { node } = snapshot
  if (quorumOf(snapshot, [member]).needsWitness && node.witness.isApart !== true) return impact
  const { links = [], spares = [] } = node.config.nodes.find(({ id }) => id === member) ?? {}
  const [link] = links
  if (link === undefined || links.length + spares.length > 1) return impact
  if (!virtualIpsOf(service, node.kinds).some((ip) => isInNetwork(link.host, ip))) return impact
  const reason = { code: "single-cable" } as const
  return stops({ reason, by_design: true })
}

function isInNetwork(host: string, { address, prefix }: VirtualIp): boolean {
  const own = addressBytes(host.split("%")[0] ?? host)
  const virtual = addressBytes(address)
  const differs = (byte: number, index: number) =>
    (byte ^ (virtual[index] ?? 0)) >> (8 - Math.min(8, Math.max(0, prefix - 8 * index))) !== 0
  return own.length === virtual.length && !own.some(differs)
}
