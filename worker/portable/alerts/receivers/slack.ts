/**
 * Slack, incoming webhook. Its messages cannot be edited, so every action is a new message. Slack reports
 * errors as a word in the body. The word is checked before the status, because Slack has changed the statuses
 * over the years.
 *
 * All text is plain text, because Slack's own format has no way to escape its asterisks and underscores.
 */
import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import type { Notification, RequestContext } from "../notification.ts"
import { retryAfterSecondsMs } from "../retry-after.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { detailWithin, entityEscape, factsOf, headline, symbolOf, truncated } from "../text.ts"
import { jsonPost, nameSetting, type ReceiverKind, urlSetting } from "./kind.ts"
import { delivered, reasonOf } from "./outcome.ts"

export const slackSchema = tableOf({
  name: nameSetting,
  kind: v.literal("slack"),
  /** The whole URL is a secret, because anyone who knows it can post. */
  url: urlSetting,
})

type Settings = v.InferOutput<typeof slackSchema>

/** Published limits of Block Kit, in characters. `text` could be longer, but is meant to be short. */
export const slackLimits = {
  text: 3_000,
  header: 150,
  section: 3_000,
  field: 2_000,
  fields: 10,
  url: 3_000,
} as const

const endpointWords = [
  "invalid_token",
  "action_prohibited",
  "posting_to_general_channel_denied",
  "team_disabled",
  "channel_not_found",
  "no_service",
  "no_active_hooks",
  "no_team",
]
const messageWords = [
  "invalid_payload",
  "invalid_blocks",
  "user_not_found",
  "no_text",
  "too_many_attachments",
]
const rateSchema = v.object({ retry_after: v.optional(v.number()), error: v.optional(v.string()) })

export const slack: ReceiverKind<Settings> = {
  traits: { lane: "chat", perMinute: 60, burst: 3, mute: {}, reminderEvery: undefined },
  secrets: ["url"],
  destination: ["url"],
  request: ({ url }, notification, context) =>
    jsonPost(url, JSON.stringify(messageOf(notification, context))),
  outcome(answer) {
    const { status, body } = answer
    const word = body.trim()
    const reason = reasonOf(answer)
    if (status === 429 || parseJsonAs(rateSchema, answer.body)?.error === "rate_limited") {
      const asked = retryAfterSecondsMs(parseJsonAs(rateSchema, answer.body)?.retry_after)
      return asked === undefined ? undefined : { kind: "throttled", reason, retryAfterMs: asked }
    }
    if (word === "channel_is_archived") return { kind: "endpoint-rejected", reason, gone: true }
    if (endpointWords.includes(word)) return { kind: "endpoint-rejected", reason, gone: false }
    if (messageWords.includes(word)) return { kind: "message-rejected", reason }
    if (status !== 200) return undefined
    return word === "ok"
      ? delivered(answer)
      : { kind: "transient", reason: "status 200, but the answer does not come from Slack" }
  },
}

function messageOf(notification: Notification, { now, rendering }: RequestContext): object {
  const { link } = notification
  const head = `${symbolOf(notification)} ${headline(notification)}`
  const text = truncated(head, slackLimits.text, entityEscape)
  const isLinkable = link !== undefined && link.length <= slackLimits.url
  // Without `mrkdwn: false` Slack would format this text.
  if (rendering === "minimal") return { text: isLinkable ? `${text}\n${link}` : text, mrkdwn: false }
  const detail = detailWithin(notification, 20, slackLimits.section, entityEscape)
  const fields = factsOf(notification, now).slice(0, slackLimits.fields)
  const blocks = [
    { type: "header", text: plainText(truncated(head, slackLimits.header, entityEscape)) },
    {
      type: "section",
      fields: fields.map(({ name, value }) =>
        plainText(`${name}\n${truncated(value, slackLimits.field - name.length - 1, entityEscape)}`),
      ),
    },
    ...(detail === "" ? [] : [{ type: "section", text: plainText(detail) }]),
    ...(isLinkable
      ? [
          {
            type: "actions",
            elements: [{ type: "button", text: plainText("Open incident"), url: link }],
          },
        ]
      : []),
  ]
  return { text, mrkdwn: false, blocks }
}

/** Also keeps `:name:` from becoming an emoji. */
function plainText(text: string): object {
  return { type: "plain_text", text, emoji: false }
}
