/** What ran where and when, what happened, and one episode in detail. All choices are links. */
import { type Element, h } from "../element.ts"
import { time } from "../time.ts"
import { chart } from "../timeline/chart.ts"
import { type ListedEvent, linkTo, ranges, type TimelineData } from "../timeline/data.ts"
import { episodePanel } from "../timeline/episode-panel.ts"
import { summaryText, titleText } from "../timeline/words.ts"
import { badge, empty, heading, withCode } from "./parts.ts"

export function timeline(data: TimelineData): Element {
  const { headline, episodes, chosen = -1, earlier, events, notes } = data
  const episode = episodes[chosen]
  const links = Object.entries(ranges).map(([since, { label }]) =>
    h("a", { href: `?since=${since}`, "aria-current": since === data.since && "true" }, label),
  )
  return h(
    "div",
    { class: "timeline" },
    heading(
      headline.title,
      headline.summary || undefined,
      h("nav", { class: "ranges", "aria-label": "Range" }, ...links),
    ),
    chart(data),
    notes.length === 0
      ? undefined
      : h("ul", { class: "gaps" }, ...notes.map((note) => h("li", null, badge(note, "plain", "info")))),
    h(
      "div",
      { class: episode && "split" },
      episode && episodePanel(episode, earlier + chosen + 1, data),
      episodeList(data),
    ),
    events && eventList(events, data.eventCount),
  )
}

function episodeList(data: TimelineData): Element {
  const { episodes, chosen, earlier, eventCount, from, until } = data
  const items = episodes.map((episode, index) =>
    h(
      "li",
      { key: episode.begin },
      h(
        "a",
        { href: linkTo(data, episode), "aria-current": index === chosen && "true" },
        h("span", { class: index === chosen ? "number chosen" : "number" }, String(earlier + index + 1)),
        h("span", null, h("b", null, titleText(episode)), h("small", null, summaryText(episode))),
        time(episode.begin, until - from > ranges["24h"].ms ? "date-minute" : "minute"),
      ),
    ),
  )
  const all = h(
    "a",
    { class: "end soft", href: linkTo(data, "events") },
    eventCount === 1 ? "1 event" : `All ${eventCount} events`,
  )
  return h(
    "section",
    { class: "panel", "aria-label": "What happened" },
    h("div", { class: "bar" }, h("h2", null, "What happened"), eventCount === 0 ? undefined : all),
    items.length === 0
      ? empty("clock", "Nothing on record", "Failovers, switchovers and lost nodes or sites appear here.")
      : h("ol", { class: "events" }, ...items.toReversed()),
    earlier === 0
      ? undefined
      : h("p", { class: "note" }, ...withCode(`${earlier} earlier ones are in \`quorumbeat history\`.`)),
  )
}

function eventList(events: readonly ListedEvent[], count: number): Element {
  const items = events
    .toReversed()
    .map(({ at, text, severity }) =>
      h(
        "li",
        null,
        h("span", { class: "soft" }, time(at, "date"), " ", time(at, "millisecond")),
        h(
          "span",
          null,
          severity === "info" ? undefined : badge(severity, severity === "critical" ? "bad" : "warn"),
          ` ${text}`,
        ),
      ),
    )
  return h(
    "section",
    { class: "panel", id: "events", "aria-label": "Events" },
    h(
      "div",
      { class: "bar" },
      h("h2", null, count > events.length ? `The latest ${events.length} events` : "All events"),
    ),
    h("ol", { class: "log" }, ...items),
  )
}
