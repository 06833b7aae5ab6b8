/**
 * Discord, channel webhook. A trigger is a new message, later notifications edit it. `wait=true` makes
 * Discord report whether the message was stored, and with which id.
 */
import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import type { Notification, RequestContext } from "../notification.ts"
import { retryAfterSecondsMs } from "../retry-after.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { detailWithin, factsOf, headline, isoTime, markdownEscape, symbolOf, truncated } from "../text.ts"
import { jsonPost, nameSetting, type ReceiverKind, textSetting, urlSetting } from "./kind.ts"
import { delivered, reasonOf } from "./outcome.ts"

export const discordSchema = tableOf({
  name: nameSetting,
  kind: v.literal("discord"),
  /** `https://discord.com/api/webhooks/ID/TOKEN`. Anyone who knows the URL can post. */
  url: urlSetting,
  thread_id: v.optional(
    v.pipe(textSetting, v.regex(/^[0-9]{1,20}$/, "expected a thread id: 1 to 20 digits")),
  ),
})

type Settings = v.InferOutput<typeof discordSchema>

/** Published limits, in characters. `embed` is the limit for all texts of the embeds together. */
export const discordLimits = {
  content: 2_000,
  title: 256,
  description: 4_096,
  fields: 25,
  name: 256,
  value: 1_024,
  embed: 6_000,
} as const
/** With these, title, description and ten fields together stay below `embed`. */
const descriptionMax = 2_400
const valueMax = 250

const answerSchema = v.object({ id: v.optional(v.string()) })
const rateSchema = v.object({ retry_after: v.number() })
const faultSchema = v.object({ code: v.number() })
/** Discord's code for "Unknown Message": a user deleted the message, but the webhook works. */
const unknownMessage = 10_008
/** Discord may block requests whose user agent does not have this form. */
const headers = { "user-agent": "DiscordBot (quorumbeat, 1)" }

export const discord: ReceiverKind<Settings> = {
  traits: { lane: "chat", perMinute: 25, burst: 4, mute: {}, reminderEvery: undefined },
  secrets: ["url"],
  destination: ["url", "thread_id"],
  request({ url, thread_id }, notification, context) {
    const { reference } = context
    const target = new URL(url)
    if (thread_id !== undefined) target.searchParams.set("thread_id", thread_id)
    const body = JSON.stringify(messageOf(notification, context))
    if (notification.action === "trigger" || reference === undefined) {
      target.searchParams.set("wait", "true")
      return jsonPost(target.href, body, headers)
    }
    target.pathname = `${target.pathname.replace(/\/$/, "")}/messages/${encodeURIComponent(reference)}`
    return { ...jsonPost(target.href, body, headers), method: "PATCH" }
  },
  outcome(answer) {
    const { status } = answer
    if (status === 200 || status === 204) return delivered(answer, parseJsonAs(answerSchema, answer.body)?.id)
    if (status === 429) {
      const asked = retryAfterSecondsMs(parseJsonAs(rateSchema, answer.body)?.retry_after)
      return asked === undefined
        ? undefined
        : { kind: "throttled", reason: reasonOf(answer), retryAfterMs: asked }
    }
    const code = status === 404 ? parseJsonAs(faultSchema, answer.body)?.code : undefined
    if (code === unknownMessage) return { kind: "transient", reason: reasonOf(answer), reference: null }
    // The webhook or its channel was deleted. Discord asks not to call it again, and blocks senders that do.
    return code === undefined
      ? undefined
      : { kind: "endpoint-rejected", reason: reasonOf(answer), gone: true }
  },
}

function messageOf(notification: Notification, { now, rendering }: RequestContext): object {
  const { link, at } = notification
  const head = `${symbolOf(notification)} ${headline(notification)}`
  // No text in the message may mention users or roles.
  const message = { allowed_mentions: { parse: [] } }
  if (rendering === "minimal") {
    const lines = [
      truncated(head, discordLimits.content / 2, markdownEscape),
      ...(link === undefined ? [] : [link]),
    ]
    return { ...message, content: truncated(lines.join("\n"), discordLimits.content), embeds: [] }
  }
  const description = detailWithin(notification, 20, descriptionMax, markdownEscape)
  const embed = {
    title: truncated(head, discordLimits.title, markdownEscape),
    ...(description === "" ? {} : { description }),
    ...(link === undefined ? {} : { url: link }),
    color: colourOf(notification),
    timestamp: isoTime(at),
    fields: factsOf(notification, now).map(({ name, value }) => {
      return { name, value: truncated(value, valueMax, markdownEscape), inline: true }
    }),
  }
  return { ...message, content: "", embeds: [embed] }
}

/** Red, orange, blue, green. */
function colourOf({ action, incidents: [lead] }: Notification): number {
  if (action === "resolve") return 0x2eb67d
  if (lead.severity === "critical") return 0xe01e5a
  return lead.severity === "warning" ? 0xecb22e : 0x36c5f0
}
