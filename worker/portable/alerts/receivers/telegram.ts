/**
 * Telegram, Bot API. A trigger is a new message, later notifications edit it. The reference is
 * `chat/message`, because a group that becomes a supergroup gets a new chat id. Telegram's response contains
 * the new id, which is used from the next attempt on.
 */
import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import type { Notification, RequestContext } from "../notification.ts"
import { retryAfterSecondsMs } from "../retry-after.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { detailWithin, entityEscape, factsOf, headline, symbolOf, truncated } from "../text.ts"
import { joined, jsonPost, nameSetting, type ReceiverKind, textSetting, urlSetting } from "./kind.ts"
import { delivered, reasonOf } from "./outcome.ts"

const wholeNumber = "expected a whole number"

export const telegramSchema = tableOf({
  name: nameSetting,
  kind: v.literal("telegram"),
  /** From @BotFather: `123456:ABC-DEF...` */
  token: v.pipe(
    textSetting,
    v.regex(
      /^[0-9]{3,20}:[A-Za-z0-9_-]{20,64}$/,
      "expected a bot token: digits, a colon, and 20 to 64 letters, digits, _ and -",
    ),
  ),
  chat_id: v.pipe(
    textSetting,
    v.regex(
      /^(-?[0-9]{1,20}|@[A-Za-z0-9_]{3,64})$/,
      "expected a chat id: a number, or @ followed by a channel name",
    ),
  ),
  thread_id: v.optional(
    v.pipe(
      // The command line has only strings, and Discord's thread id is one too.
      v.union(
        [v.number(), v.pipe(v.string(), v.regex(/^[0-9]{1,15}$/, wholeNumber), v.transform(Number))],
        wholeNumber,
      ),
      v.integer(),
      v.minValue(1),
    ),
  ),
  url: v.optional(urlSetting, "https://api.telegram.org"),
})

type Settings = v.InferOutput<typeof telegramSchema>

/** Published limit, in characters. It excludes tags and entities, but they are counted here. */
export const telegramLimits = { text: 4_096 } as const
/** With these, all parts together stay below the limit. */
const headMax = 600
const detailMax = 1_400
const factMax = 100
const linkMax = 600

const sentSchema = v.object({
  ok: v.literal(true),
  result: v.object({ message_id: v.number(), chat: v.object({ id: v.number() }) }),
})
const faultSchema = v.object({
  ok: v.literal(false),
  description: v.optional(v.string(), ""),
  parameters: v.optional(
    v.object({ retry_after: v.optional(v.number()), migrate_to_chat_id: v.optional(v.number()) }),
  ),
})

export const telegram: ReceiverKind<Settings> = {
  traits: { lane: "chat", perMinute: 18, burst: 3, mute: {}, reminderEvery: undefined },
  secrets: ["token"],
  destination: ["url", "token", "chat_id", "thread_id"],
  request({ url, token, chat_id, thread_id }, notification, context) {
    const [chat = "", message = ""] = (context.reference ?? "").split("/")
    const edits = notification.action !== "trigger" && message !== ""
    const text = {
      chat_id: chat === "" ? chat_id : chat,
      text: textOf(notification, context),
      parse_mode: "HTML",
      link_preview_options: { is_disabled: true },
    }
    const body = edits
      ? { ...text, message_id: Number(message) }
      : { ...text, ...(thread_id === undefined ? {} : { message_thread_id: thread_id }) }
    const method = edits ? "editMessageText" : "sendMessage"
    return jsonPost(joined(url, `bot${token}/${method}`), JSON.stringify(body))
  },
  outcome(answer) {
    const sent = parseJsonAs(sentSchema, answer.body)
    if (answer.status === 200) {
      return sent === undefined
        ? { kind: "transient", reason: "status 200, but the answer does not come from Telegram" }
        : delivered(answer, `${sent.result.chat.id}/${sent.result.message_id}`)
    }
    const fault = parseJsonAs(faultSchema, answer.body)
    if (fault === undefined) return undefined
    const { description, parameters } = fault
    const reason = reasonOf(answer)
    if (parameters?.migrate_to_chat_id !== undefined) {
      const chat = parameters.migrate_to_chat_id
      return {
        kind: "transient",
        reason: `the group has the new chat_id ${chat}; correct it in the alert rules`,
        reference: `${chat}/`,
      }
    }
    const asked = retryAfterSecondsMs(parameters?.retry_after)
    if (asked !== undefined) return { kind: "throttled", reason, retryAfterMs: asked }
    if (/message is not modified/.test(description)) return delivered(answer)
    if (/message (to edit not found|can't be edited)/i.test(description))
      return { kind: "transient", reason, reference: null }
    if (/chat not found|^Forbidden|^Unauthorized/.test(description))
      return { kind: "endpoint-rejected", reason, gone: false }
    return undefined
  },
}

/** Escapes and truncates every part before adding tags. */
function textOf(notification: Notification, { now, rendering }: RequestContext): string {
  const { link } = notification
  const head = `<b>${truncated(`${symbolOf(notification)} ${headline(notification)}`, headMax, entityEscape)}</b>`
  const escaped = Array.from(link ?? "", entityEscape).join("")
  // A truncated link would not work.
  const shown = escaped.length > linkMax ? "" : escaped
  if (rendering === "minimal") return [head, shown].filter((line) => line !== "").join("\n")
  const detail = detailWithin(notification, 20, detailMax, entityEscape)
  const facts = factsOf(notification, now).map(
    ({ name, value }) => `${name}: ${truncated(value, factMax, entityEscape)}`,
  )
  return [head, detail, facts.join("\n"), shown].filter((part) => part !== "").join("\n\n")
}
