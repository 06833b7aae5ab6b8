/**
 * Better Stack (Uptime), incidents API v3. It has no deduplication key. The response to a new incident
 * contains an id, which is the reference for acknowledging and resolving it. If that response is lost, the
 * incident is created again and appears twice.
 */

import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import { oneLine } from "../../../../protocol/printable.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { detailOf, factsOf, fitting, headline, truncated } from "../text.ts"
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

export const betterStackSchema = tableOf({
  name: nameSetting,
  kind: v.literal("better-stack"),
  token: secretSetting(8, 512),
  /** The team member who appears as the reporter of incidents. */
  requester_email: v.pipe(textSetting, v.email("expected an email address"), v.maxLength(254)),
  /** Escalation policy. Default: the team's policy. */
  policy_id: v.optional(
    v.pipe(textSetting, v.regex(/^[0-9]{1,20}$/, "expected a policy id: 1 to 20 digits")),
  ),
  url: v.optional(urlSetting, "https://uptime.betterstack.com"),
})

type Settings = v.InferOutput<typeof betterStackSchema>

/** Better Stack publishes no limits. These keep incidents readable. */
export const betterStackLimits = { name: 255, summary: 1_024, description: 8_192 } as const
const bodyMax = 64_000
const byMax = 255
const answerSchema = v.object({ data: v.object({ id: v.string() }) })

export const betterStack: ReceiverKind<Settings> = {
  traits: {
    lane: "paging",
    perMinute: 60,
    burst: 10,
    mute: { update: "Better Stack does not accept updates of an incident" },
    reminderEvery: undefined,
  },
  secrets: ["token"],
  destination: ["url", "token"],
  request({ url, token, requester_email, policy_id }, notification, { now, reference, rendering }) {
    const { action, incidents, link } = notification
    const headers = { authorization: `Bearer ${token}` }
    const incidentsUrl = joined(url, "api/v3/incidents")
    if (action === "acknowledge" || action === "resolve") {
      if (reference === undefined) return undefined
      const by = truncated(oneLine(incidents[0].acknowledgedBy ?? "Quorumbeat"), byMax)
      const body = action === "resolve" ? { resolved_by: by } : { acknowledged_by: by }
      const path = `${encodeURIComponent(reference)}/${action}`
      return jsonPost(joined(incidentsUrl, path), JSON.stringify(body), headers)
    }
    // A repeated trigger would create a second incident. Better Stack escalates open incidents automatically.
    if (notification.repeat > 0 && reference !== undefined) return undefined
    const head = headline(notification)
    const incident = {
      requester_email,
      name: truncated(head, betterStackLimits.name),
      summary: truncated(head, betterStackLimits.summary),
      ...(policy_id === undefined ? {} : { policy_id }),
    }
    const facts = factsOf(notification, now).map(({ name, value }) => `${name}: ${value}`)
    const fuller = (listed: number) => () => {
      const lines = [...(link === undefined ? [] : [link]), detailOf(notification, listed), ...facts]
      const description = truncated(lines.join("\n"), betterStackLimits.description)
      return JSON.stringify({ ...incident, description })
    }
    const plain = JSON.stringify(link === undefined ? incident : { ...incident, description: link })
    return jsonPost(
      incidentsUrl,
      rendering === "minimal" ? plain : fitting([fuller(50), fuller(0)], bodyMax),
      headers,
    )
  },
  outcome(answer) {
    if (answer.status === 201) return delivered(answer, parseJsonAs(answerSchema, answer.body)?.data.id)
    // The incident was already acknowledged or resolved in Better Stack.
    return answer.status === 409 ? delivered(answer) : undefined
  },
}
