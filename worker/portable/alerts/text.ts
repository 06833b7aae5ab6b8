/**
 * The text of a notification, truncated to the limits of each service. Names and details come from
 * configurations and nodes, so they are untrusted. They are escaped before their length is measured.
 */
import { oneLine, printable } from "../../../protocol/printable.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { Notification, NotificationAction, NotifiedIncident } from "./notification.ts"
import { currentDetailOf, lengthText, remedyOf, sentenceOf } from "./sentences.ts"

/** A notification that is sent later than this mentions the delay. */
const delayShownMs = 120_000
const ellipsis = "…"

/** Escapes one character for a service. */
export type Escape = (character: string) => string

const asIs: Escape = (character) => character

/** Escapes `&`, `<` and `>`, for Slack's mrkdwn and Telegram's HTML. */
export const entityEscape: Escape = (character) => entities.get(character) ?? character
const entities = new Map([
  ["&", "&amp;"],
  ["<", "&lt;"],
  [">", "&gt;"],
])

/** Escapes all characters that are special in Markdown, for Discord and incident.io. */
export const markdownEscape: Escape = (character) =>
  /[-+=&\\*_~|`>[\]()#<@]/.test(character) ? `\\${character}` : character

/**
 * Truncates a text to at most `max` UTF-16 units after escaping, with an ellipsis at the end. Some services
 * count code points instead. There are never more of those than UTF-16 units, so the text fits there too.
 */
export function truncated(text: string, max: number, written: Escape = asIs): string {
  return cut(text, max, written, (part) => part.length)
}

/** Truncates a text to at most `max` bytes of UTF-8. */
export function truncatedBytes(text: string, max: number): string {
  return cut(text, max, asIs, byteLength)
}

export function byteLength(text: string): number {
  return new TextEncoder().encode(text).length
}

/** The first body that has at most `max` bytes. The last body must always fit. */
export function fitting(bodies: readonly [() => string, ...(() => string)[]], max: number): string {
  let body = ""
  for (const make of bodies) {
    body = make()
    if (byteLength(body) <= max) break
  }
  return body
}

/** The main facts in one line: `[FIRING] critical plant/site-b: site site-b is silent (+2 more)`. */
export function headline(notification: Notification): string {
  const { incidents, action, test } = notification
  const [lead] = incidents
  const grouped = groupedWith(notification)
  const more = grouped === 0 ? "" : ` (+${grouped} more)`
  const words = `[${test ? "TEST " : ""}${actionWord(action)}] ${lead.severity} ${placeOf(notification)}: ${sentenceOf(lead)}`
  return oneLine(`${words}${more}`)
}

/** Always shown next to the headline, which has the same information in words. */
export function symbolOf({ action, incidents: [lead] }: Notification): string {
  if (action === "resolve") return lead.closure === undefined ? "✅" : "⚪"
  if (action === "acknowledge") return "👀"
  return lead.severity === "critical" ? "🔴" : lead.severity === "warning" ? "🟠" : "🔵"
}

export interface Fact {
  readonly name: string
  readonly value: string
}

/** Further facts besides headline and detail, most important first. */
export function factsOf(notification: Notification, now: WallTime): readonly Fact[] {
  const { cluster, incidents, at, repeat, escalation } = notification
  const [lead] = incidents
  const until = lead.lasted?.until ?? lead.resolvedAt
  const facts: (Fact | undefined)[] = [
    { name: "Cluster", value: cluster },
    { name: "Severity", value: lead.severity },
    { name: "Subject", value: oneLine(lead.subject) },
    { name: "Kind", value: lead.kind },
    { name: "Since", value: isoTime(lead.beganAt ?? lead.openedAt) },
    until === undefined ? undefined : { name: "Until", value: isoTime(until) },
    lead.acknowledgedBy === undefined
      ? undefined
      : { name: "Acknowledged by", value: oneLine(lead.acknowledgedBy) },
    repeat === 0 ? undefined : { name: "Repeated", value: `${repeat} times` },
    escalation === 0 ? undefined : { name: "Escalated", value: `step ${escalation}` },
    now - at < delayShownMs ? undefined : { name: "Delayed", value: lengthText(now - at) },
    { name: "Incident", value: lead.id },
  ]
  return facts.filter((fact) => fact !== undefined).filter(({ value }) => value !== "")
}

/**
 * The first incident's detail, the impact and what to do, then one line for each of the next `listed`
 * incidents that the notification is about.
 */
export function detailOf(notification: Notification, listed: number): string {
  return paragraphsOf(notification, listed).join("\n")
}

/** `detailOf` for a tight limit. The longest paragraphs are truncated, so that none displaces another. */
export function detailWithin(
  notification: Notification,
  listed: number,
  max: number,
  written: Escape,
): string {
  const paragraphs = paragraphsOf(notification, listed)
  const lengths = paragraphs.map((text) => truncated(text, max, written).length).toSorted((a, b) => a - b)
  let room = max - paragraphs.length
  let share = room
  for (const [index, length] of lengths.entries()) {
    share = Math.floor(room / (lengths.length - index))
    if (length > share) break
    room -= length
  }
  return paragraphs.map((text) => truncated(text, share, written)).join("\n")
}

/** One incident's detail, impact and remedy, as far as it has them. */
export function explanationOf(incident: NotifiedIncident): readonly string[] {
  const { impact } = incident
  const remedy = remedyOf(incident)
  return [
    printable(currentDetailOf(incident)).trim(),
    impact ? `Services: ${oneLine(impact)}` : "",
    remedy ? `What to do: ${oneLine(remedy)}` : "",
  ].filter((text) => text !== "")
}

function paragraphsOf(notification: Notification, listed: number): readonly string[] {
  const [lead] = notification.incidents
  const others = othersNamed(notification)
  const ended = notification.incidents.length - 1 - others.length
  const lines = others.slice(0, listed).map((other) => {
    const phase = other.isClearing ? "" : ` (${other.phase})`
    return `- ${other.severity} ${oneLine(sentenceOf(other))}${phase}`
  })
  const hidden = groupedWith(notification) - lines.length
  const rest = hidden > 0 ? [`and ${hidden} more`] : []
  const over = ended > 0 ? [`${ended} other ${ended === 1 ? "problem has" : "problems have"} ended`] : []
  return [...explanationOf(lead), [...lines, ...rest, ...over].join("\n")].filter((text) => text !== "")
}

export function isoTime(at: WallTime): string {
  // biome-ignore lint/style/noRestrictedGlobals: formats a given time and reads no clock
  return new Date(at).toISOString()
}

/** The incidents besides the first one. Only a first page and a resolution name what is over. */
function othersNamed({
  action,
  repeat,
  incidents: [, ...others],
}: Notification): readonly NotifiedIncident[] {
  return action === "resolve" || (action === "trigger" && repeat === 0)
    ? others
    : others.filter((each) => each.phase !== "resolved" && !each.isClearing)
}

function groupedWith(notification: Notification): number {
  return othersNamed(notification).length + notification.omitted
}

function actionWord(action: NotificationAction): string {
  if (action === "acknowledge") return "ACK"
  return action === "resolve" ? "RESOLVED" : "FIRING"
}

function placeOf({ cluster, incidents: [lead] }: Notification): string {
  return [cluster, lead.site, lead.node].filter((each) => each !== undefined).join("/")
}

function cut(text: string, max: number, written: Escape, measure: (part: string) => number): string {
  const parts = Array.from(text.toWellFormed(), written)
  const sizes = parts.map(measure)
  if (sizes.reduce((sum, size) => sum + size, 0) <= max) return parts.join("")
  const room = max - measure(ellipsis)
  if (room < 0) return ""
  let used = 0
  const end = sizes.findIndex((size) => {
    used += size
    return used > room
  })
  return `${parts.slice(0, end).join("")}${ellipsis}`
}
