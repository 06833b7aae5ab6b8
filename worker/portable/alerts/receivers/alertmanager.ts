/**
 * Prometheus Alertmanager, API v2. Each incident is one alert. Alertmanager identifies an alert by all of its
 * labels, so texts that can change are annotations. An alert ends at its `endsAt`, so an open one must be
 * resent before then. In a highly available setup every Alertmanager needs its own receiver, because alerts
 * must not go through a load balancer.
 */

import * as v from "valibot"
import { oneLine } from "../../../../protocol/printable.ts"
import { millis, type WallTime, wallTime } from "../../../../protocol/units.ts"
import { upperFirst } from "../../../../protocol/wording.ts"
import type { Notification, NotifiedIncident, RequestContext } from "../notification.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { sentenceOf } from "../sentences.ts"
import { explanationOf, fitting, headline, isoTime, truncated } from "../text.ts"
import { authorization, basicSettings, withCredentials } from "./credentials.ts"
import { joined, jsonPost, nameSetting, type ReceiverKind, secretSetting, urlSetting } from "./kind.ts"

export const alertmanagerSchema = withCredentials(
  tableOf({
    name: nameSetting,
    kind: v.literal("alertmanager"),
    /** Address without `/api/v2`, with a path prefix if there is one. */
    url: urlSetting,
    /** Bearer token, or user name and password, for a proxy in front of Alertmanager. */
    token: v.optional(secretSetting(1, 2_048)),
    ...basicSettings,
  }),
)

type Settings = v.InferOutput<typeof alertmanagerSchema>

/** Prometheus sends open alerts at the same interval. An alert ends after four missing reminders. */
const reminderEvery = millis(60_000)
const alertmanagerAliveMs = 240_000
const labelMax = 512
const annotationMax = 2_048
const bodyMax = 512_000

export const alertmanager: ReceiverKind<Settings> = {
  traits: {
    lane: "paging",
    perMinute: 600,
    burst: 20,
    mute: { acknowledge: "Alertmanager has no acknowledgement; silence the alert there" },
    reminderEvery,
  },
  secrets: ["token", "password"],
  destination: ["url"],
  request(settings, notification, context) {
    const body = (listed: number) => () => JSON.stringify(alertsOf(notification, context, listed))
    return jsonPost(
      joined(settings.url, "api/v2/alerts"),
      fitting([body(50), body(1)], bodyMax),
      authorization(settings),
    )
  },
}

function alertsOf(notification: Notification, context: RequestContext, listed: number): readonly object[] {
  return notification.incidents.slice(0, listed).map((incident) => alertOf(notification, incident, context))
}

function alertOf(notification: Notification, incident: NotifiedIncident, context: RequestContext): object {
  const { cluster, action, link } = notification
  const { kind, severity, subject, site, node, id, openedAt } = incident
  const { now, rendering } = context
  const labels = { alertname: pascalCase(kind), cluster, severity, subject, site, node, incident: id }
  const description = rendering === "minimal" ? undefined : explanationOf(incident).join(" | ")
  const annotations = { summary: sentenceOf(incident), description }
  const hasEnded = action === "resolve" || incident.phase === "resolved"
  return {
    labels: textsOf(labels, labelMax),
    annotations: textsOf({ ...annotations, headline: headline(notification) }, annotationMax),
    startsAt: isoTime(openedAt),
    endsAt: isoTime(hasEnded ? overAt(incident, now) : wallTime(now + alertmanagerAliveMs)),
    ...(link === undefined ? {} : { generatorURL: link }),
  }
}

/** Not before `startsAt`, which would be refused, nor in the future, when the alert would still fire. */
function overAt({ openedAt, resolvedAt }: NotifiedIncident, now: WallTime): WallTime {
  return wallTime(Math.max(openedAt, Math.min(resolvedAt ?? now, now)))
}

/** Removes empty texts, because Alertmanager treats an empty label as missing. */
function textsOf(texts: Readonly<Record<string, string | undefined>>, max: number): Record<string, string> {
  const entries = Object.entries(texts).map(
    ([name, text]) => [name, truncated(oneLine(text ?? ""), max)] as const,
  )
  return Object.fromEntries(entries.filter(([, text]) => text !== ""))
}

/** `site-silent` becomes `SiteSilent`, the usual form of alert names. */
function pascalCase(kind: string): string {
  return kind
    .split(/[^A-Za-z0-9]+/)
    .map(upperFirst)
    .join("")
}
