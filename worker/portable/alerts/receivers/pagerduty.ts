/**
 * PagerDuty, Events API v2. There is one alert per dedup key. PagerDuty ignores an acknowledge or resolve for
 * an alert that is not open, without an error.
 */

import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import { oneLine } from "../../../../protocol/printable.ts"
import type { Notification, RequestContext } from "../notification.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { detailOf, factsOf, fitting, headline, isoTime, truncated } from "../text.ts"
import { joined, jsonPost, nameSetting, type ReceiverKind, textSetting, urlSetting } from "./kind.ts"
import { delivered, reasonOf } from "./outcome.ts"

export const pagerdutySchema = tableOf({
  name: nameSetting,
  kind: v.literal("pagerduty"),
  /** The key of an "Events API v2" integration. */
  routing_key: v.pipe(textSetting, v.regex(/^[A-Za-z0-9]{32}$/, "not a routing key: 32 letters and digits")),
  /** In the EU: https://events.eu.pagerduty.com */
  url: v.optional(urlSetting, "https://events.pagerduty.com"),
})

type Settings = v.InferOutput<typeof pagerdutySchema>

/** Published limits: characters of the summary, bytes of the body. */
export const pagerdutyLimits = { summary: 1_024, body: 512_000 } as const
/** PagerDuty publishes no limit for the other fields. It shows source, group and class in one line. */
const fieldMax = 255
const detailMax = 16_384
const answerSchema = v.object({ dedup_key: v.optional(v.string()), errors: v.optional(v.array(v.string())) })

export const pagerduty: ReceiverKind<Settings> = {
  traits: { lane: "paging", perMinute: 100, burst: 20, mute: {}, reminderEvery: undefined },
  secrets: ["routing_key"],
  destination: ["url", "routing_key"],
  request({ url, routing_key }, notification, context) {
    const { action, dedupKey } = notification
    const event = { routing_key, dedup_key: dedupKey }
    const address = joined(url, "v2/enqueue")
    if (action === "acknowledge" || action === "resolve") {
      return jsonPost(address, JSON.stringify({ ...event, event_action: action }))
    }
    const body = (listed: number) => () =>
      JSON.stringify({ ...event, event_action: "trigger", ...triggered(notification, context, listed) })
    return jsonPost(address, fitting([body(50), body(0)], pagerdutyLimits.body))
  },
  outcome(answer) {
    const body = parseJsonAs(answerSchema, answer.body)
    if (answer.status === 202) return delivered(answer, body?.dedup_key)
    if (answer.status !== 400) return undefined
    // A wrong routing key has the same status as a bad message, but a minimal message would not help.
    const isKey = body?.errors?.some((error) => /routing[_ ]key/i.test(error)) ?? false
    return isKey ? { kind: "endpoint-rejected", reason: reasonOf(answer), gone: false } : undefined
  },
}

function triggered(notification: Notification, { now, rendering }: RequestContext, listed: number): object {
  const { incidents, cluster, link } = notification
  const [lead] = incidents
  // A call or a text message has only the summary.
  const impact = lead.impact && rendering === "full" ? `. ${oneLine(lead.impact)}` : ""
  const payload = {
    summary: truncated(headline(notification) + impact, pagerdutyLimits.summary),
    source: truncated(oneLine(lead.node ?? lead.site ?? lead.subject), fieldMax) || cluster,
    severity: lead.severity,
    timestamp: isoTime(lead.openedAt),
    component: truncated(oneLine(lead.subject), fieldMax),
    group: cluster,
    class: lead.kind,
  }
  const details = Object.fromEntries(factsOf(notification, now).map(({ name, value }) => [name, value]))
  return {
    payload:
      rendering === "minimal"
        ? payload
        : {
            ...payload,
            custom_details: { ...details, Detail: truncated(detailOf(notification, listed), detailMax) },
          },
    client: "Quorumbeat",
    ...(link === undefined ? {} : { client_url: link, links: [{ href: link, text: "Incident" }] }),
  }
}
