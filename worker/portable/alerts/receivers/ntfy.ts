/**
 * ntfy, published as JSON to the server's root. Every trigger is a new message, so that the phone rings.
 * Later notifications have the first message's id as their sequence id. Server versions 2.16 and later
 * replace the message silently; older ones show a second message.
 */
import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import type { Notification, RequestContext } from "../notification.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { detailOf, factsOf, fitting, headline, truncatedBytes } from "../text.ts"
import { authorization, basicSettings, withCredentials } from "./credentials.ts"
import {
  joined,
  jsonPost,
  nameSetting,
  type ReceiverKind,
  secretSetting,
  textSetting,
  urlSetting,
} from "./kind.ts"
import { delivered } from "./outcome.ts"

export const ntfySchema = withCredentials(
  tableOf({
    name: nameSetting,
    kind: v.literal("ntfy"),
    /** A secret on a public server, because anyone who knows the topic can read and post. */
    topic: v.pipe(
      textSetting,
      v.regex(/^[A-Za-z0-9_-]{1,64}$/, "expected a topic name: 1 to 64 letters, digits, _ and -"),
    ),
    token: v.optional(secretSetting(8, 256)),
    ...basicSettings,
    url: v.optional(urlSetting, "https://ntfy.sh"),
  }),
)

type Settings = v.InferOutput<typeof ntfySchema>

/** In bytes. A longer message would become an attachment. ntfy has no limit for titles. */
export const ntfyLimits = { message: 4_096, title: 250 } as const
const bodyMax = 8_192
const messageMax = 3_500
const linkMax = 2_048
/** The sequence id is the id of the first message. */
const answerSchema = v.object({ id: v.string(), sequence_id: v.optional(v.string()) })

export const ntfy: ReceiverKind<Settings> = {
  // ntfy.sh accepts 60 messages at once and then one every 5 s. The burst is lower, to leave room for later
  // notifications.
  traits: { lane: "chat", perMinute: 12, burst: 20, mute: {}, reminderEvery: undefined },
  secrets: ["topic", "token", "password"],
  destination: ["url", "topic"],
  request({ url, topic, ...credentials }, notification, context) {
    const body = (listed: number | undefined) => () =>
      JSON.stringify({ topic, ...messageOf(notification, context, listed) })
    const text =
      context.rendering === "minimal"
        ? body(undefined)()
        : fitting([body(20), body(5), body(0), body(undefined)], bodyMax)
    return jsonPost(joined(url, ""), text, authorization(credentials))
  },
  outcome(answer) {
    const sent = answer.status === 200 ? parseJsonAs(answerSchema, answer.body) : undefined
    return sent && delivered(answer, sent.sequence_id || sent.id)
  },
}

function messageOf(
  notification: Notification,
  { now, reference }: RequestContext,
  listed: number | undefined,
): object {
  const { link, action } = notification
  const facts =
    listed === undefined ? [] : factsOf(notification, now).map(({ name, value }) => `${name}: ${value}`)
  const detail = listed === undefined ? "" : detailOf(notification, listed)
  const lines = [headline(notification), detail, ...facts].filter((line) => line !== "")
  return {
    title: truncatedBytes(headline(notification), ntfyLimits.title),
    message: truncatedBytes(lines.join("\n"), messageMax),
    priority: priorityOf(notification),
    tags: [tagOf(notification)],
    ...(action === "trigger" || reference === undefined ? {} : { sequence_id: reference }),
    ...(link === undefined || link.length > linkMax ? {} : { click: link }),
  }
}

/** Priority 5 rings even in "do not disturb" mode, priority 2 makes no sound. */
function priorityOf({ action, incidents: [lead] }: Notification): number {
  if (action === "acknowledge") return 2
  if (action === "resolve") return 3
  return lead.severity === "critical" ? 5 : lead.severity === "warning" ? 4 : 3
}

/** Names of emojis that ntfy shows before the title. */
function tagOf({ action, incidents: [lead] }: Notification): string {
  if (action === "resolve") return "white_check_mark"
  if (action === "acknowledge") return "eyes"
  return lead.severity === "critical" ? "rotating_light" : "warning"
}
