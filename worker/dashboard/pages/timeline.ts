/** The history of states and events. A cursor shows the state at one instant. */
import { type Element, h } from "../element.ts"
import { type Lane, lanesOf, stateAt } from "../lanes.ts"
import type { TimelineEntry } from "../overview.ts"
import { timeText } from "../time.ts"
import { badge, section, table } from "./parts.ts"

export interface TimelineData {
  readonly from: number
  readonly until: number
  readonly happenings: readonly TimelineEntry[]
  /** Descriptions of the sources that could not be queried. */
  readonly gaps: readonly string[]
}

/** Values of the `since` parameter, and their labels. */
const ranges = [
  ["1h", "1 hour"],
  ["24h", "1 day"],
  ["7d", "7 days"],
] as const

/** Only the newest entries are listed, so that the page stays fast on a phone. */
const listedMax = 300

/** `cursor` is an instant between `from` and `until`; undefined: the end. */
export function timeline(data: TimelineData, cursor: number | undefined): Element {
  const { until, happenings, gaps } = data
  // Nothing is known of the time before the first entry.
  const from = Math.max(data.from, happenings[0]?.at ?? data.from)
  const at = cursor ?? until
  const lanes = lanesOf(happenings, until)
  const listed = happenings.filter(({ text }) => text !== "").slice(-listedMax)
  return h(
    "div",
    null,
    section(
      "Timeline",
      h(
        "p",
        null,
        "Show the last ",
        ...ranges.flatMap(([word, label], index) => [
          index === 0 ? "" : " \u00b7 ",
          h("a", { href: `?since=${word}` }, label),
        ]),
      ),
      ...gaps.map((gap) => h("p", { class: "remark" }, `Incomplete: ${gap}`)),
      lanes.length === 0 ? h("p", null, "Nothing happened.") : undefined,
      h(
        "label",
        { class: "needs-script cursor" },
        `State at ${timeText(at)}`,
        h("input", {
          type: "range",
          min: from,
          max: until,
          step: Math.max(Math.round((until - from) / 1_000), 1),
          value: at,
          "data-cursor": "",
          "aria-valuetext": timeText(at),
        }),
      ),
      h("ul", { class: "lanes" }, ...lanes.map((lane) => laneRow(lane, from, until, at))),
    ),
    section(
      "What happened",
      table(
        "What happened",
        ["Time", "Event"],
        listed
          .toReversed()
          .map(({ at: time, text, severity }) => [
            timeText(time),
            severity === "info"
              ? text
              : h("span", null, badge(severity, severity === "critical" ? "bad" : "between"), ` ${text}`),
          ]),
      ),
    ),
  )
}

const laneWidth = 1_000
const laneHeight = 10

function laneRow(lane: Lane, from: number, until: number, at: number): Element {
  const place = (instant: number): number =>
    (laneWidth * (Math.min(Math.max(instant, from), until) - from)) / Math.max(until - from, 1)
  const now = stateAt(lane, at)
  return h(
    "li",
    { key: lane.name },
    h("span", { class: "lane-name" }, lane.name),
    now === undefined ? h("span", null, "not known yet") : badge(now.state, now.tone),
    h(
      "svg",
      { viewBox: `0 0 ${laneWidth} ${laneHeight}`, preserveAspectRatio: "none", "aria-hidden": "true" },
      ...lane.spans.map((span) =>
        h("rect", {
          key: span.from,
          class: span.tone,
          x: place(span.from),
          y: 0,
          // Even a very short state must be visible.
          width: Math.max(place(span.to) - place(span.from), 2),
          height: laneHeight,
        }),
      ),
      h("rect", { class: "cursor", x: place(at), y: 0, width: 2, height: laneHeight }),
    ),
  )
}
