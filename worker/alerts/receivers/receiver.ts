/**
 * One interface for all kinds of receivers: their settings, the request for a notification, and response
 * handling. A new kind needs its own file and one line in each table here.
 */
import * as v from "valibot"
import { never } from "../../../protocol/assert.ts"
import type { Millis, WallTime } from "../../../protocol/units.ts"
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
import type { ReceiverKind, Traits } from "./kind.ts"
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
  ntfySchema,
  opsgenieSchema,
  pagerdutySchema,
  slackSchema,
  teamsSchema,
  telegramSchema,
  webhookSchema,
])

export type Receiver = v.InferOutput<typeof receiverSchema>

/** A kind of receiver together with the settings of one receiver. */
interface Bound {
  readonly traits: Traits
  readonly address: string
  /** Names of settings. */
  readonly secrets: readonly string[]
  readonly destination: readonly unknown[]
  request(notification: Notification, context: RequestContext): HttpRequest | undefined | Promise<HttpRequest>
  outcome(answer: HttpAnswer): Outcome | undefined
}

/** The request for a notification; `undefined` if it is not sent (`silenceOf` has the reason). */
export async function requestFor(
  notification: Notification,
  receiver: Receiver,
  context: RequestContext,
): Promise<HttpRequest | undefined> {
  const { traits, request } = bound(receiver)
  return traits.mute[notification.action] === undefined ? request(notification, context) : undefined
}

/** Why a notification is not sent to a service. */
export function skipReasonOf(receiver: Receiver, action: NotificationAction): string {
  return (
    bound(receiver).traits.mute[action] ??
    "the service already has it, never received the first notification, or its response was lost"
  )
}

/** Classifies a response. The reason contains no secrets, even if the response does. */
export function classify(receiver: Receiver, answer: HttpAnswer, now: WallTime): Outcome {
  const cleaned = withoutSecrets(answer, secretTexts(receiver))
  return bound(receiver).outcome(cleaned) ?? defaultOutcome(cleaned, now)
}

/** The URLs of requests, for `webhookTarget` to check. */
export function receiverTargets(receiver: Receiver): readonly string[] {
  return [bound(receiver).address]
}

/** Equal for receivers whose notifications arrive at the same place. Contains secrets. */
export function destinationOf(receiver: Receiver): string {
  return JSON.stringify([receiver.kind, ...bound(receiver).destination])
}

export function traitsOf(receiver: Receiver): Traits {
  return bound(receiver).traits
}

/** How often an open group must be resent, because the service would otherwise treat it as resolved. */
export function reminderEvery(receiver: Receiver): Millis | undefined {
  return bound(receiver).traits.reminderEvery
}

/** The receiver as the API shows it: only the last characters of secrets and the origin of secret URLs. */
export function describeReceiver(receiver: Receiver): object {
  const { secrets } = bound(receiver)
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

function bound(receiver: Receiver): Bound {
  switch (receiver.kind) {
    case "alertmanager":
      return bind(alertmanager, receiver)
    case "better-stack":
      return bind(betterStack, receiver)
    case "discord":
      return bind(discord, receiver)
    case "incident-io":
      return bind(incidentIo, receiver)
    case "ntfy":
      return bind(ntfy, receiver)
    case "opsgenie":
      return bind(opsgenie, receiver)
    case "pagerduty":
      return bind(pagerduty, receiver)
    case "slack":
      return bind(slack, receiver)
    case "teams":
      return bind(teams, receiver)
    case "telegram":
      return bind(telegram, receiver)
    case "webhook":
      return bind(webhook, receiver)
    default:
      return never(receiver)
  }
}

function bind<Settings extends Receiver>(kind: ReceiverKind<Settings>, settings: Settings): Bound {
  return {
    traits: kind.traits,
    address: kind.address(settings),
    secrets: kind.secrets,
    destination: kind.destination.map((setting) => settings[setting]),
    request: (notification, context) => kind.request(settings, notification, context),
    outcome: (answer) => (answer.kind === "answered" ? kind.outcome?.(answer, settings) : undefined),
  }
}

/** Shorter strings are not secrets, and may be ordinary words in a response. */
const secretCharactersMin = 8

/** All strings that must not appear in a reason: the secrets, and the parts of secret URLs. */
function secretTexts(receiver: Receiver): readonly string[] {
  const { secrets } = bound(receiver)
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
