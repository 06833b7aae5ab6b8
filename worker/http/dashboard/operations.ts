/** The operations on the witness's dashboard. None of them affects the cluster's machines. */
import * as v from "valibot"
import { silenceSchema } from "../../alert-service/commands.ts"
import type { ObjectAnswer } from "../../cluster/cluster.ts"
import { readClock } from "../../common/clock.ts"
import { errorAnswer } from "../../common/errors.ts"
import { messageOf } from "../../portable/alerts/rules/schema-messages.ts"
import type { ActionResult } from "../../portable/dashboard/view.ts"
import { durationText } from "../../portable/dashboard/words.ts"
import type { ApiCommand } from "../api.ts"

/** Returns the command for a dashboard request, or an error message if the request is invalid. */
export function commandFor(
  route: string,
  fields: Readonly<Record<string, unknown>>,
  user: string,
): ApiCommand | string {
  const [, incident, verb] = /^POST incidents\/([^/]+)\/(acknowledge|resolve)$/.exec(route) ?? []
  if (incident !== undefined)
    return {
      to: "alerts",
      command: { kind: verb === "resolve" ? "resolve" : "acknowledge", incident, by: user },
    }
  const delivery = /^POST deliveries\/([^/]+)\/replay$/.exec(route)?.[1]
  if (delivery !== undefined) return { to: "alerts", command: { kind: "replay", id: delivery } }
  const silence = /^DELETE silences\/([^/]+)$/.exec(route)?.[1]
  if (silence !== undefined) return { to: "alerts", command: { kind: "end-silence", id: silence } }
  return route === "POST silences" ? silenceFor(fields, user) : "there is no such operation"
}

const hourMs = 3_600_000
/** A longer silence is more likely a typing error than a plan. The API has no such limit. */
const silenceDaysMax = 90

function silenceFor(
  {
    match = "",
    hours,
    duration = hours === undefined ? "" : `${hours}h`,
    reason = "",
  }: Readonly<Record<string, unknown>>,
  user: string,
): ApiCommand | string {
  const length = durationOf(String(duration))
  if (!(length >= 1_000)) return "Enter a duration with its unit, for example 30m, 2h or 7d."
  if (length > silenceDaysMax * 24 * hourMs)
    return `The duration is too long. A silence can last at most ${silenceDaysMax} days here.`
  const ends_at_ms = Math.round(readClock() + length)
  const wanted = { match: matchersIn(String(match)), author: user, reason: String(reason), ends_at_ms }
  const silence = v.safeParse(silenceSchema, wanted, { message: messageOf })
  if (silence.success) return { to: "alerts", command: { kind: "silence", silence: silence.output } }
  const [{ path, message }] = silence.issues
  return `${path?.[0].key === "match" ? "Matchers" : path?.[0].key === "reason" ? "Reason" : "Your name"}: ${message}`
}

const durationUnits: readonly (readonly [RegExp, number])[] = [
  [/^s(ec(ond)?s?)?$/, 1_000],
  [/^m(in(ute)?s?)?$/, 60_000],
  [/^h(ours?)?$/, hourMs],
  [/^d(ays?)?$/, 24 * hourMs],
]

/** Reads `2h`, `1,5 hours` or `7 days` as ms. NaN for anything else. */
function durationOf(text: string): number {
  const [, count = "", unit = ""] =
    /^(\d+(?:[.,]\d+)?(?:e\+?\d+)?) *([a-z]+)$/.exec(text.trim().toLowerCase()) ?? []
  return (
    Number(count.replace(",", ".")) * (durationUnits.find(([name]) => name.test(unit))?.[1] ?? Number.NaN)
  )
}

/** Splits at spaces, commas and `and` outside quotes. Phones type curly quotes. */
function matchersIn(text: string): readonly string[] {
  const parts = text
    .replaceAll(/[\u201c-\u201e]/g, '"')
    .match(/[a-z_]+ *(=~|!~|!=|=) *("[^"]*"|[^\s,]+)|[^\s,]+/g)
  return (parts ?? []).filter((part) => part !== "and")
}

/** The cluster's answer to a command of `commandFor`, in words for the user. */
export function outcomeOf({ command }: ApiCommand, answer: ObjectAnswer): ActionResult {
  if (answer.kind === "refused") {
    const { message, status } = errorAnswer(answer.reason)
    const isDetailAnId = status === 404 || answer.reason === "delivery-pending"
    return {
      message: isDetailAnId || answer.detail === "" ? message : `${message} (${answer.detail})`,
      isDone: false,
    }
  }
  switch (command.kind) {
    case "silence": {
      const { starts_at_ms, ends_at_ms, warnings } = JSON.parse(answer.body)
      // The silence starts a moment after its end was computed.
      const length = ends_at_ms - starts_at_ms
      const shown = length < 60_000 ? length : Math.round(length / 60_000) * 60_000
      return { message: `Silence added for ${durationText(shown)}`, isDone: true, warnings }
    }
    case "acknowledge":
      return { message: "Acknowledged. Reminders and escalation stop.", isDone: true }
    case "resolve":
      return { message: "The incident is resolved.", isDone: true }
    case "end-silence":
      return { message: "The silence has ended.", isDone: true }
    default:
      return { message: "The notification is queued again.", isDone: true }
  }
}
