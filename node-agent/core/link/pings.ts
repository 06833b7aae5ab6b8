/**
 * Measures the links to a node for an operator (SPEC LN12): `quorumbeat ping`.
 *
 * A ping goes over every link to the node as a sealed frame of the requested size, and is answered over the
 * same link. The answer says when the ping arrived, and which earlier ones did, so that the operator learns
 * about each direction. Nothing here changes the state of a link.
 */

import { assert } from "../../../protocol/assert.ts"
import { u32Max, u48Max } from "../../../protocol/bytes.ts"
import { datagramBytesMax, type PingFrame, pingBytesMin } from "../../../protocol/frames/frame.ts"
import {
  after,
  earliest,
  type Instant,
  type Millis,
  millis,
  type NodeId,
  shown,
} from "../../../protocol/units.ts"
import { answersPings } from "../../../protocol/version.ts"
import type { CommandResult, Echo } from "../step/effects.ts"
import { refused } from "../step/effects.ts"
import type { LinkId, PingCommand } from "../step/events.ts"
import { sendOver } from "./send.ts"
import { versionWith } from "./session.ts"
import { onSizeAnswer, sizeProbeId } from "./size-probes.ts"
import type { Link, LinksState, LinksStep, Ping } from "./state.ts"

/** Timeout for an answer. Even in the slowest profile, a round trip takes less than half a second. */
const timeoutMin = millis(1_000)

/** Long frames take ten times as long over a serial line as the token. */
function timeoutOf({ links: { spares } }: LinksState): Millis {
  return spares === undefined ? timeoutMin : millis(Math.max(timeoutMin, 10 * spares.timings.retransmit))
}

/** Maximum number of outstanding pings from this node. */
const waitingMax = 16

/** An answer reports on earlier pings in a 32-bit mask. */
const rememberedMax = 32

/** The time in an answer counts microseconds in 48 bits, so it wraps after this many ms, or 8.9 years. */
export const pingClockPeriod = u48Max / 1_000

export function startPing(step: LinksStep, request: number, { node: to, size }: PingCommand): void {
  const { node, now } = step
  const refusal = refusalOf(node, to, size)
  const peer = node.links.peers.get(to)
  if (refusal !== undefined || peer === undefined) {
    step.effects.push({ kind: "answer-operator", request, result: refusal ?? unknownNode(to) })
    return
  }
  // The id has 32 bits, and 0 marks a size probe.
  peer.pings = (peer.pings % u32Max) + 1
  const id = peer.pings
  const echoes = peer.links.map(() => undefined)
  node.links.waiting = [
    ...node.links.waiting,
    { request, to, id, sentAt: now, deadline: after(now, timeoutOf(node)), echoes },
  ]
  const padding = size - pingBytesMin
  for (const [link, { isMissing }] of peer.links.entries())
    if (!isMissing) sendOver(step, to, link, { kind: "ping", id, link, at: 0, before: 0, padding })
}

function refusalOf(node: LinksState, to: NodeId, size: number): CommandResult | undefined {
  const other = node.config.nodes.find(({ id }) => id === to)
  if (other === undefined || to === node.self.id) return unknownNode(to)
  if (size < pingBytesMin || size > datagramBytesMax)
    return refused("size", `the frame size must be ${pingBytesMin} to ${datagramBytesMax} bytes`)
  const version = versionWith(node.sessions, to)
  if (version === undefined) return refused("not-heard", `${other.name} does not answer on any link`)
  if (version < answersPings) return refused("older-agent", `upgrade the agent of ${other.name} first`)
  if (node.links.waiting.length >= waitingMax) return refused("busy", "too many pings are outstanding")
  return undefined
}

function unknownNode(to: NodeId): CommandResult {
  return refused("unknown-node", `there is no other node ${to}`)
}

export function onPing(step: LinksStep, from: NodeId, arrived: LinkId, frame: PingFrame): void {
  const { node, now } = step
  const link = node.links.peers.get(from)?.links[frame.link]
  // A ping that arrives on a different link than it was sent on says nothing about either link.
  if (link === undefined || (arrived === "wan" ? 0 : arrived) !== frame.link) return
  if (frame.kind === "ping") {
    const at = Math.floor(shown(now) * 1_000) % u48Max
    sendOver(step, from, frame.link, {
      ...frame,
      kind: "ping-answer",
      at,
      before: arrivedBefore(link, frame.id),
    })
    if (frame.id !== sizeProbeId) link.pinged = [...link.pinged, frame.id].slice(-rememberedMax)
    return
  }
  if (frame.id === sizeProbeId) return onSizeAnswer(step, from, link, frame)
  const ping = node.links.waiting.find(({ to, id }) => to === from && id === frame.id)
  if (ping === undefined || ping.echoes[frame.link] !== undefined) return
  const echo: Echo = {
    sent: shown(ping.sentAt),
    answered: frame.at / 1_000,
    received: shown(now),
    before: frame.before,
  }
  const answered = { ...ping, echoes: ping.echoes.with(frame.link, echo) }
  node.links.waiting = node.links.waiting.map((each) => (each === ping ? answered : each))
  const links = node.links.peers.get(from)?.links ?? []
  if (answered.echoes.every((each, index) => each !== undefined || links[index]?.isMissing))
    finish(step, answered)
}

function arrivedBefore(link: Link, id: number): number {
  let bits = 0
  for (const each of link.pinged) {
    const back = id - 1 - each
    if (back >= 0 && back < rememberedMax) bits += 2 ** back
  }
  return bits
}

export function tickPings(step: LinksStep): void {
  for (const ping of step.node.links.waiting) if (ping.deadline <= step.now) finish(step, ping)
}

export function nextPingWork({ links }: LinksState): Instant | undefined {
  return links.waiting.length === 0 ? undefined : earliest(...links.waiting.map(({ deadline }) => deadline))
}

function finish(step: LinksStep, ping: Ping): void {
  const { links } = step.node
  const { request, id, echoes } = ping
  assert(links.waiting.includes(ping), "a ping is finished once")
  links.waiting = links.waiting.filter((each) => each !== ping)
  const asked = (links.peers.get(ping.to)?.links ?? []).filter(({ isMissing }) => !isMissing).length
  const message = `${echoes.filter((each) => each !== undefined).length} of ${asked} links answered`
  step.effects.push({
    kind: "answer-operator",
    request,
    result: { kind: "done", message, ping: { id, links: echoes.map((each) => each ?? null) } },
  })
}
