/**
 * `quorumbeat quorum force`: when it is refused, and how it begins (SPEC FQ1).
 *
 * When too many voters are lost, the survivors have no quorum and cannot tell dead nodes from a partition. An
 * operator can: the command asserts that all absent nodes are powered off, and the survivors then act without
 * their votes. It serves the purpose of lowering `expected_votes` in Corosync. The node that takes the
 * command is the *anchor*. Only a membership that contains it is forced. The force ends when enough voters
 * are back (`end.ts`). It is undone when the anchor restarts, or a named node shows that it ran all along
 * (`undo.ts`).
 *
 * A force is only as safe as the assertion. If a named node still runs a service, that service may be active
 * twice until the two sides hear of each other (`notices.ts`, `at-witness.ts`). So this file refuses whatever
 * it can see to be false or needless, and makes the operator name every absent node.
 */

import { elapsed, type Instant, type NodeId } from "../../../protocol/units.ts"
import { forcesQuorum } from "../../../protocol/version.ts"
import { type LeaseName, quorumLease, ticketLease } from "../../../protocol/witness/lease.ts"
import { heardAt } from "../link/links.ts"
import { versionWith } from "../link/session.ts"
import { awaitedForce, forcedEpoch, isForced } from "../quorum/force-rules.ts"
import { longestLease } from "../quorum/pin.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { olderAgents } from "../quorum/sealing.ts"
import { coordinatorUplink } from "../quorum/witness-state.ts"
import { markOf } from "../ring/marks.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { type CommandResult, type Refusal, refused } from "../step/effects.ts"
import type { OperatorCommand } from "../step/events.ts"
import { report } from "../step/notices.ts"
import { hasUnreadOrders } from "../step/order-state.ts"
import { nameOf } from "../step/step.ts"
import { cannotRunServices } from "../ticket/edited-services.ts"
import { isHeard, isPresentElsewhere, siteOf } from "../ticket/in-sync-sites.ts"
import { holderHeard } from "../ticket/reports/status.ts"
import { holdsTicket, voteDuration } from "../ticket/votes.ts"
import { isDoubted } from "./doubts.ts"
import { hasVoters, sharedTickets } from "./end.ts"
import { lockedOut, lockoutOf, strangerHeard } from "./locked-out.ts"
import { anchorSilence } from "./lost-anchor.ts"
import { obey } from "./notices.ts"

type ForceCommand = OperatorCommand & { readonly kind: "quorum-force" }

export function onForceCommand(step: ServiceStep, request: number, command: ForceCommand): void {
  step.effects.push({ kind: "answer-operator", request, result: resultOf(step, command) })
}

function resultOf(step: ServiceStep, command: ForceCommand): CommandResult {
  const { off, isTrial } = command
  const { node, now } = step
  const { self } = node
  // This node's membership contains an anchor already.
  if (isForced(node)) return { kind: "done", message: "quorum is already forced", isUnchanged: true }
  const refusal = refusalOf(node, command, now)
  if (refusal !== undefined) return refusal
  // A dry run stops after the checks.
  if (isTrial === true) return { kind: "done", message: "quorum can be forced" }
  const id = `${self.id}.${node.incarnation}.${node.nextEvent}`
  // The quorum epoch (stored as `voiceEpoch`) orders the decisions of a site's successive memberships. The
  // forced epoch must exceed those that only the absent nodes know, and that of an earlier force that this
  // node obeys (SPEC FQ3).
  const epoch = forcedEpoch(Math.max(node.ordered.voiceEpoch, node.forced?.force.epoch ?? 0), node.wall)
  const { checksum } = markOf(node)
  // This node now tells all peers of the force, and forms a new membership, which is forced (`notices.ts`).
  obey(step, { id, anchor: self.id, site: self.site, off, epoch, checksum, at: node.wall }, now)
  const message = `quorum is forced on ${self.name}, without ${namesOf(node, off)}`
  report(step, "quorum-forced", self.site, message)
  return { kind: "done", message }
}

/** In ms. A node that was heard this recently is not taken to be off. */
const silenceMin = 5_000

/** The absent nodes that have been silent for long enough to be named in the command. */
export function silentNodes(node: ServiceState, now: Instant): readonly NodeId[] {
  return absentNodes(node).filter((id) => silenceLeft(node, id, now) <= 0)
}

/**
 * The peers that are neither in this membership nor in that of another site that is heard. The operator need
 * not vouch for the members of such a site. They get the notice of the force and leave the tickets to this
 * site, and the command is refused if that site is heard to hold one (`whyNeedless`).
 */
function absentNodes(node: ServiceState): readonly NodeId[] {
  return [...node.peers.keys()].filter(
    (id) => !node.view?.members.includes(id) && !isPresentElsewhere(node, id),
  )
}

/**
 * How many ms the node must still be silent. The node may have asked other sites for their votes on a ticket
 * when it was last heard, so the wait lasts at least until such votes have expired. A node that was never
 * heard has been silent since `runningSince`, the start of this agent or of an older fellow member.
 */
function silenceLeft(node: ServiceState, id: NodeId, now: Instant): number {
  return Math.max(silenceMin, voteDuration(node)) - elapsed(heardAt(node, id) ?? node.runningSince, now)
}

/** Why quorum cannot be forced without the nodes `off`; undefined if it can. */
export function refusalOf(
  node: ServiceState,
  { off, isWitnessOff }: Omit<ForceCommand, "kind">,
  now: Instant,
): Refusal | undefined {
  const { membership, leaving, durable } = node
  // Who is absent is known only while no new ring is forming. And a force would end with an agent that is
  // shutting down (`leaving`).
  if (membership.kind !== "operational" || leaving !== "no")
    return refused("busy", "this node is joining or leaving a membership; try again in a moment")
  const absent = absentNodes(node)
  const present = off.filter((id) => !absent.includes(id))
  // The assertion is visibly false.
  if (present.length > 0) return refused("still-here", `not off, but online: ${namesOf(node, present)}`)
  const deaf = lockedOut(node, off, now)
  if (deaf.length > 0) {
    const { cause, remedy } = lockoutOf(node, deaf, now)
    return refused("still-here", `not off, but ${cause}: ${namesOf(node, deaf)}. ${remedy}`)
  }
  const stranger = strangerHeard(node, now)
  if (stranger !== undefined)
    return refused(
      "still-here",
      `${stranger}. If it was added while this node was away, continue there. Otherwise power it off`,
    )
  // The others have probably replaced the ring key too, and could never learn of the force (SPEC FQ1.3).
  if (node.witness.reason === "refused:unknown-key" && isWitnessOff !== true)
    return refused(
      "unable",
      "the witness does not know this node, which was probably removed from the cluster. Force another node. If it is the witness that is out of date, add @witness to --off",
    )
  const { anchor = node.self.id } = node.forced?.force ?? awaitedForce(node) ?? {}
  const isAnchorHeard = node.forced !== undefined && anchorSilence(node, now) < silenceMin
  // A node obeys one force, and the witness relays one.
  if (anchor !== node.self.id && (!off.includes(anchor) || isAnchorHeard))
    return refused(
      "under-way",
      `quorum is forced on ${nameOf(node, anchor)}, and a cluster can have only one forced quorum. Bring back a node or the witness for either side. If ${nameOf(node, anchor)} has failed, name it too, and try again in a few seconds`,
    )
  const uncovered = serviceBeyondReach(node, anchor)
  if (uncovered !== undefined)
    return refused(
      "under-way",
      `${uncovered} may have run under a forced quorum at another site, and this site cannot take that service over. Force a node of that site instead, or bring back a node or the witness for this one`,
    )
  const needless = whyNeedless(node, now)
  if (needless !== undefined) return refused("unable", needless)
  const differing = [...node.sites.values()].find(
    ({ site, configuration }) => isHeard(node, site) && configuration?.differsSince !== undefined,
  )
  // That site would have to stop all its services (SPEC FQ5.1).
  if (differing !== undefined)
    return refused(
      "unable",
      `site ${differing.site} has another configuration than this node. Wait until both have the newer one, or copy the newer cluster.toml and restart the agent`,
    )
  const unnamed = absent.filter((id) => !off.includes(id))
  // The operator has not vouched for every node that could form another quorum.
  if (unnamed.length > 0)
    return refused(
      "node-away",
      `absent too: ${namesOf(node, unnamed)}. Make sure that each absent node is off, and name it with --off`,
    )
  const recent = off.filter((id) => silenceLeft(node, id, now) > 0)
  // A node that was heard a moment ago is more likely cut off than powered off.
  if (recent.length > 0) {
    const seconds = Math.ceil(Math.max(...recent.map((id) => silenceLeft(node, id, now))) / 1_000)
    return refused(
      "still-here",
      `not silent for long enough: ${namesOf(node, recent)}. Try again in ${seconds} s`,
    )
  }
  const older = [...node.peers.keys()].filter((id) => mayBeOlder(node, id)).map((id) => nameOf(node, id))
  // An older agent would not yield when it returns.
  if (older.length > 0)
    return refused(
      "older-agent",
      `not known to run 0.4.0 or later: ${older.join(", ")}. Older releases ignore a forced quorum, so bring back a node or the witness instead`,
    )
  // An older witness would not tell it of the force. `isWitnessOlder` is stored from the last trusted reply.
  // It is only the witness's word, so the operator can overrule it.
  if (node.config.witness !== undefined && durable.state.isWitnessOlder && isWitnessOff !== true)
    return refused(
      "older-agent",
      "not known to run 0.4.0 or later: the witness. An older one ignores a forced quorum. Make sure that it stays off until it is upgraded, and add @witness to --off",
    )
  // What is needed to undo the force has to be stored (`undo.ts`).
  if (durable.problem !== undefined)
    return refused("unable", `this node cannot write its state: ${durable.problem}`)
  return undefined
}

/**
 * A service that the replaced anchor may have run, and whose ticket this site may not hold (SPEC FQ1.4). The
 * returning nodes would not yield that ticket, and so would act before they know what that force has done.
 */
function serviceBeyondReach(node: ServiceState, replaced: NodeId): string | undefined {
  const site = siteOf(node, replaced) ?? node.self.site
  return node.config.services.find((service) => {
    const { sites = [] } = node.config.tickets.find(({ name }) => name === service.ticket) ?? {}
    if (sites.includes(node.self.site)) return false
    // After a lapse, only the doubt is left of the earlier force. A service without replicas then needs
    // only a higher epoch, which this site's heartbeats pass on for every ticket (SPEC FQ3, FQ8.5).
    if (service.replicas === true) return sites.includes(site) || isDoubted(node, service)
    return sites.includes(site) && sites.length > 1
  })?.name
}

/**
 * Whether the peer's protocol version may be below `forcesQuorum`, the first that knows forces. If it has not
 * been heard since this agent started, the stored list of older agents decides. That list cannot know of a
 * downgrade while the peer was absent, which is a known limit (SPEC FQ11.3).
 */
function mayBeOlder(node: ServiceState, id: NodeId): boolean {
  const version = versionWith(node.sessions, id)
  return version === undefined ? olderAgents(node).includes(id) : version < forcesQuorum
}

/**
 * Why ordinary votes are enough, or another site is in charge; undefined if only a force can help. This only
 * spares the operator a needless risk. The safety of a force rests on the absent nodes being off.
 */
function whyNeedless(node: ServiceState, now: Instant): string | undefined {
  const { view, witness, forced } = node
  // Another site is in charge if its heartbeats say that it holds a ticket that this site may hold too.
  for (const state of sharedTickets(node)) {
    const holder = holderHeard(node, state)
    if (holder !== undefined) return `site ${holder} is online and holds ticket ${state.ticket}`
  }
  // This node obeys a force whose anchor is not in its membership. It has yielded its quorum or its tickets,
  // whatever the votes say, so only a new force can help if that anchor is lost.
  if (forced !== undefined || awaitedForce(node) !== undefined) return undefined
  // The witness's vote is usable if all of this holds:
  // - The coordinator reaches the witness.
  // - This node can decrypt the operators' orders and the site's checkpoint (`memo`) that are stored there.
  // - The witness does not refuse claims (`reason`), is not distrusted as replaced or rolled back
  //   (`quarantine`), and reports no force (`forcedBy`).
  // - It has not let the time pass in which a correct witness grants its vote.
  const hasWitness =
    node.config.witness !== undefined &&
    coordinatorUplink(node) === "ok" &&
    !isVoteOverdue(node, now) &&
    !hasUnreadOrders(node) &&
    view?.memo.missing === undefined &&
    (witness.reason ?? witness.quarantine ?? witness.forcedBy) === undefined
  const standing = view?.standing.kind
  const isQuorate = standing === "majority-alone" || (standing === "needs-witness" && hasWitness)
  // `hasVoters`: this site, the sites that are heard and a usable witness are a majority for the ticket.
  if (!isQuorate || !sharedTickets(node).every((state) => hasVoters(node, state, hasWitness)))
    return undefined
  const wayOut =
    hasWitness && missingLeases(node, now).length > 0
      ? ". If the absent nodes are off and the witness keeps withholding its vote, stop the witness or block the path to it, and try again"
      : ""
  return `enough voters answer, so nothing needs to be forced; quorumbeat status shows what the services wait for${wayOut}`
}

/** The witness's leases for the rights that this site lacks, and could use. */
function missingLeases(node: ServiceState, now: Instant): readonly LeaseName[] {
  if (!hasQuorum(node, now)) return [quorumLease(node.self.site)]
  if (node.ordered.maintenance === true) return []
  return sharedTickets(node)
    .filter((state) => !holdsTicket(node, state, now) && state.handover !== "left")
    .filter(({ ticket }) => !cannotRunServices(node, ticket))
    .map(({ ticket }) => ticketLease(ticket))
}

/**
 * Whether the witness withholds a vote long after every lease has expired. A lease that it shows as renewed
 * is not overdue, because that is the best sign that an absent node is running.
 */
function isVoteOverdue(node: ServiceState, now: Instant): boolean {
  const { view, witness } = node
  const since = Math.max(
    view?.installedAt ?? now,
    witness.answersSince ?? now,
    ...absentNodes(node).map((id) => heardAt(node, id) ?? node.runningSince),
  )
  return missingLeases(node, now).some(
    (name) =>
      now - Math.max(since, witness.watches.get(name)?.since ?? since) > 2 * longestLease(node) + silenceMin,
  )
}

function namesOf(node: ServiceState, ids: readonly NodeId[]): string {
  return ids.map((id) => nameOf(node, id)).join(", ")
}
