/** What becomes of the services when only some members of this site continue. */

import { addressBytes } from "../../../protocol/configuration/address.ts"
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { VirtualIp } from "../../../protocol/configuration/cluster.ts"
import { wanPatience } from "../../../protocol/configuration/profiles.ts"
import { viewBound, writePause } from "../../../protocol/proof-sheet/failover.ts"
import type { NodeId, ServiceName } from "../../../protocol/units.ts"
import { awaitedIn } from "../replicated/in-sync.ts"
import { configInForce } from "../service/grade.ts"
import { nameOf } from "../step/step.ts"
import { isHeard, newestSet, siteOf } from "../ticket/in-sync-sites.ts"
import { type Failovers, failoversAfter } from "./failovers.ts"
import { otherSites, takenOver } from "./other-sites.ts"
import {
  delayed,
  doubted,
  either,
  type Fate,
  type Running,
  type Scene,
  stops,
  type Trouble,
} from "./scene.ts"
import { quorumOf, quorumWait, ticketAmong } from "./votes.ts"

export type Fates = ReadonlyMap<ServiceName, Fate>

/** The members in `rest` continue, and the others are gone or have no quorum. */
export function continuing(scene: Scene, running: readonly Running[], rest: readonly NodeId[]): Fates {
  const { node, view, now } = scene
  const { trouble, doubt, needsWitness } = quorumOf(scene, rest)
  const lost = view.members.filter((id) => !rest.includes(id))
  // The old leases of an earlier membership may still be running (SPEC L7).
  const settling = Math.max(0, view.activateAt - now)
  const forming = rest.length === 0 ? 0 : viewBound(configInForce(node).timings, needsWitness) + settling
  const wait = needsWitness ? quorumWait(scene, rest) : 0
  const isMoving = trouble === undefined && running.some(({ owner }) => lost.includes(owner))
  const failovers: Failovers = isMoving ? failoversAfter(scene, { lost, needsWitness }) : new Map()

  const fateHere = (each: Running): Fate | undefined => {
    const { service, owner } = each
    if (rest.includes(owner)) return delayed(staying(scene, each, lost), forming)
    const failover = failovers.get(service.name)
    if (failover === undefined) return undefined
    const nodes = failover.to === undefined ? undefined : [nameOf(node, failover.to)]
    if (failover.trouble === undefined) {
      const fate: Fate = { outcome: "survived", within_ms: failover.within, nodes }
      return withoutWrites(scene, each, lost) ?? doubted(delayed(fate, settling), failover.doubt)
    }
    // A site with quorum first finds that it has no node for the service, and then lets the ticket expire.
    const away = failover.leavesSite === true ? takenOver(scene, service) : undefined
    if (away !== undefined && away.outcome !== "not-survived") return delayed(away, forming)
    return { ...stops(failover.trouble), nodes }
  }

  const fateOf = (each: Running): Fate | undefined => {
    if (trouble !== undefined) return delayed(withoutRights(scene, each, trouble), forming)
    const ticket = ticketAmong(scene, each.service, rest, failovers)
    if (ticket.isCutOff) return delayed(withoutRights(scene, each, ticket.trouble), forming)
    if (ticket.trouble !== undefined) return stops(ticket.trouble)
    const fate = fateHere(each)
    return fate && doubted(afterWait(scene, each, fate, wait), doubt ?? ticket.doubt)
  }

  return fatesOf(running, fateOf)
}

/** Leaves out services without a fate, which are stopping anyway. */
export function fatesOf(running: readonly Running[], fateOf: (each: Running) => Fate | undefined): Fates {
  return new Map(
    running.flatMap((each) => {
      const fate = fateOf(each)
      return fate === undefined ? [] : [[each.service.name, fate]]
    }),
  )
}

/** The site has no quorum during the wait, so it may lose the ticket as well. */
function afterWait(scene: Scene, { service }: Running, fate: Fate, wait: number): Fate {
  const reason = "the witness's vote for an earlier membership may have to expire first"
  if (wait === 0 || otherSites(scene.node, service).length === 0) return delayed(fate, wait, reason)
  return delayed(either(fate, takenOver(scene, service), reason), wait, reason)
}

/** A site without quorum or votes loses its ticket to another one. */
export function withoutRights(scene: Scene, { service }: Running, trouble: Trouble): Fate {
  if (otherSites(scene.node, service).length === 0) return stops(trouble)
  const away = takenOver(scene, service)
  if (away.outcome !== "not-survived") return away
  // The other site may have the same trouble, which is then named once.
  const there = away.reason?.replaceAll(`, ${trouble.reason}`, " too")
  const reason = there === trouble.reason ? there : `${trouble.reason}, and ${there}`
  return stops({ reason, by_design: trouble.by_design && away.by_design === true })
}

/** The service stays on its owner. A primary stops waiting for lost replicas after a while (SPEC RS10). */
export function staying(scene: Scene, each: Running, lost: readonly NodeId[]): Fate {
  const { node } = scene
  const { service, owner } = each
  const { timings } = node.config
  const awaited = service.replicas === true ? awaitedIn(newestSet(node, service)) : []
  const sites = awaited.filter((id) => lost.includes(id)).map((id) => siteOf(node, id))
  const isFar = sites.some((site) => site !== siteOf(node, owner))
  const patience = isFar ? wanPatience(timings, service.patience) : service.patience
  const within_ms = sites.length > 0 ? Math.ceil(writePause(timings, patience)) : 0
  return withoutWrites(scene, each, lost) ?? { outcome: "survived", within_ms, nodes: [nameOf(node, owner)] }
}

function withoutWrites(
  { node, view }: Scene,
  { service }: Running,
  lost: readonly NodeId[],
): Fate | undefined {
  if (service.alone !== "wait") return undefined
  const { synchronous = 1 } = service
  const isLocal = (id: NodeId) => id === node.self.id || node.peers.get(id)?.sameSite === true
  const configured = service.nodes.filter((id) => !lost.includes(id) && (isLocal(id) || service.otherSites))
  const heard = [...node.sites.values()].flatMap(({ site, members }) => (isHeard(node, site) ? members : []))
  const left = configured.filter((id) => view.members.includes(id) || heard.includes(id))
  if (left.length > synchronous) return undefined
  const reason = 'too few replicas are left, so it takes no writes (alone = "wait")'
  return stops({ reason, by_design: configured.length <= synchronous })
}

/** `member` is cut off from the others. `without` is the result if it loses power instead. */
export function cutOff(scene: Scene, running: readonly Running[], member: NodeId, without: Fates): Fates {
  const rest = scene.view.members.filter((id) => id !== member)
  if (quorumOf(scene, [member]).trouble !== undefined) return without
  const alone = continuing(scene, running, [member])
  const isRivalled = quorumOf(scene, rest).trouble === undefined
  // The witness prefers an owner only if both claims arrive together, so either side may get its vote.
  const doubt = "either side may get the witness's vote, and only one of them could run it"
  return fatesOf(running, (each) => {
    const [here, there] = [alone.get(each.service.name), without.get(each.service.name)]
    const fate = here && there && isRivalled ? either(here, there, doubt) : here
    return fate?.outcome === "survived" ? withCable(scene, each, member, fate) : fate
  })
}

/**
 * A node whose only link is in the network of a virtual IP loses both with one cable. If it can still get
 * quorum, it keeps the service from the others. This node's route to the witness stands for all.
 */
function withCable(scene: Scene, { service }: Running, member: NodeId, fate: Fate): Fate {
  const { node } = scene
  if (quorumOf(scene, [member]).needsWitness && node.witness.isApart !== true) return fate
  const { links = [], spares = [] } = node.config.nodes.find(({ id }) => id === member) ?? {}
  const [link] = links
  if (link === undefined || links.length + spares.length > 1) return fate
  if (!virtualIpsOf(service, node.kinds).some((ip) => isInNetwork(link.host, ip))) return fate
  const reason =
    "if its cable is pulled, that node may keep quorum while the virtual IP is unreachable; add a second ring link"
  return stops({ reason, by_design: true })
}

function isInNetwork(host: string, { address, prefix }: VirtualIp): boolean {
  const [own, virtual] = [addressBytes(host.split("%")[0] ?? host), addressBytes(address)]
  const differs = (byte: number, index: number) =>
    (byte ^ (virtual[index] ?? 0)) >> (8 - Math.min(8, Math.max(0, prefix - 8 * index))) !== 0
  return own.length === virtual.length && !own.some(differs)
}
