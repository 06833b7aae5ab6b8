/**
 * Makes an overlap known on both sides, even if only one has noticed it (SPEC FQ13).
 * Nothing here changes a right, so the sender's wall clock is good enough for ages.
 */

import type { Instant, NodeId } from "../../../protocol/units.ts"
import { forcesQuorum } from "../../../protocol/version.ts"
import { sendBytes } from "../link/send.ts"
import { sealTo, versionWith } from "../link/session.ts"
import type { SiteMessage } from "../link/site-messages.ts"
import type { ServiceStep } from "../service/state.ts"
import { noteNewsSent } from "../step/force-changes.ts"
import type { Overlap } from "../step/force-state.ts"
import { asciiJson } from "../step/json.ts"
import { report } from "../step/notices.ts"
import { nameOf, persist, type Step } from "../step/step.ts"

/** Raises the alert once for each force. Returns whether it is new. */
export function raiseOverlap(step: Step, { id, site, detail }: Overlap): boolean {
  // The witness accepts no dots in a cause.
  const cause = `force:${id.replaceAll(".", "-")}`
  if (step.node.recent.some((event) => event.cause === cause)) return false
  report(step, "forced-overlap", site, detail, { cause })
  return true
}

export function announceOverlap(step: Step, overlap: Overlap): void {
  if (!raiseOverlap(step, overlap)) return
  const { config, self } = step.node
  const to = config.nodes.map(({ id }) => id).filter((id) => id !== self.id)
  persist(step, { forceNews: { news: overlap, to } })
}

/** After a restart, only its marks tell a node that it was a primary during the force. */
export function reportWritesSince(step: Step, { id, site }: Omit<Overlap, "detail">, since: Instant): void {
  const { self, wall, highWater } = step.node
  for (const { own } of highWater.values()) {
    if (own?.nodes[0] !== self.id || own.time > wall || wall - own.time >= step.now - since) continue
    const detail = `by its clock, ${self.name} acknowledged writes of ${own.service} after quorum was forced`
    announceOverlap(step, { id, site, detail })
  }
}

/** In ms. It needs no wake-up, because heartbeats cause steps. */
const newsInterval = 1_000

export function repeatForceNews(step: ServiceStep): void {
  const { durable, forceNewsAt } = step.node
  const { forceNews } = durable.state
  if (forceNews === undefined || (forceNewsAt !== undefined && step.now - forceNewsAt < newsInterval)) return
  noteNewsSent(step)
  for (const peer of forceNews.to) sendForceNews(step, peer)
}

/** Also called for each hello, so that a node which starts has the news before it acts. */
export function sendForceNews(step: ServiceStep, peer: NodeId): void {
  const { durable, wall } = step.node
  const { forceNews } = durable.state
  if (forceNews?.to.includes(peer))
    sendForceMessage(step, peer, { kind: "force-news", news: forceNews.news, wall })
}

export function onForceNews(
  step: ServiceStep,
  from: NodeId,
  { news, wall }: SiteMessage & { readonly kind: "force-news" },
): void {
  const { node, now } = step
  const { id, site } = news
  sendForceMessage(step, from, { kind: "force-news-heard", id })
  if ("detail" in news) {
    raiseOverlap(step, news)
    return
  }
  const { pastForce } = node.durable.state
  const hasYielded = node.forced?.force.id === id || (pastForce?.id === id && pastForce.outcome !== "refuted")
  if (hasYielded || node.actedAt === undefined || now - node.actedAt > wall - news.from) return
  const ranMeanwhile = now - node.runningSince > wall - news.until
  if (!ranMeanwhile && !(news.hasPromoted && step.above.isOwner(node))) return
  const detail = `${node.self.name} continued without knowing of the force, which ended with a restart of ${nameOf(node, from)}`
  announceOverlap(step, { id, site, detail })
}

export function onForceNewsHeard(step: ServiceStep, from: NodeId, id: string): void {
  const { forceNews } = step.node.durable.state
  if (forceNews?.news.id !== id || !forceNews.to.includes(from)) return
  const to = forceNews.to.filter((peer) => peer !== from)
  persist(step, { forceNews: to.length > 0 ? { ...forceNews, to } : undefined })
}

/** Unlike `send`, this also reaches the nodes that have not yielded. */
export function sendForceMessage(step: ServiceStep, to: NodeId, message: SiteMessage): void {
  const { sessions } = step.node
  if ((versionWith(sessions, to) ?? 0) < forcesQuorum) return
  const bytes = sealTo(sessions, to, { kind: "site", text: asciiJson(message) })
  if (bytes !== undefined) sendBytes(step, to, bytes)
}
