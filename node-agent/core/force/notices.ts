/**
 * How a forced quorum spreads, and which side continues when the absent nodes are heard again (SPEC FQ4, FQ5,
 * FQ7).
 *
 * An operator has told one node, the *anchor*, that the absent nodes are off. A membership with the anchor is
 * *forced* (`isForced`), and acts without their votes. But the *named* nodes (`off`) may boot later and form
 * a quorum of their own, or the operator may have been wrong. This file cannot prevent that split brain. It
 * ends it once the two sides hear each other, and `overlap.ts` raises the alert.
 *
 * Each node that *obeys* the force (`node.forced`) keeps sending all peers a *notice* with the force's age.
 * An age is a duration, so no clocks are compared. The receiver normally does one of two things:
 *
 * - It *refutes* the force if it is named, but was running before the force began and has acted since
 *   (`isActing`). The nodes of the forced site then stop their services, restart, and discard what they
 *   decided (`undo.ts`).
 * - Otherwise it *yields*: it obeys too, and sends the same notice. At the anchor's site it then has no
 *   quorum without the anchor. At another site it leaves the tickets to the anchor's site.
 *
 * Both answers only take rights away from one side, so neither can add a second owner of a service. The
 * choice decides which side's work survives. The epochs of a force are far higher, and would displace the
 * state of the other side before that choice is made. So a node that obeys a force treats each named node as
 * `unmet` until that node has yielded, and exchanges only messages about the force with it. The exception is
 * an agent that is too old to answer (`tickForce`).
 *
 * `outcomeOf` and `mayYield` handle the rarer cases: the force is over already, two forces meet, or a third
 * site holds a ticket. `lost-anchor.ts` handles an anchor that falls silent.
 */

import {
  after,
  elapsed,
  epoch,
  type Instant,
  instant,
  millis,
  type NodeId,
  type Ticket,
} from "../../../protocol/units.ts"
import { forcesQuorum } from "../../../protocol/version.ts"
import { versionWith } from "../link/session.ts"
import { awaitedForce, coldWait, isForced, yieldsTicket } from "../quorum/force-rules.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { enterGather } from "../ring/membership.ts"
import { awaitRightsOf } from "../ring/old-leases.ts"
import { setPeer } from "../ring/peers.ts"
import { giveUpAll } from "../service/activations.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { forgetHeld, forgetUptimeBefore, hold, noteActing, updateHeld } from "../step/force-changes.ts"
import type { Force, HeldForce, PastForce } from "../step/force-state.ts"
import { log, nameOf, persist } from "../step/step.ts"
import { holderHeard } from "../ticket/reports/status.ts"
import { boundTo, updateTicket } from "../ticket/site-vote.ts"
import { holdsTicket, isForeignTicket } from "../ticket/votes.ts"
import { doubtSets, doubtUnseenForce, isSetOf } from "./doubts.ts"
import { completeIfDue, dropForce, sharedTickets } from "./end.ts"
import { exceedForcedEpochs } from "./lapsed-epochs.ts"
import { couldCompete, lockedOut, lockoutOf, strangerHeard } from "./locked-out.ts"
import {
  anchorSilence,
  anchorSilenceMax,
  answerAbstainer,
  isTooEarly,
  knownOutcome,
  type Notice,
  noteSign,
  sendOutcome,
  stopAbstaining,
} from "./lost-anchor.ts"
import {
  announceOverlap,
  raiseOverlap,
  repeatForceNews,
  repeatLapseTo,
  reportWritesSince,
  sendForceMessage,
  settleLapse,
} from "./overlap.ts"

const noticeInterval = millis(250)

/** In ms. A notice may wait this long, for example for ARP, and the force then seems younger than it is. */
const delayMax = 3_000

/** Other sites count their uptime from this age of a force: over `delayMax`, under `anchorSilenceMax`. */
const uptimeFrom = millis(10_000)

/** What the operator has asserted. That is all that a node needs to decide whether to yield. */
type Assertion = Omit<Force, "epoch" | "at">

/** Called in each step: sends the notices, and completes or undoes the force when that is due. */
export function tickForce(step: ServiceStep): void {
  const { node, now } = step
  const { forced } = node
  // Passes the alert about an earlier overlap on to nodes that do not have it yet.
  repeatForceNews(step)
  if (forced === undefined) {
    // When this node last acted is its evidence against a force that it hears of later.
    if (isActing(node, now)) noteActing(step)
    if (node.durable.state.forceNews?.isOpen === true && hasOrdinaryVotes(node, now)) settleLapse(step)
    return
  }
  if (forced.undoneBy !== undefined) {
    // The force was refuted or its anchor has restarted. `undoneBy` numbers the write that stores this
    // outcome, and the agent restarts once that write is on the disk.
    if (forced.undoneBy <= node.durable.written) restart(step)
    return
  }
  // Orders the end of the force if ordinary votes are enough again (`end.ts`).
  completeIfDue(step)
  if (forced.nextNotice > now || forced.storedBy > node.durable.written) return
  const { force } = forced
  // A node of another site outlives a silent anchor without a restart. Its uptime must not let it, or a node
  // that joins it, refute the force that it has obeyed (SPEC FQ7.1).
  // The margin grows with the age of the force, because the clocks that measure it drift apart.
  const age = elapsed(forced.since, now)
  if (force.site !== node.self.site && age > uptimeFrom + coldWait)
    forgetUptimeBefore(step, after(forced.since, millis(Math.max(uptimeFrom, age / 10))))
  if (!isForced(node) && anchorSilence(node, now) >= anchorSilenceMax) {
    log(step, "warn", "force-given-up", { force: force.id, reason: "its node is not heard" })
    doubtUnseenForce(step, force)
    // No outcome is stored, so this node obeys again if the anchor was only cut off.
    return force.site === node.self.site ? beginUndo(step, persist(step, {}), "lapsed") : forgetHeld(node)
  }
  const reason = whyUntenable(node, forced, now)
  if (reason !== undefined) {
    log(step, "warn", "force-given-up", { force: force.id, reason })
    return onForceOver(step, { id: force.id, outcome: "lapsed" })
  }
  // An agent whose protocol version is below `forcesQuorum` can neither yield nor refute, so it would stay
  // cut off for ever. It is let in, and the forced epochs prevail, which stops its services even if it ran
  // all along. The command is refused while such an agent is known, so this happens only if a node was
  // downgraded while it was absent (SPEC FQ11.3). A node whose version is unknown stays cut off.
  const unmet = forced.unmet.filter((id) => (versionWith(node.sessions, id) ?? forcesQuorum) >= forcesQuorum)
  updateHeld(node, { unmet, nextNotice: after(now, noticeInterval) })
  for (const id of node.peers.keys()) sendNotice(step, id)
}

/** Why the anchor gives up its force: possible rivals do not learn of it (SPEC FQ15, FQ16, FQ17). */
function whyUntenable(node: ServiceState, forced: HeldForce, now: Instant): string | undefined {
  if (forced.force.anchor !== node.self.id) return undefined
  const names = (ids: readonly NodeId[]) => ids.map((id) => nameOf(node, id)).join(", ")
  if (forced.uninformed.length > 0 && elapsed(forced.since, now) >= anchorSilenceMax)
    return `not named as off, and not answering: ${names(forced.uninformed)}`
  const deaf = lockedOut(node, forced.force.off, now)
  return couldCompete(node, deaf)
    ? `${lockoutOf(node, deaf, now).cause}: ${names(deaf)}`
    : strangerHeard(node, now)
}

/**
 * A peer has started. If the force still waits for answers, it lapses (SPEC FQ15). The peer may obey a rival
 * force, or may have been the anchor of one, whose lapse frees nodes that had answered this force.
 */
export function notePeerStart(step: ServiceStep, restarted: NodeId): void {
  const { forced } = step.node
  repeatLapseTo(step, restarted)
  updateHeld(step.node, { restarted: [...new Set([...(forced?.restarted ?? []), restarted])] })
  if (forced === undefined || forced.uninformed.length === 0 || forced.undoneBy !== undefined) return
  const reason = `started before the force took effect: ${nameOf(step.node, restarted)}`
  log(step, "warn", "force-given-up", { force: forced.force.id, reason })
  onForceOver(step, { id: forced.force.id, outcome: "lapsed" })
}

export function nextForceWork({ forced, durable }: ServiceState): Instant | undefined {
  if (forced === undefined || forced.storedBy > durable.written) return undefined
  return forced.undoneBy === undefined ? forced.nextNotice : undefined
}

/**
 * Whether this node has quorum, and its site holds a ticket or has given a vote that still binds it
 * (`boundTo`), on which a holder may rely. A ticket that only this site may hold counts as held. Tickets that
 * only other sites may hold are *foreign*, and do not count.
 */
function isActing(node: ServiceState, now: Instant): boolean {
  if (!hasQuorum(node, now)) return false
  for (const state of node.tickets.values()) {
    if (isForeignTicket(node, state.ticket)) continue
    if (boundTo(state, now) !== undefined || holdsTicket(node, state, now)) return true
  }
  return false
}

/** Whether the voters have decided on all rights of this site again, at later epochs than a force. */
function hasOrdinaryVotes(node: ServiceState, now: Instant): boolean {
  return (
    hasQuorum(node, now) &&
    sharedTickets(node).every(
      (state) => holdsTicket(node, state, now) || holderHeard(node, state) !== undefined,
    )
  )
}

export function sendNotice(step: ServiceStep, to: NodeId): void {
  const { node, now } = step
  const { forced } = node
  if (forced === undefined || forced.undoneBy !== undefined || forced.storedBy > node.durable.written) return
  // The survivors take this notice to mean that the force is stored, which a stale sign does not cause.
  const isStored =
    forced.force.anchor === node.self.id || node.durable.state.openForce?.id === forced.force.id
  if (!isStored && !forced.force.off.includes(to)) return
  const age = millis(Math.floor(elapsed(forced.since, now)))
  const sign = { age: forced.sign.age, silence: Math.ceil(anchorSilence(node, now)) }
  sendForceMessage(step, to, { kind: "force", force: forced.force, age, sign })
}

export function onNotice(step: ServiceStep, from: NodeId, notice: Notice): void {
  const { node, now } = step
  const { force, age, sign } = notice
  if (notice.isQuestion === true) return answerAbstainer(step, from, force)
  // This agent is about to restart. The sender repeats its notice.
  if (node.forced?.undoneBy !== undefined) return
  if (node.forced?.force.id !== force.id) {
    const since = instant(now - age)
    const past = outcomeOf(step, force, since)
    // The force has ended, or this node refutes it.
    if (past !== undefined) {
      // A sender at the forced site restarts, and so waits by itself. It must do that before it forms a ring
      // with this node, or its forced state would prevail.
      const restarts = node.peers.get(from)?.node.site === force.site
      return restarts || !isTooEarly(step, past) ? sendOutcome(step, from, force, past) : undefined
    }
    // This node neither refutes nor yields, so the sender stays cut off from it and keeps asking.
    if (!mayYield(node, force, since, from) || mayBeOutdated(node, force, from)) return
    // The sender is about to give the force up, which this node may just have done.
    if (sign !== undefined && sign.silence > anchorSilenceMax - 2 * noticeInterval) return
    // Both calls only raise an alert, if this node ran services or acknowledged writes during the force.
    reportOverlap(step, force, since)
    if (force.off.includes(node.self.id)) reportWritesSince(step, force, since)
    obey(step, force, since)
  }
  // Both nodes obey the same force now, so ordinary traffic may pass between them.
  const { unmet = [], uninformed = [], restarted = [] } = node.forced ?? {}
  if (restarted.includes(from)) updateHeld(node, { restarted: restarted.filter((id) => id !== from) })
  if (unmet.includes(from)) updateHeld(node, { unmet: unmet.filter((id) => id !== from) })
  noteSign(step, from, notice)
  // An answer that comes too late completes nothing, even if this agent has stalled and not given up yet.
  if (!uninformed.includes(from) || elapsed(node.forced?.since ?? now, now) >= anchorSilenceMax) return
  updateHeld(node, { uninformed: uninformed.filter((id) => id !== from) })
  awaitRightsOf(step, from, `force.${force.id}.${from}`)
  // Each node is now either off or obeys, so the next membership is forced.
  if (uninformed.length === 1) enterGather(step, "quorum-forced", undefined)
}

/**
 * The outcome of a force that this node does not obey. Refutes the force, and stores that, if this node ran
 * all along. Undefined: as far as this node knows, the force stands. `since` is the start of the force on
 * this node's clock, and is late by the notice's time in transit.
 */
export function outcomeOf(
  step: ServiceStep,
  { id, anchor, site, off }: Assertion,
  since: Instant,
): PastForce | undefined {
  const { node } = step
  const { self, forced, runningSince, actedAt } = node
  const known = knownOutcome(node, { id, anchor })
  if (known !== undefined) return known
  // This node has obeyed the force, so it was found true when the ages were still accurate.
  if (node.durable.state.openForce?.id === id) return undefined
  // A member of a forced membership refutes a later force. A notice's delay makes the other force seem later,
  // so two forces that began almost together may refute each other. Both sides then stop.
  // Any other node refutes only if it is named, it or a fellow member was running before the force began
  // (`runningSince`), and it has acted since then (`actedAt`). Because `since` may be late, acting up to
  // `delayMax` earlier counts too. A needless refutation stops the forced side, and gives this node no right
  // that it did not have.
  const ranAllAlong = isForced(node)
    ? forced !== undefined && forced.since < since
    : off.includes(self.id) && runningSince < since && actedAt !== undefined && actedAt > since - delayMax
  if (!ranAllAlong) return undefined
  const refuted = { id, outcome: "refuted" } as const
  persist(step, { pastForce: refuted })
  const detail = `${self.name} was never off and continues; ${nameOf(node, anchor)} stops its services`
  raiseOverlap(step, { id, site, detail })
  return refuted
}

/** Whether a peer may be passing on a force that this node's force has replaced (SPEC FQ5.2). */
function mayBeOutdated(node: ServiceState, { id, anchor, at }: Force, from: NodeId): boolean {
  const held = node.forced?.force ?? awaitedForce(node)
  if (held === undefined || held.id === id || from === anchor) return false
  return held.anchor === anchor || (held.off.includes(anchor) && at < held.at)
}

/** Whether this node may obey a force that it cannot refute. */
function mayYield(node: ServiceState, { site, anchor, off }: Force, since: Instant, from: NodeId): boolean {
  // The anchor of an earlier force may rely on this node's answer (SPEC FQ15). So that force has to be
  // replaced by its own anchor or by one that names it, unless this node has been off since.
  const promised = (node.forced?.force ?? awaitedForce(node))?.anchor
  if (
    promised !== undefined &&
    promised !== anchor &&
    ![promised, node.self.id].some((id) => off.includes(id))
  )
    return false
  // This node obeys another force already. Outside a forced membership it switches to the later force. A
  // member of a forced membership keeps its own force. It gets here only if the other force is no later than
  // its own, and leaves it to the other side to refute this node's force.
  if (node.forced !== undefined) return !isForced(node) && node.forced.since < since
  // If a site other than the forced one is heard to hold a ticket, this node waits. That site is sent the
  // notices too, and refutes or yields first. By yielding now, this node would pass the forced epochs on to
  // it, and stop a holder that ran all along. `sharedTickets` are those that this site and others may hold,
  // and `holderHeard` is the other site whose heartbeats say that it holds one.
  // A ticket that the forced site cannot hold is no reason to wait, because its holder keeps it.
  const isContested = (ticket: Ticket) =>
    node.config.tickets.some(({ name, sites }) => name === ticket && sites.includes(site))
  // A holder that has yielded sends this node notices instead of heartbeats, so its last heartbeat is stale.
  const isSettled = (holder = site) => holder === site || node.sites.get(holder)?.reporter === from
  return sharedTickets(node).every(
    (state) => !isContested(state.ticket) || isSettled(holderHeard(node, state)),
  )
}

/** Raises the alert if this node, which is about to yield, owns a service and has acted during the force. */
export function reportOverlap(step: ServiceStep, { id, site, anchor, off }: Assertion, since: Instant): void {
  const { node } = step
  if (!off.includes(node.self.id) || (node.actedAt ?? since) <= since || !step.above.isOwner(node)) return
  const detail = `${node.self.name} started services before it heard of ${nameOf(node, anchor)}, and now yields`
  announceOverlap(step, { id, site, detail })
}

/**
 * Begins to obey a force. At the forced site a new membership forms, which is forced if it has the anchor,
 * and otherwise has no quorum. Another site gives up the tickets that the forced site may hold.
 */
export function obey(step: ServiceStep, force: Force, since: Instant): void {
  const { self, forced, witness } = step.node
  const replaced = forced?.force ?? awaitedForce(step.node)
  const lost = replaced?.anchor ?? witness.forcedBy
  // This node may be the only one that knows of the earlier force, even if the anchor is the same. A loss
  // that was accepted meanwhile has begun a later history, which the doubt does not affect.
  const isReplaced = replaced === undefined ? lost !== force.anchor : replaced.id !== force.id
  if (lost !== undefined && isReplaced) doubtSets(step, { anchor: lost, at: (replaced ?? force).at })
  // The new force may lapse before it has raised any epoch, and the earlier one is forgotten by then.
  if (replaced !== undefined && isReplaced) exceedForcedEpochs(step, replaced.site, replaced.at)
  hold(step, force, since)
  // The notice may have come through another node, whose join names this one. The anchor's ring then waits
  // for this node, so a session with the anchor is due at once. A node that returns to the anchor's site also
  // greets the other survivors, or the next ring could leave out the owner of a service.
  const isReturning = self.site === force.site && force.off.includes(self.id)
  for (const [id, peer] of step.node.peers)
    if (id === force.anchor || (isReturning && peer.sameSite && !force.off.includes(id)))
      setPeer(step.node, id, { nextHello: step.now })
  // `hold` has made this the force that the node obeys, so `yieldsTicket` is now true for the tickets that a
  // forced other site may hold. The votes that this site has collected for them may outlast the force, and
  // must not count again after it. `givenUp` makes all votes up to that epoch void.
  for (const { ticket, epoch: ticketEpoch, givenUp } of sharedTickets(step.node))
    if (yieldsTicket(step.node, ticket) && ticketEpoch > givenUp)
      updateTicket(step.node, ticket, () => ({ epoch: epoch(0), givenUp: ticketEpoch }))
  // Whether a membership is forced is decided when it forms, so a new one is formed.
  if (force.site === self.site || replaced?.site === self.site) enterGather(step, "quorum-forced", undefined)
}

/** A peer or the witness reports how a force has ended. */
export function onForceOver(
  step: ServiceStep,
  { id, outcome, written = [] }: PastForce & { readonly written?: readonly string[] },
): void {
  const { node } = step
  const { forced, self } = node
  const ended = [forced?.force, awaitedForce(node)].find((force) => force?.id === id)
  if (ended !== undefined) doubtSets(step, ended, ({ name }) => written.includes(name))
  if (ended !== undefined && outcome === "lapsed" && !isForced(node))
    exceedForcedEpochs(step, ended.site, node.wall)
  stopAbstaining(step, { id, outcome })
  // It is not the force that this node obeys, or that force is being undone already.
  if (forced?.force.id !== id || forced.undoneBy !== undefined) return
  const isHere = forced.force.site === self.site
  // Nothing has to be undone: the forced decisions stand because enough voters are back (`completed`), or
  // they were made at another site. From now on this node gets its rights by ordinary votes.
  if (outcome === "completed" || !isHere) {
    // A forced membership ends its force by an ordered message, so that all members do so at the same point.
    if (isForced(node)) return
    if (outcome === "lapsed") doubtSets(step, forced.force, (_, set) => isSetOf(step.node, set, forced.force))
    dropForce(step, outcome)
    if (isHere) enterGather(step, "force-ended", undefined)
    return
  }
  // The force of this site was refuted or has lapsed, so others may be acting.
  // A lapse frees the votes of the others, so they learn of it only once this side has stopped and restarted.
  const told = outcome === "lapsed" ? (node.view?.members ?? []) : [...node.peers.keys()]
  for (const peer of told) if (node.peers.has(peer)) sendOutcome(step, peer, forced.force, { id, outcome })
  beginUndo(step, persist(step, { pastForce: { id, outcome }, openForce: awaitedForce(node) }), outcome)
}

/**
 * Stops each service whose assignment this node still follows (`isFollowed`). Marks all peers as `unmet`, so
 * that the forced state reaches none of them before the restart has removed it.
 */
function beginUndo(step: ServiceStep, undoneBy: number, outcome: PastForce["outcome"]): void {
  const { node } = step
  giveUpAll(step, `the forced quorum is ${outcome}`)
  updateHeld(node, { undoneBy, unmet: [...node.peers.keys()] })
  enterGather(step, "force-ended", undefined)
}

/**
 * Restarts the agent. A start removes the force from the stored state, and leaves nothing of it in memory
 * (SPEC FQ8).
 */
function restart({ node: { config, configuration, activations, control }, effects }: ServiceStep): void {
  // The stops that are under way finish first, unless the control process, which runs them, is gone.
  if (control === "present" && [...activations.values()].some(({ phase }) => phase === "stopping")) return
  const document = configuration.document ?? configuration.fileDocument ?? ""
  effects.push({ kind: "exit", reason: "the forced quorum is undone", next: { config, document } })
}
