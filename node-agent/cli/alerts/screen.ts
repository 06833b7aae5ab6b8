/** Formats the witness's answers for `quorumbeat alerts`. */

import { succeeded } from "../../host/output.ts"
import {
  answers,
  checkAnswer,
  type DeliveryAnswer,
  type IncidentAnswer,
  type SilenceAnswer,
} from "../../host/witness/answers.ts"
import type { Rehearsal } from "./dry-run.ts"

type NotificationAnswer = Pick<
  DeliveryAnswer,
  "receiver" | "action" | "at_ms" | "repeat" | "escalation" | "incidents"
>

interface Warned {
  readonly warnings?: readonly string[] | undefined
}

export function incidents(answer: unknown): string {
  const { incidents: found } = succeeded(checkAnswer(answers.incidents, answer))
  return found.length === 0 ? "no incidents" : found.map(line).join("\n")
}

export function standing(answer: unknown): string {
  const story = succeeded(checkAnswer(answers.story, answer))
  const now = story.now.map(({ receiver, text, look_again_at_ms: next }) => {
    const until = next === undefined ? "" : ` (until ${time(next)})`
    return `  ${(receiver ?? "").padEnd(16)} ${text}${until}`
  })
  const detail = story.detail === "" ? [] : [`  ${story.detail}`]
  return [`${line(story)}${story.flapping ? "  FLAPPING" : ""}`, ...detail, ...now].join("\n")
}

export function story(answer: unknown): string {
  const incident = succeeded(checkAnswer(answers.story, answer))
  const history = incident.history.map(({ at_ms: at, receiver, text }) => {
    return `  ${time(at)}  ${(receiver ?? "").padEnd(16)} ${text}`
  })
  const sent = incident.deliveries.flatMap((each) => [deliveryLine(each), ...attemptLines(each)])
  return [
    standing(answer),
    "history:",
    ...history,
    ...(sent.length === 0 ? [] : ["deliveries:", ...sent]),
  ].join("\n")
}

export function silences(answer: unknown): string {
  const { silences: found } = succeeded(checkAnswer(answers.silences, answer))
  return found.length === 0 ? "no silences" : found.map(silenceLine).join("\n")
}

export function silence(answer: unknown): string {
  const set = succeeded(checkAnswer(answers.silence, answer))
  return [silenceLine(set), ...warningLines(set)].join("\n")
}

export function deliveries(answer: unknown): string {
  const { deliveries: found } = succeeded(checkAnswer(answers.deliveries, answer))
  return found.length === 0 ? "no deliveries" : found.map(deliveryLine).join("\n")
}

export function replayed(answer: unknown): string {
  const { replayed: ids } = succeeded(checkAnswer(answers.replayed, answer))
  return ids.length === 0 ? "nothing to send again" : `sent again: ${ids.join(", ")}`
}

export function tested(answer: unknown): string {
  const { receiver, attempts } = succeeded(checkAnswer(answers.tested, answer))
  return attempts
    .map(
      ({ action, outcome, reason, ms }) => `${receiver}  ${action.padEnd(8)} ${outcome}  ${reason}  ${ms} ms`,
    )
    .join("\n")
}

export function taken(answer: unknown): string {
  const checked = succeeded(checkAnswer(answers.rules, answer))
  const { receivers, routes, stored } = checked
  const named = receivers.map(({ name, kind }) => `${name} (${kind})`).join(", ")
  const summary = `${receivers.length} receivers${named === "" ? "" : `: ${named}`}; ${routes} routes`
  return [...warningLines(checked), `${stored ? "stored" : "well-formed"}: ${summary}`].join("\n")
}

function warningLines({ warnings = [] }: Warned): readonly string[] {
  return warnings.map((warning) => `warning: ${warning}`)
}

export function rehearsal({ events, notifications, isCut, milliseconds, warnings }: Rehearsal): string {
  const lines = notifications.map(({ at, ...notification }) =>
    notificationLine({ ...notification, at_ms: at }),
  )
  const receivers = [...new Set(notifications.map(({ receiver }) => receiver))]
  const counts = receivers.map((name) => {
    return `${name} ${notifications.filter(({ receiver }) => receiver === name).length}`
  })
  const more = isCut ? " and more" : ""
  return [
    ...warningLines({ warnings }),
    ...lines,
    `${events} events in seven days, ${notifications.length}${more} notifications${counts.length === 0 ? "" : `: ${counts.join(", ")}`}; replayed in ${milliseconds} ms`,
  ].join("\n")
}

function line({
  id,
  state,
  severity,
  title,
  count,
  since_ms,
  opened_at_ms: since = since_ms,
  acknowledged_by: by,
}: IncidentAnswer): string {
  const times = count > 1 ? `  ${count} times` : ""
  const who = by === undefined ? "" : `  by ${by}`
  return `${id.slice(0, 8)}  ${state.padEnd(12)} ${severity.padEnd(8)} ${time(since)}  ${title}${times}${who}`
}

function silenceLine(silence: SilenceAnswer): string {
  const { id, kind, state, match, author, reason, starts_at_ms: from, ends_at_ms: to } = silence
  return `${id}  ${kind} ${state}  ${time(from)} to ${time(to)}  ${match.join(" ")}  ${author}: ${reason}`
}

function deliveryLine(delivery: DeliveryAnswer): string {
  const { id, state, attempts, reason, next_at_ms: next } = delivery
  const again = next === undefined ? "" : `, next ${time(next)}`
  return `${id}  ${state}, ${attempts} attempts${again}  ${notificationLine(delivery)}  ${reason}`
}

function attemptLines({ log }: DeliveryAnswer): readonly string[] {
  return log.map(({ at_ms: at, ms, reason }) => `    ${time(at)}  ${reason}  ${ms} ms`)
}

function notificationLine({
  at_ms: at,
  receiver,
  action,
  repeat,
  escalation,
  incidents: about,
}: NotificationAnswer): string {
  const [first, ...more] = about
  const others = more.length === 0 ? "" : ` and ${more.length} more`
  const step = escalation === 0 ? "" : ` step ${escalation}`
  const again = repeat === 0 ? "" : ` repeat ${repeat}`
  return `${time(at)}  ${receiver.padEnd(16)} ${action}${again}${step}  ${first?.title ?? ""}${others}`
}

function time(at: number): string {
  return new Date(at).toISOString().replace(/\.\d+Z$/, "Z")
}
