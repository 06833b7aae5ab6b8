/**
 * One interface for all kinds of receivers: their settings, the request for a notification, and response
 * handling. A new kind needs its own file and one line in each table here.
 */
import * as v from "valibot"
import type { WallTime } from "../../../../protocol/units.ts"
import type {
  HttpAnswer,
  HttpRequest,
  Notification,
  NotificationAction,
  Outcome,
  RequestContext,
} from "../notification.ts"
import { alertmanager, alertmanagerSchema } from "./alertmanager.ts"
import { betterStack, betterStackSchema } from "./better-stack.ts"
import { basicCredentials } from "./credentials.ts"
import { discord, discordSchema } from "./discord.ts"
import { incidentIo, incidentIoSchema } from "./incident-io.ts"
import type { KindFacts, ReceiverKind, Traits } from "./kind.ts"
import { type MailReceiver, mail, mailSchema } from "./mail.ts"
import { ntfy, ntfySchema } from "./ntfy.ts"
import { opsgenie, opsgenieSchema } from "./opsgenie.ts"
import { defaultOutcome } from "./outcome.ts"
import { pagerduty, pagerdutySchema } from "./pagerduty.ts"
import { slack, slackSchema } from "./slack.ts"
import { teams, teamsSchema } from "./teams.ts"
import { telegram, telegramSchema } from "./telegram.ts"
import { webhook, webhookSchema } from "./webhook.ts"

export const receiverSchema = v.variant("kind", [
  alertmanagerSchema,
  betterStackSchema,
  discordSchema,
  incidentIoSchema,
  mailSchema,
  ntfySchema,
  opsgenieSchema,
  pagerdutySchema,
  slackSchema,
  teamsSchema,
  telegramSchema,
  webhookSchema,
])

export type Receiver = v.InferOutput<typeof receiverSchema>
/** Mail has `sendMail` instead of a request and a response. */
export type HttpReceiver = Exclude<Receiver, MailReceiver>

const kinds: { readonly [Each in HttpReceiver as Each["kind"]]: ReceiverKind<Each> } = {
  alertmanager,
  "better-stack": betterStack,
  discord,
  "incident-io": incidentIo,
  ntfy,
  opsgenie,
  pagerduty,
  slack,
  teams,
  telegram,
  webhook,
}

function kindOf({ kind }: Receiver): KindFacts<Receiver, string> {
  return kind === "mail" ? mail : kinds[kind]
}

function httpKindOf({ kind }: HttpReceiver): ReceiverKind<HttpReceiver, string> {
  return kinds[kind]
}

/** The request for a notification; `undefined` if it is not sent (`skipReasonOf` has the reason). */
export async function requestFor(
  notification: Notification,
  receiver: HttpReceiver,
  context: RequestContext,
): Promise<HttpRequest | undefined> {
  const { traits, request } = httpKindOf(receiver)
  return traits.mute[notification.action] === undefined ? request(receiver, notification, context) : undefined
}

/** Why a notification is not sent to a service. */
export function skipReasonOf(receiver: Receiver, action: NotificationAction): string {
  return (
    kindOf(receiver).traits.mute[action] ??
    "the service already has it, never received the first notification, or its response was lost"
  )
}

/** Classifies a response. The reason contains no secrets, even if the response does. */
export function classify(receiver: HttpReceiver, answer: HttpAnswer, now: WallTime): Outcome {
  const cleaned = withoutSecrets(answer, secretTexts(receiver))
  const own = cleaned.kind === "answered" ? httpKindOf(receiver).outcome?.(cleaned) : undefined
  return own ?? defaultOutcome(cleaned, now)
}

/** Equal for receivers whose notifications arrive at the same place. Contains secrets. */
export function destinationOf(receiver: Receiver): string {
  const settings: Readonly<Record<string, unknown>> = receiver
  return JSON.stringify([receiver.kind, ...kindOf(receiver).destination.map((name) => settings[name])])
}

export function traitsOf(receiver: Receiver): Traits {
  return kindOf(receiver).traits
}

/** The receiver as the API shows it: only the last characters of secrets and the origin of secret URLs. */
export function describeReceiver(receiver: Receiver): object {
  const { secrets } = kindOf(receiver)
  const settings = Object.entries(receiver).filter(([, value]) => value !== undefined)
  return Object.fromEntries(
    settings.map(([setting, value]) => [
      setting,
      secrets.includes(setting) ? masked(setting, String(value)) : value,
    ]),
  )
}

/** Enough to recognise a secret. Passwords and short secrets are hidden completely. */
function masked(setting: string, secret: string): string {
  if (setting === "password") return "..."
  if (URL.canParse(secret) && secret.includes("://")) return `${new URL(secret).origin}/...`
  return secret.length < 16 ? "..." : `...${secret.slice(-4)}`
}

/** Shorter strings are not secrets, and may be ordinary words in a response. */
const secretCharactersMin = 8

/** All strings that must not appear in a reason: the secrets, and the parts of secret URLs. */
function secretTexts(receiver: Receiver): readonly string[] {
  const { secrets } = kindOf(receiver)
  const values = Object.entries(receiver).flatMap(([setting, value]) =>
    secrets.includes(setting) && value !== undefined ? [String(value)] : [],
  )
  const basic = "username" in receiver ? basicCredentials(receiver) : undefined
  return [...values, basic ?? ""]
    .flatMap((value) => [value, ...partsOfUrl(value)])
    .filter(({ length }) => length >= secretCharactersMin)
    .toSorted((a, b) => b.length - a.length)
}

function partsOfUrl(text: string): readonly string[] {
  if (!text.includes("://") || !URL.canParse(text)) return []
  const { pathname, search, searchParams } = new URL(text)
  return [`${pathname}${search}`, pathname, search, ...pathname.split("/"), ...searchParams.values()]
}

function withoutSecrets(answer: HttpAnswer, secrets: readonly string[]): HttpAnswer {
  const clean = (text: string): string =>
    secrets.reduce((rest, secret) => rest.replaceAll(secret, "..."), text)
  return answer.kind === "failed"
    ? { ...answer, reason: clean(answer.reason) }
    : { ...answer, body: clean(answer.body) }
}
