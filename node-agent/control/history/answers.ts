/** Answers queries that operators run from other nodes (SPEC LN13). */
import { deflateSync } from "node:zlib"
import * as v from "valibot"
import { parseJson } from "../../../protocol/json.ts"
import { type Ticket, ticketName, type WallTime, wallTime } from "../../../protocol/units.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import { asciiJson } from "../../core/step/json.ts"
import { probeFromHere, probeQuestion } from "../../host/joining/far-end.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { conflictsHere } from "../../host/kernel/machine-addresses.ts"
import { otherManagers } from "../../host/kernel/other-managers.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import type { SiteReport } from "../../status/verdict/overview/site-report.ts"
import { type ForwardingQuestion, forwardingQuestions } from "../api/forwarding.ts"
import { type InstanceAnswer, type InstanceRequest, instanceRequestSchema } from "../api/instance-requests.ts"
import { placementsIn } from "../api/rehearsal.ts"
import { type ClientQuestion, clientQuestion } from "../clients/questions.ts"
import { type PreflightAnswer, type PreflightQuestion, preflightQuestions } from "../preflight/questions.ts"
import { type ReceiverQuestion, receiverQuestions } from "../receivers/requests.ts"
import { type RehearsalResult, rehearsalResult } from "../services/failed-rehearsals.ts"
import { type HistoryEntry, withStatesAt } from "./history.ts"

/** The queries that a node answers. */
export type Question = v.InferInput<typeof questionSchema>

export interface NodeReport extends StatusAnswer {
  readonly is_rehearsing: boolean
}

export interface Answerer {
  readonly historySince: (from: WallTime) => Promise<readonly HistoryEntry[]>
  /** Returns the JSON that the command prints. */
  readonly doctor: (only: readonly string[]) => Promise<string>
  readonly reaches: (link: number) => Promise<boolean>
  /** Undefined before the first status. */
  readonly ticketObstacles: (ticket: string) => readonly string[] | undefined
  /** Undefined before the first status. Also asks for a new one. */
  readonly status: () => StatusAnswer | undefined
  /** Undefined if it is too large. */
  readonly overview: (answer: StatusAnswer) => SiteReport | undefined
  readonly instance: (request: InstanceRequest) => InstanceAnswer
  readonly preflight: (question: PreflightQuestion) => Promise<PreflightAnswer>
  readonly clients: (question: ClientQuestion | RehearsalResult) => Promise<object>
  readonly forwarded: (question: ForwardingQuestion) => Promise<object>
  readonly receivers: (question: ReceiverQuestion) => Promise<object>
  readonly localData?: (service: string) => Promise<object> | undefined
  /** Stops the agent, as SIGTERM does. */
  readonly leave: () => void
  readonly isRehearsing: () => Promise<boolean>
  /** Undefined if the core does not answer. */
  readonly returnTicket: (ticket: Ticket, by: string) => Promise<CommandResult | undefined>
}

export interface HistoryAnswer {
  readonly entries: readonly HistoryEntry[]
  /** Whether older entries were left out for lack of space. */
  readonly is_cut: boolean
  /** The node's wall clock. Agents before 0.3.0 do not send it. */
  readonly now_ms?: number
}

const questionSchema = v.variant("kind", [
  // `with_states` adds the states at that time. Agents before 0.3.0 ignore it.
  v.object({
    kind: v.literal("history"),
    since_ms: v.pipe(v.number(), v.finite()),
    with_states: v.optional(v.boolean()),
  }),
  // `quorumbeat doctor --json`, with these checks or all.
  v.object({ kind: v.literal("doctor"), only: v.array(v.pipe(v.string(), v.regex(/^[a-z][a-z-]*$/))) }),
  // Why this node's site would not start the services of the ticket, one sentence each.
  v.object({ kind: v.literal("ticket"), ticket: v.string() }),
  // This node's status, as a `NodeReport`.
  v.object({ kind: v.literal("status") }),
  // The whole `StatusAnswer`, compressed, because a command at another site polls it.
  v.object({ kind: v.literal("packed-status") }),
  ...forwardingQuestions,
  // For the dashboard of another site, as a `SiteReport`.
  v.object({ kind: v.literal("overview") }),
  // Where the services of this site run. The caller polls, so the status is refreshed more often.
  v.object({ kind: v.literal("placements") }),
  // Ends the rehearsal of a site: the operator `by` orders `ticket move` to the site of the asking node.
  v.object({ kind: v.literal("ticket-return"), ticket: v.string(), by: v.string() }),
  // For `quorumbeat node remove`: the agent stops, if its node is in standby and owns no service.
  v.object({ kind: v.literal("leave") }),
  // The other cluster managers that run on the machine, for `quorumbeat import apply`.
  v.object({ kind: v.literal("managers") }),
  // The data that the service's units keep on this machine, as a `FoundData`.
  v.object({ kind: v.literal("local-data"), service: v.string() }),
  // Tests the path to a machine that is joining.
  probeQuestion,
  instanceRequestSchema,
  ...preflightQuestions,
  clientQuestion,
  rehearsalResult,
  ...receiverQuestions,
  // Whether the node reaches any host through the interface of this link, numbered from 1 (SPEC CO2.3).
  v.object({ kind: v.literal("reach"), link: v.number() }),
  // Which of these virtual IPs the machine uses for itself, one sentence each.
  v.object({
    kind: v.literal("addresses"),
    ips: v.array(v.object({ address: v.pipe(v.string(), v.ip()), device: v.optional(v.string()) })),
  }),
])

/** Less than the 250,000 characters of an answer, because the entries are in an object. */
const historyCharactersMax = 249_000

export async function answerTo(text: string, answerer: Answerer): Promise<string> {
  const { historySince, doctor, ticketObstacles } = answerer
  const question = v.safeParse(questionSchema, parseJson(text))
  if (!question.success) return asciiJson({ error: "this agent does not support this query" })
  if (question.output.kind === "doctor")
    return asciiJson(parseJson(await doctor(question.output.only)) ?? noAnswer)
  if (question.output.kind === "instance") return asciiJson(answerer.instance(question.output))
  if (v.is(v.union(preflightQuestions), question.output))
    return asciiJson(await answerer.preflight(question.output))
  if (question.output.kind === "command-part" || question.output.kind === "command-run")
    return asciiJson(await answerer.forwarded(question.output))
  if (v.is(v.union(receiverQuestions), question.output))
    return asciiJson(await answerer.receivers(question.output))
  if (v.is(clientQuestion, question.output) || question.output.kind === "rehearsal-result")
    return asciiJson(await answerer.clients(question.output))
  if (question.output.kind === "packed-status") return asciiJson(packed(answerer.status()))
  if (question.output.kind === "local-data")
    return asciiJson((await answerer.localData?.(question.output.service)) ?? starting)
  if (question.output.kind === "leave") return asciiJson(leaveIfIdle(answerer))
  if (question.output.kind === "reach") return asciiJson(await answerer.reaches(question.output.link))
  if (question.output.kind === "ticket") return asciiJson(ticketObstacles(question.output.ticket) ?? starting)
  if (question.output.kind === "overview") return asciiJson(reportOf(answerer))
  if (question.output.kind === "status" || question.output.kind === "placements") {
    const answer = answerer.status()
    if (answer === undefined) return asciiJson(starting)
    if (question.output.kind === "placements") return asciiJson(placementsIn(answer))
    const status = { ...answer.status, events: [] }
    return asciiJson({ ...answer, status, is_rehearsing: await answerer.isRehearsing() } satisfies NodeReport)
  }
  if (question.output.kind === "ticket-return") {
    const result = await answerer.returnTicket(ticketName(question.output.ticket), question.output.by)
    return asciiJson(result ?? { error: "no answer; the command may still take effect" })
  }
  if (question.output.kind === "probe") {
    const foreign = async () => answerer.status()?.host.foreign_datagrams ?? 0
    return asciiJson(await probeFromHere(question.output, foreign))
  }
  if (question.output.kind === "managers") {
    const managers = otherManagers()
    return asciiJson(managers.kind === "ok" ? managers.value : { error: managers.error })
  }
  if (question.output.kind === "addresses") {
    const conflicts = await conflictsHere(question.output.ips)
    return asciiJson(conflicts.kind === "ok" ? conflicts.value : { error: conflicts.error })
  }
  const { since_ms, with_states } = question.output
  if (with_states !== true) return historyText(await historySince(wallTime(since_ms)))
  return historyText(withStatesAt(await historySince(wallTime(0)), since_ms))
}

function packed(answer: StatusAnswer | undefined): object {
  return answer === undefined
    ? starting
    : { deflated: deflateSync(JSON.stringify(answer)).toString("base64") }
}

function reportOf({ status, overview }: Answerer): object {
  const answer = status()
  if (answer === undefined) return starting
  return overview(answer) ?? { error: "the overview is too large" }
}

function leaveIfIdle({ status, leave }: Answerer): object {
  const { node, services = [] } = status()?.status ?? {}
  if (node?.standby !== true || services.some(({ owner }) => owner === node.name))
    return { error: "it is not in standby, or still runs a service", code: "not-idle" }
  // The answer goes out first.
  setImmediate(leave)
  return {}
}

const starting = { error: "the agent is starting" }
const noAnswer = { error: "the checks could not be run there" }

/** The newest entries that fit, in their order. */
function historyText(entries: readonly HistoryEntry[]): string {
  const texts: string[] = []
  let characters = 0
  for (const entry of entries.toReversed()) {
    const text = asciiJson(entry)
    characters += text.length + 1
    if (characters > historyCharactersMax) break
    texts.push(text)
  }
  const isCut = texts.length < entries.length
  return `{"entries":[${texts.reverse().join(",")}],"is_cut":${isCut},"now_ms":${wallNow()}}`
}
