/**
 * Resources that a change took from a service which may still have been running (SPEC LC27). Each node keeps
 * them in its durable record, with the nodes that may still hold them, and asks those nodes until none is
 * left. Until then it proposes no change that gives one of them to another service.
 */
import { removedNodes } from "../../../protocol/configuration/change/change.ts"
import {
  areRivals,
  gainedBy,
  type Holding,
  overlap,
  releasedBy,
} from "../../../protocol/configuration/change/holdings.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { after, earliest, type Instant, millis, type NodeId, type SiteId } from "../../../protocol/units.ts"
import { reportsOldStops } from "../../../protocol/version.ts"
import { versionWith } from "../link/session.ts"
import { sendSiteMessage } from "../link/site-messages.ts"
import type { Release } from "../step/durable.ts"
import { type CommandResult, refused } from "../step/effects.ts"
import { unknownReleases } from "../step/start.ts"
import { holdsTicket, ticketUntil } from "../ticket/votes.ts"
import { hasConfiguration } from "./other-sites.ts"
import { isOver } from "./removed-services.ts"
import type { ChangeState, ChangeStep } from "./state.ts"

type Moment = Pick<ChangeStep, "node" | "now">

export function refusalOfTransfer(
  step: Moment,
  next: ClusterConfig,
  destroyed: readonly SiteId[],
): CommandResult | undefined {
  const { node } = step
  const { config, kinds, configuration } = node
  if (configuration.released === undefined || configuration.released.length === 0) return undefined
  const gained = gainedBy(config, next, kinds)
  const leaving = removedNodes(config, next).map(({ id }) => id)
  for (const release of configuration.released) {
    const { holding } = release
    const holder = config.nodes.find((each) => {
      const isWanted = gained.some((taker) => !holding || mustWait(node, holding, taker, each.site))
      const isForgotten = holding?.ticket !== undefined && leaving.includes(each.id)
      return (isWanted || isForgotten) && !destroyed.includes(each.site) && mayHold(step, release, each)
    })
    if (holder !== undefined) return refused("site-behind", whyHeld(node, release, holder))
  }
  return undefined
}

/**
 * A removed service also waits for itself, unless the gate has closed it. While it was in no configuration,
 * no watchdog guarded its stop, and its ticket may have been released as if it had stopped. A site
 * that still has the service fences a self-lease as usual.
 */
function mustWait(node: ChangeState, giver: Holding, taker: Holding, site: SiteId): boolean {
  if (areRivals(giver, taker)) return true
  const { service, proof } = giver
  if (proof === undefined || node.config.services.some(({ name }) => name === service)) return false
  if (proof === "self-lease") return overlap(giver, taker) && hasConfiguration(node, site)
  // A command with other arguments has another key, but may well start the same program on the same data.
  return proof !== "gate" && (taker.service === service || overlap(giver, taker))
}

function whyHeld(node: ChangeState, { holding }: Release, holder: NodeConfig): string {
  const { name, site } = holder
  const what =
    holding === undefined
      ? `resources from versions that ${node.self.name} has missed`
      : `resource ${holding.resource} of ${holding.service} from an earlier version`
  if (!hasConfiguration(node, site))
    return `no majority of site ${site} is known to have the active configuration, and ${name} may still hold ${what}: start its nodes, and check the link to it. If all its machines are destroyed, add --destroyed ${site} [LC27]`
  return isMember(node, holder)
    ? `${name} has not yet stopped ${what}: see quorumbeat status on ${name} [LC27]`
    : `${name} is offline and may still hold ${what}: start its agent. If it is off, run quorumbeat fence confirm ${name} [LC27]`
}

/** The open releases once this node has `next`, which may be its current configuration. */
export function releasedWith(node: ChangeState, next: ClusterConfig): readonly Release[] {
  const { config, configuration, kinds } = node
  const { released = [] } = configuration
  if (next === config) return released
  const { version } = next
  return [
    ...released,
    ...releasedBy(config, next, kinds).map((holding) => ({ version, holding, nodes: holding.nodes })),
    ...(version === config.version + 1 ? [] : unknownReleases(next)),
  ]
}

/**
 * Until then no node can have started the services that release something in `next`, because this site had
 * stopped them and held their tickets. Undefined if that is not known.
 */
export function releasedHereUntil(node: ChangeState, next: ClusterConfig): Instant | undefined {
  const ends = releasedBy(node.config, next, node.kinds).map(({ service, ticket }) => {
    const state = ticket === undefined ? undefined : node.tickets.get(ticket)
    return state !== undefined && isOver(node, service) ? ticketUntil(node, state) : undefined
  })
  return ends.includes(undefined) ? undefined : earliest(...ends)
}

/** Time between two questions to a node. It needs no wake-up, because the token causes steps. */
const askInterval = millis(250)

/** Called in each step with quorum. Returns whether the releases have to be stored. */
export function settleReleases(step: ChangeStep): boolean {
  const { node, now } = step
  const { released: before = [], askAt = now, isAgreed } = node.configuration
  if (before.length === 0 || !isAgreed || askAt > now) return false
  const open = before.map((release) => {
    const holders = node.config.nodes.filter((each) => mayHold(step, release, each))
    return { ...release, nodes: holders.map(({ id }) => id) }
  })
  const released = open.filter(({ nodes }) => nodes.length > 0)
  node.configuration = { ...node.configuration, released, askAt: after(now, askInterval) }
  for (const id of new Set(released.flatMap(({ nodes }) => nodes)))
    if (id !== node.self.id && !isOlder(node, id)) sendSiteMessage(step, id, { kind: "old-stops-request" })
  return open.some(({ nodes }, index) => nodes.length !== before[index]?.nodes.length)
}

function mayHold(step: Moment, release: Release, holder: NodeConfig): boolean {
  const { node, now } = step
  const { oldStops, releasedUntil = now } = node.configuration
  const { version, holding, nodes } = release
  if (!nodes.includes(holder.id) || oldStops?.includes(holder.id)) return false
  if (!hasConfiguration(node, holder.site) && !isOutvoted(step, release, holder.site)) return true
  if (holding !== undefined && version === node.config.version && releasedUntil > now) return false
  if (isMember(node, holder)) return !isOlder(node, holder.id)
  return holding?.proof !== "gate" && !node.ordered.confirmations.some((each) => each.node === holder.id)
}

/** The site does not hold the ticket, and no other voter would give it a vote under its old configuration. */
function isOutvoted({ node, now }: Moment, { holding }: Release, site: SiteId): boolean {
  const ticket = node.config.tickets.find(({ name }) => name === holding?.ticket)
  const state = ticket && node.tickets.get(ticket.name)
  if (ticket === undefined || state === undefined || !holdsTicket(node, state, now)) return false
  if (node.sites.get(site)?.silent !== true || (state.votes.get(site)?.until ?? now) > now) return false
  return ticket.sites.every((each) => each === site || hasConfiguration(node, each))
}

function isMember({ self, view, sites }: ChangeState, { id, site }: NodeConfig): boolean {
  if (site === self.site) return view?.members.includes(id) === true
  const other = sites.get(site)
  return other?.silent === false && other.members.includes(id)
}

function isOlder({ self, sessions }: ChangeState, id: NodeId): boolean {
  return id !== self.id && (versionWith(sessions, id) ?? reportsOldStops) < reportsOldStops
}

/** The node, which may be this one, has stopped everything that this configuration no longer has. */
export function noteOldStops({ node }: ChangeStep, id: NodeId, checksum: string): void {
  const { oldStops = [] } = node.configuration
  if (checksum !== node.config.checksum || oldStops.includes(id)) return
  node.configuration = { ...node.configuration, oldStops: [...oldStops, id] }
}

export function answerOldStops(step: ChangeStep, to: NodeId): void {
  const { configuration, self, config } = step.node
  if (configuration.oldStops?.includes(self.id))
    sendSiteMessage(step, to, { kind: "old-stops", checksum: config.checksum })
}
