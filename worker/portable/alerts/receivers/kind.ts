/** The interface of a receiver kind: settings, requests and response handling. Pure. */
import * as v from "valibot"
import type { Millis } from "../../../../protocol/units.ts"
import type {
  HttpAnswer,
  HttpRequest,
  Notification,
  NotificationAction,
  Outcome,
  RequestContext,
} from "../notification.ts"

export type Answered = Extract<HttpAnswer, { kind: "answered" }>

/** Selects the retry schedule (`delivery.ts`). */
export type Lane = "paging" | "mail" | "chat" | "webhook"

export interface Traits {
  readonly lane: Lane
  /** Messages per minute that the service accepts, and the burst size. */
  readonly perMinute: number
  readonly burst: number
  /** Actions that the service does not support, each with the reason for operators. */
  readonly mute: Readonly<Partial<Record<NotificationAction, string>>>
  /** How often to resend an open group, which the service would otherwise treat as resolved. */
  readonly reminderEvery: Millis | undefined
}

export interface KindFacts<Settings, Name = keyof Settings & string> {
  readonly traits: Traits
  /** Secret settings. At most their last characters are shown. */
  readonly secrets: readonly Name[]
  /** The settings that say where notifications arrive. A change of the others keeps open alerts open. */
  readonly destination: readonly Name[]
}

/** A kind that is notified over HTTP. */
export interface ReceiverKind<Settings, Name = keyof Settings & string> extends KindFacts<Settings, Name> {
  /** `undefined` if there is nothing to send, for example to a message without `reference`. */
  request(
    settings: Settings,
    notification: Notification,
    context: RequestContext,
  ): HttpRequest | undefined | Promise<HttpRequest>
  /** `undefined` to use the default handling of the response (`outcome.ts`). */
  outcome?(answer: Answered): Outcome | undefined
}

const urlCharactersMax = 2_048

/**
 * Settings that several kinds share. The error messages never contain the value, because it may be a secret.
 */
export const textSetting = v.string("expected a quoted string")
export const nameSetting = v.pipe(
  textSetting,
  v.regex(
    /^[a-z0-9][a-z0-9-]{0,31}$/,
    "expected a name of 1 to 32 characters: a-z, 0-9 and -, not starting with -",
  ),
)
export const urlSetting = v.pipe(
  textSetting,
  v.maxLength(urlCharactersMax),
  v.check((text) => URL.canParse(text), "expected a URL, for example https://alerts.example.com/hook"),
)

/** A key or token. It must be printable ASCII, because it is sent in a header. */
export function secretSetting(min: number, max: number) {
  return v.pipe(
    textSetting,
    v.regex(/^[\x21-\x7e]*$/, "expected a key of ASCII characters, without spaces"),
    v.minLength(
      min,
      min === 1 ? "expected a key, but the string is empty" : `expected at least ${min} characters`,
    ),
    v.maxLength(max),
  )
}

/** Joins `base` and `path` with one slash. The base may have a path of its own. */
export function joined(base: string, path: string): string {
  return `${base.replace(/\/+$/, "")}/${path}`
}

/** Sent with every request, because some services reject clients without a user agent. */
export const userAgent = "Quorumbeat"

export function jsonPost(
  url: string,
  body: string,
  headers: Readonly<Record<string, string>> = {},
): HttpRequest {
  const own = { "content-type": "application/json", "user-agent": userAgent }
  return { method: "POST", url, headers: { ...own, ...headers }, body }
}
