/**
 * Times on the pages. The server writes them in UTC. The browser selects its zone before it draws a page, so
 * everything that is made with these functions follows it, also the axis of a chart.
 */
import { type Element, h } from "./element.ts"

export type Zone = "local" | "utc"

let zone: Zone = "utc"

/** Only for the browser: a server has many readers. */
export function showTimesIn(wanted: Zone): void {
  zone = wanted
}

export function shownZone(): Zone {
  return zone
}

/** How far the shown zone is ahead of UTC at that time, in ms. An axis needs it to find full hours. */
export function zoneOffset(at: number): number {
  return zone === "utc" ? 0 : -new Date(at).getTimezoneOffset() * 60_000
}

let zoneNames: Intl.DateTimeFormat | undefined

/** `UTC`, `CET` or `GMT+9`. */
export function zoneName(at: number): string {
  if (zone === "utc") return "UTC"
  zoneNames ??= new Intl.DateTimeFormat("en-GB", { timeZoneName: "short" })
  return zoneNames.formatToParts(at).find(({ type }) => type === "timeZoneName")?.value ?? "local time"
}

/** The part of `2026-03-01 14:32:07.250` that each format shows. */
const formats = {
  full: [0, 19],
  date: [0, 10],
  "date-minute": [0, 16],
  minute: [11, 16],
  second: [11, 19],
  millisecond: [11, 23],
} as const

export type TimeFormat = keyof typeof formats

/** Only `full` names the zone. The header names it for the others. */
export function timeText(at: number, format: TimeFormat = "full"): string {
  const written = isoText(at + zoneOffset(at))
  if (written === undefined || written.startsWith("+")) return "after the year 9999"
  const text = written.replace("T", " ").slice(...formats[format])
  return format === "full" ? `${text} ${zoneName(at)}` : text
}

export function time(at: number, format: TimeFormat = "full"): Element {
  const title = format === "full" ? undefined : timeText(at)
  return h("time", { datetime: isoText(at), title }, timeText(at, format))
}

/** `undefined` beyond the range of a `Date`. */
function isoText(at: number): string | undefined {
  return new Date(at).toJSON() ?? undefined
}
