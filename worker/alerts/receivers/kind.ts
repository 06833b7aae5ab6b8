/** What each kind of receiver defines: settings, requests, and the meaning of answers. Pure. */
import * as v from "valibot"
import type { Millis } from "../../../protocol/units.ts"
import type {
  HttpAnswer,
  HttpRequest,
  Notification,
  NotificationAction,
  Outcome,
  RequestContext,
} from "../notification.ts"

export type Answered = Extract<HttpAnswer, { kind: "answered" }>

/** Selects the schedule of retries (`delivery.ts`). */
export type Lane = "paging" | "chat" | "webhook"

export interface Traits {
  readonly lane: Lane
  /** Messages per minute that the service accepts, and how many of them at once. */
  readonly perMinute: number
  readonly burst: number
  /** Actions that the service does not support, each with the reason for operators. */
  readonly mute: Readonly<Partial<Record<NotificationAction, string>>>
  /**
   * An open group must be sent again this often, because the service would otherwise take it for resolved.
   */
  readonly reminderEvery: Millis | undefined
}

export interface ReceiverKind<Settings> {
  readonly traits: Traits
  /** Settings of which at most the last characters are shown. */
  readonly secrets: readonly (keyof Settings & string)[]
  /** The URL that requests go to, or its beginning. It is checked before the receiver is stored. */
  address(settings: Settings): string
  /** `undefined` if there is nothing to send, for example to a message without `reference`. */
  request(
    settings: Settings,
    notification: Notification,
    context: RequestContext,
  ): HttpRequest | undefined | Promise<HttpRequest>
  /** `undefined` if the answer has its usual meaning (`outcome.ts`). */
  outcome?(answer: Answered, settings: Settings): Outcome | undefined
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
    v.minLength(min, `expected at least ${min} characters`),
    v.maxLength(max),
  )
}

/** Joins `base` and `path` with one slash. The base may have a path of its own. */
export function joined(base: string, path: string): string {
  return `${base.replace(/\/+$/, "")}/${path}`
}

/** Sent with every request, because some services refuse programs that do not name themselves. */
export const userAgent = "Quorumbeat"

export function jsonPost(
  url: string,
  body: string,
  headers: Readonly<Record<string, string>> = {},
): HttpRequest {
  const own = { "content-type": "application/json", "user-agent": userAgent }
  return { method: "POST", url, headers: { ...own, ...headers }, body }
}
