/**
 * Requests that an operator's command sends to the agents of other nodes (SPEC LN13). The core only
 * transports the text; the other node's control process answers.
 */

import { type AnswerFrame, frameLimits, type QuestionFrame } from "../../../protocol/frames/frame.ts"
import { after, earliest, type Instant, millis, type NodeId } from "../../../protocol/units.ts"
import { answersPings } from "../../../protocol/version.ts"
import type { CommandResult } from "../step/effects.ts"
import { refused } from "../step/effects.ts"
import type { AskCommand, NodeEvent } from "../step/events.ts"
import { send } from "./send.ts"
import { peerIncarnation, versionWith } from "./session.ts"
import type { IncomingQuestion, LinksState, LinksStep, OutgoingQuestion } from "./state.ts"

/** Timeout for the next part. The other node may have to run a command to produce it. */
const timeout = millis(15_000)
/** Longer than a round trip between sites. */
const repeatAfter = millis(250)

const answerCharactersMax = frameLimits.textBytes * frameLimits.answerParts

export function startQuestion(step: LinksStep, request: number, { node: to, text }: AskCommand): void {
  const { node, now } = step
  const refusal = refusalOf(node, to, text)
  if (refusal !== undefined) {
    step.effects.push({ kind: "answer-operator", request, result: refusal })
    return
  }
  const { links } = node
  // Unlike a counter, the time does not restart with the agent, whose last question a peer may still have.
  // Peers up to 0.4.0 have no other way to tell the questions of two runs apart.
  links.lastQuestion = Math.max(Math.floor(now), links.lastQuestion + 1)
  const id = links.lastQuestion % questionIds
  const asked = { request, to, id, text, parts: [], sendAgainAt: now, deadline: after(now, timeout) }
  links.asked = [...links.asked, asked]
}

/** Question ids have 32 bits and wrap around after 49 days. */
const questionIds = 2 ** 32

function isLater(id: number, known: number): boolean {
  return id !== known && (id - known + questionIds) % questionIds < questionIds / 2
}

function refusalOf(node: LinksState, to: NodeId, text: string): CommandResult | undefined {
  const other = node.config.nodes.find(({ id }) => id === to)
  if (other === undefined || to === node.self.id)
    return refused("unknown-node", `there is no other node ${to}`)
  if (text.length > frameLimits.textBytes) return refused("size", "the question is too long")
  const version = versionWith(node.sessions, to)
  if (version === undefined) return refused("not-heard", `${other.name} does not answer on any link`)
  if (version < answersPings) return refused("older-agent", `upgrade the agent of ${other.name} first`)
  return node.links.asked.some((each) => each.to === to)
    ? refused("busy", `another request to ${other.name} is still pending`)
    : undefined
}

export function onAnswer(step: LinksStep, from: NodeId, { id, part, parts, text }: AnswerFrame): void {
  const { links } = step.node
  const asked = links.asked.find((each) => each.to === from && each.id === id)
  if (asked === undefined || part !== asked.parts.length) return
  const known = [...asked.parts, text]
  if (known.length === parts) return finish(step, asked, { kind: "done", message: known.join("") })
  const next = { ...asked, parts: known, sendAgainAt: step.now, deadline: after(step.now, timeout) }
  links.asked = links.asked.map((each) => (each === asked ? next : each))
}

function finish(step: LinksStep, asked: OutgoingQuestion, result: CommandResult): void {
  const { links } = step.node
  links.asked = links.asked.filter((each) => each !== asked)
  step.effects.push({ kind: "answer-operator", request: asked.request, result })
}

export function onQuestion(step: LinksStep, from: NodeId, { id, part, text }: QuestionFrame): void {
  const { links, sessions } = step.node
  const last = links.answered.find((each) => each.from === from)
  // The host names a question by its id alone, so it must finish with one before it gets that id again.
  if (last?.id === id && last.parts === undefined) return
  const known = last !== undefined && isOfCurrentRun(step.node, last) ? last : undefined
  if (known?.id === id) return answerPart(step, known, part)
  // A late copy of an earlier question has no text, or is older.
  if (part > 0 || text === "" || (known !== undefined && !isLater(id, known.id))) return
  const incarnation = peerIncarnation(sessions, from)
  keep(step, { from, incarnation, id, parts: undefined, until: after(step.now, timeout) })
  step.effects.push({ kind: "answer-question", from, id, text })
}

/** The ids of an earlier run say nothing about those of this one, because a reboot resets the clock. */
function isOfCurrentRun({ sessions }: LinksState, { from, incarnation }: IncomingQuestion): boolean {
  return incarnation === undefined || incarnation === peerIncarnation(sessions, from)
}

export function onQuestionAnswered(
  step: LinksStep,
  { from, id, text }: Extract<NodeEvent, { kind: "question-answered" }>,
): void {
  const question = step.node.links.answered.find((each) => each.from === from && each.id === id)
  if (question === undefined) return
  const answered = { ...question, parts: partsOf(text) }
  keep(step, answered)
  if (isOfCurrentRun(step.node, answered)) answerPart(step, answered, 0)
}

/** An empty answer is one empty part. The responder must stay within the size limit. */
function partsOf(text: string): readonly string[] {
  const count = Math.max(Math.ceil(Math.min(text.length, answerCharactersMax) / frameLimits.textBytes), 1)
  return Array.from({ length: count }, (_, part) =>
    text.slice(part * frameLimits.textBytes, (part + 1) * frameLimits.textBytes),
  )
}

function answerPart(step: LinksStep, answered: IncomingQuestion, part: number): void {
  const text = answered.parts?.[part]
  if (answered.parts === undefined || text === undefined) return
  keep(step, { ...answered, until: after(step.now, timeout) })
  const { from, id } = answered
  send(step, from, { kind: "answer", id, part, parts: answered.parts.length, text })
}

function keep({ node: { links } }: LinksStep, answered: IncomingQuestion): void {
  links.answered = [...links.answered.filter(({ from }) => from !== answered.from), answered]
}

export function tickQuestions(step: LinksStep): void {
  const { node, now } = step
  const { links } = node
  for (const asked of links.asked) {
    if (asked.deadline <= now) {
      const name = node.config.nodes.find(({ id }) => id === asked.to)?.name ?? asked.to
      finish(step, asked, refused("no-answer", `${name} did not answer`))
    } else if (asked.sendAgainAt <= now) askAgain(step, asked)
  }
  if (links.answered.some(({ until }) => until <= now))
    links.answered = links.answered.filter(({ until }) => until > now)
}

function askAgain(step: LinksStep, asked: OutgoingQuestion): void {
  const { links } = step.node
  const { to, id, parts, text } = asked
  const next = { ...asked, sendAgainAt: after(step.now, repeatAfter) }
  links.asked = links.asked.map((each) => (each === asked ? next : each))
  send(step, to, { kind: "question", id, part: parts.length, text: parts.length === 0 ? text : "" })
}

export function nextQuestionWork({ links }: LinksState): Instant | undefined {
  if (links.asked.length === 0 && links.answered.length === 0) return undefined
  return earliest(
    ...links.asked.flatMap(({ sendAgainAt, deadline }) => [sendAgainAt, deadline]),
    ...links.answered.map(({ until }) => until),
  )
}
