/**
 * Generic webhook, signed according to Standard Webhooks 1.0.0 if it has a secret. `webhook-id` is the same
 * for every attempt, but each attempt has its own timestamp. `data` has the fields of the first incident, and
 * `incidents` lists the whole group.
 */
import * as v from "valibot"
import type { Notification, NotifiedIncident, RequestContext } from "../notification.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { remedyOf } from "../sentences.ts"
import { isWebhookSecret, webhookHeaders } from "../standard-webhooks.ts"
import { fitting, headline, isoTime, truncated } from "../text.ts"
import { authorization, basicSettings, withCredentials } from "./credentials.ts"
import { jsonPost, nameSetting, type ReceiverKind, textSetting, urlSetting } from "./kind.ts"

const secretSchema = v.pipe(
  textSetting,
  v.check(
    isWebhookSecret,
    "not a Standard Webhooks secret (whsec_... or whsk_...); make one with: echo whsec_$(openssl rand -base64 32)",
  ),
)

export const webhookSchema = withCredentials(
  tableOf({
    name: nameSetting,
    kind: v.literal("webhook"),
    url: urlSetting,
    /** `whsec_`: a shared secret for `v1` signatures. `whsk_`: an Ed25519 key for `v1a` signatures. */
    secret: v.optional(secretSchema),
    /** The old secret. Notifications are signed with both while consumers switch to the new one. */
    previous_secret: v.optional(secretSchema),
    ...basicSettings,
  }),
)

type Settings = v.InferOutput<typeof webhookSchema>

/** In bytes. The specification recommends this limit. */
export const webhookLimits = { body: 20_000 } as const
const detailMax = 2_048
const textMax = 512
const pastTense = { trigger: "opened", update: "updated", acknowledge: "acknowledged", resolve: "resolved" }

export const webhook: ReceiverKind<Settings> = {
  traits: { lane: "webhook", perMinute: 120, burst: 20, mute: {}, reminderEvery: undefined },
  // The URL is a secret too, because many services have a credential in its path.
  secrets: ["url", "secret", "previous_secret", "password"],
  destination: ["url"],
  async request({ url, secret, previous_secret, ...credentials }, notification, context) {
    const body = bodyOf(notification, context)
    const content = {
      id: notification.id.replaceAll(".", "_"),
      timestamp: Math.floor(context.now / 1_000),
      body,
    }
    const secrets = [secret, previous_secret].filter((each) => each !== undefined)
    const headers = await webhookHeaders(content, secrets)
    return jsonPost(url, body, { ...headers, ...authorization(credentials) })
  },
}

function bodyOf(notification: Notification, { rendering }: RequestContext): string {
  const { incidents, action, at } = notification
  const body = (listed: number) => () =>
    JSON.stringify({
      type: `incident.${pastTense[action]}`,
      timestamp: isoTime(at),
      data: dataOf(notification, incidents.slice(0, listed)),
    })
  return rendering === "minimal" ? body(1)() : fitting([body(50), body(10), body(1)], webhookLimits.body)
}

function dataOf(notification: Notification, incidents: readonly NotifiedIncident[]): object {
  const { cluster, dedupKey, omitted, repeat, escalation, link, test } = notification
  return {
    ...incidentOf(notification.incidents[0]),
    cluster,
    headline: truncated(headline(notification), textMax),
    dedup_key: dedupKey,
    repeat,
    escalation,
    test,
    ...(link === undefined ? {} : { link }),
    incidents: incidents.map(incidentOf),
    omitted: omitted + notification.incidents.length - incidents.length,
  }
}

function incidentOf(incident: NotifiedIncident): object {
  const { id, phase, kind, severity, subject, title, detail, site, node } = incident
  const { openedAt, resolvedAt, acknowledgedBy } = incident
  return {
    id,
    phase,
    clearing: incident.isClearing,
    kind,
    severity,
    subject: truncated(subject, textMax),
    title: truncated(title, textMax),
    detail: truncated(detail, detailMax),
    impact: given(incident.impact),
    remedy: given(remedyOf(incident)),
    site: given(site),
    node: given(node),
    opened_at: isoTime(openedAt),
    resolved_at: resolvedAt === undefined ? undefined : isoTime(resolvedAt),
    acknowledged_by: given(acknowledgedBy),
  }
}

function given(text: string | undefined): string | undefined {
  return text === undefined ? undefined : truncated(text, textMax)
}
