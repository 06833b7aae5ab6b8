/**
 * Tells the operators on both sides that a forced quorum has overlapped with another quorum (SPEC FQ13).
 *
 * An operator forces a quorum by naming absent nodes and asserting that they are off. A named node has
 * *acted* if its site could run services, or voted for one that could, without the force. If it acted during
 * the force, a service may have been active twice, and its data may have diverged. That is an *overlap*.
 * Often only one side can see it, so that side stores the *news* and repeats it until each peer confirms it,
 * also across restarts.
 *
 * There are two kinds of news. News with a `detail` describes an overlap that the sender has found. The other
 * kind comes from an *anchor*, the node that took the command, whose restart has ended the force. It cannot
 * know whether there was an overlap. So its news gives the period of the force, and each named node compares
 * that with its own history.
 *
 * The news raises alerts and the epochs of later claims. It grants no right, so wall clocks are good enough.
 * Doubts and the questions of abstainers are repeated along with it.
 */

import { type Instant, millis, type NodeId } from "../../../protocol/units.ts"
import { abstainsForAnchor, forcesQuorum } from "../../../protocol/version.ts"
import { sendBytes } from "../link/send.ts"
import { sealTo, versionWith } from "../link/session.ts"
import type { SiteMessage } from "../link/site-messages.ts"
import { awaitedForce } from "../quorum/force-rules.ts"
import { hasQuorum } from "../quorum/rights.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { noteNewsSent } from "../step/force-changes.ts"
import type { Overlap } from "../step/force-state.ts"
import { asciiJson } from "../step/json.ts"
import { report } from "../step/notices.ts"
import { nameOf, persist, type Step } from "../step/step.ts"
import { doubtedHistories, doubtedServices, doubtLaterSets, sendDoubts, storeDoubts } from "./doubts.ts"
import { exceedForcedEpochs } from "./lapsed-epochs.ts"

/** Raises the alert, unless this agent's recent events have one for that force. Returns whether it is new. */
export function raiseOverlap(step: Step, { id, site, detail }: Overlap): boolean {
  // The witness accepts no dots in a cause.
  const cause = `force:${id.replaceAll(".", "-")}`
  if (step.node.recent.some((event) => event.cause === cause)) return false
  report(step, "forced-overlap", site, detail, { cause })
  return true
}

/** Raises the alert here, and stores the news for all other nodes. */
export function announceOverlap(step: Step, overlap: Overlap): void {
  if (!raiseOverlap(step, overlap)) return
  const { config, self } = step.node
  const to = config.nodes.map(({ id }) => id).filter((id) => id !== self.id)
  persist(step, { forceNews: { news: overlap, to } })
}

/**
 * Announces an overlap if this node acknowledged writes as a primary since the force began. After a restart,
 * only its stored high-water marks show that: each has a time, and names the primary first.
 */
export function reportWritesSince(step: Step, { id, site }: Omit<Overlap, "detail">, since: Instant): void {
  const { self, wall, highWater } = step.node
  for (const { own } of highWater.values()) {
    // Another node was the primary, the clock was set back, or the mark is older than the force.
    if (own?.nodes[0] !== self.id || own.time > wall || wall - own.time >= step.now - since) continue
    const detail = `by its clock, ${self.name} acknowledged writes of ${own.service} after quorum was forced`
    announceOverlap(step, { id, site, detail })
  }
}

/** Time in ms between repetitions of the news. It needs no timer, because heartbeats cause steps. */
const newsInterval = 1_000

export function repeatForceNews(step: ServiceStep): void {
  const { durable, forceNewsAt } = step.node
  if (forceNewsAt !== undefined && step.now - forceNewsAt < newsInterval) return
  const hasNews = durable.state.forceNews !== undefined || awaitedForce(step.node) !== undefined
  if (!hasNews && (hasQuorum(step.node, step.now) || doubtedServices(step.node).length === 0)) return
  noteNewsSent(step)
  for (const peer of step.node.peers.keys()) sendForceNews(step, peer)
}

/** Asks whether the force for which this node abstains has ended (`lost-anchor.ts`). */
function askForOutcome(step: ServiceStep, peer: NodeId): void {
  const force = awaitedForce(step.node)
  if (force === undefined) return
  // An older agent takes the question for a notice, which is harmless only at the anchor.
  if (peer === force.anchor || (versionWith(step.node.sessions, peer) ?? 0) >= abstainsForAnchor)
    sendForceMessage(step, peer, { kind: "force", force, age: millis(0), isQuestion: true })
}

/** Also called for each accepted handshake (hello), so that a node which starts gets the news at once. */
export function sendForceNews(step: ServiceStep, peer: NodeId): void {
  const { durable, wall } = step.node
  const { forceNews } = durable.state
  sendDoubts(step, peer)
  if (forceNews?.to.includes(peer)) {
    const doubted = doubtedHistories(step.node)
    sendForceMessage(step, peer, { kind: "force-news", news: forceNews.news, wall, doubted })
  }
  askForOutcome(step, peer)
}

type NewsMessage = SiteMessage & { readonly kind: "force-news" }

/** The news is confirmed only once all that it causes is on the disk, so usually when it is repeated. */
export function onForceNews(step: ServiceStep, from: NodeId, message: NewsMessage): void {
  judgeNews(step, from, message)
  if (!storeDoubts(step, message.doubted ?? [])) return
  const { written, ordered } = step.node.durable
  if (written >= ordered) sendForceMessage(step, from, { kind: "force-news-heard", id: message.news.id })
}

/**
 * Whether the peer has yet to confirm a force of this node, or its lapse. It could still act as if there had
 * been none, so the operator must not be told that it is back (SPEC FQ19.3).
 */
export function isUnawareOfForce({ forced, durable, sessions, self }: ServiceState, peer: NodeId): boolean {
  if ((versionWith(sessions, peer) ?? forcesQuorum) < forcesQuorum) return false
  if (forced?.force.anchor === self.id)
    return forced.unmet.includes(peer) || forced.restarted?.includes(peer) === true
  const { pastForce, forceNews } = durable.state
  return pastForce?.outcome === "lapsed" && forceNews?.to.includes(peer) === true
}

function judgeNews(step: ServiceStep, from: NodeId, { news, wall, doubted = [] }: NewsMessage): void {
  const { node, now } = step
  const { id, site } = news
  // The sender has seen the overlap itself.
  if ("detail" in news) {
    raiseOverlap(step, news)
    return
  }
  // The sender is an anchor that has restarted. The force lasted from `news.from` to `news.until`. Both are
  // turned into ages with the sender's own clock (`wall`), so the two nodes' clocks need not agree.
  const { pastForce } = node.durable.state
  exceedForcedEpochs(step, site, news.until)
  doubtLaterSets(step, { id, anchor: from, at: news.from }, doubted)
  // Only a named node can have acted beside the force.
  if (news.off?.includes(node.self.id) === false) return
  // A force is `refuted` if a named node turned out to be running. A record of that is no sign that this node
  // obeyed the force.
  const hasYielded = node.forced?.force.id === id || (pastForce?.id === id && pastForce.outcome !== "refuted")
  // This node has obeyed the force, or has not acted since it began.
  if (hasYielded || node.actedAt === undefined || now - node.actedAt > wall - news.from) return
  const ranMeanwhile = now - node.runningSince > wall - news.until
  // This node started after the force had ended. That matters only if the forced side promoted a replica,
  // whose writes a service that runs here may lack.
  if (!ranMeanwhile && !(news.hasPromoted && step.above.isOwner(node))) return
  const detail = `${node.self.name} continued without knowing of the force, which ended with a restart of ${nameOf(node, from)}`
  announceOverlap(step, { id, site, detail })
}

export function onForceNewsHeard(step: ServiceStep, from: NodeId, id: string): void {
  const { forceNews } = step.node.durable.state
  if (forceNews?.news.id !== id || !forceNews.to.includes(from)) return
  const to = forceNews.to.filter((peer) => peer !== from)
  persist(step, { forceNews: to.length > 0 || forceNews.isOpen ? { ...forceNews, to } : undefined })
}

/** A peer that has restarted may have lost its record, and with it the news of the lapse (SPEC FQ13.3). */
export function repeatLapseTo(step: ServiceStep, peer: NodeId): void {
  const { durable, sessions } = step.node
  const { forceNews } = durable.state
  if (forceNews?.isOpen !== true || forceNews.to.includes(peer)) return
  // An older agent would take the news to mean that it was named.
  if ((versionWith(sessions, peer) ?? 0) < abstainsForAnchor) return
  persist(step, { forceNews: { ...forceNews, to: [...forceNews.to, peer] } })
}

/** From now on, the news is kept only for the peers that have not confirmed it. */
export function settleLapse(step: Step): void {
  const { news, to = [] } = step.node.durable.state.forceNews ?? {}
  persist(step, { forceNews: news !== undefined && to.length > 0 ? { news, to } : undefined })
}

/**
 * Sends a message about a force. Unlike `send`, this also reaches nodes that were said to be off and have not
 * accepted the force, to which all other traffic is blocked. Older agents get nothing.
 */
export function sendForceMessage(step: ServiceStep, to: NodeId, message: SiteMessage): void {
  const { sessions } = step.node
  if ((versionWith(sessions, to) ?? 0) < forcesQuorum) return
  const bytes = sealTo(sessions, to, { kind: "site", text: asciiJson(message) })
  if (bytes !== undefined) sendBytes(step, to, bytes)
}
