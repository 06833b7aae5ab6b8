/** The lanes below a time axis. They are SVG with percentages, so text keeps its size at any width. */
import { type Child, type Element, h } from "../element.ts"
import { timeText, zoneName, zoneOffset } from "../time.ts"
import { linkTo, type TimelineData } from "./data.ts"
import { type Lane, type Layout, type Span, type State, siteOfNode } from "./model.ts"
import { spanText, titleText } from "./words.ts"

export function percent(share: number): string {
  return `${Math.round(Math.min(Math.max(share, 0), 1) * 10_000) / 100}%`
}

export function upright(kind: string, share: number, height: number): Element {
  return h("line", { class: kind, x1: percent(share), x2: percent(share), y2: height })
}

/** A site has one hue, and its nodes alternate between two shades of it. */
export function hueOf(sites: Layout["sites"], { node, site }: Omit<State, "state">): string {
  const index = sites.findIndex(({ name }) => name === (site ?? siteOfNode({ sites }, node)))
  const place = node === undefined ? 0 : (sites[index]?.nodes.indexOf(node) ?? 0)
  return `hue-${"abc"[index % 3] ?? "none"}${place % 2 === 1 ? " second" : ""}`
}

interface Axis {
  readonly data: TimelineData
  readonly shareOf: (at: number) => number
  readonly ticks: readonly number[]
}

const minute = 60_000
const day = 1_440 * minute
const tickSteps = [0.25, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1_440].map((each) => each * minute)

/** At round times of the shown zone, also across a change of daylight saving time. */
function ticksOf({ from, until }: TimelineData): readonly number[] {
  const step = tickSteps.find((each) => (until - from) / each <= 8) ?? day
  const first = Math.ceil((from + zoneOffset(from)) / step) * step
  return Array.from({ length: 9 }, (_, index) => first + index * step)
    .map((local) => local - zoneOffset(local - zoneOffset(local)))
    .filter((at) => at >= from && at < until)
}

export function chart(data: TimelineData): Element {
  const { from, until } = data
  const axis = { data, shareOf: (at: number) => (at - from) / (until - from), ticks: ticksOf(data) }
  return h(
    "section",
    { class: "panel lanes", "aria-label": "What ran where, and when" },
    h("p", { class: "soft" }, zoneName(until)),
    scale(axis),
    ...(data.episodes.length === 0 ? [] : [h("p", null), pins(axis)]),
    ...joined(data).flatMap((lane) => [h("p", { title: lane.name }, ...labelOf(lane)), row(lane, axis)]),
  )
}

function scale({ data, shareOf, ticks }: Axis): Element {
  const format = data.until - data.from <= 4 * minute ? "second" : "minute"
  const labels = ticks.flatMap((at, index) => {
    const share = shareOf(at)
    if (share > 0.95) return []
    const isMidnight = (at + zoneOffset(at)) % day === 0
    const date = timeText(at, "date")
    const isWide = index % 3 !== 1 || share > 0.75
    return h(
      "text",
      {
        class: `num${isMidnight ? " strong" : ""}${isWide ? " wide" : ""}`,
        x: percent(share),
        y: 16,
        "text-anchor": "middle",
      },
      isMidnight ? (date === timeText(data.until, "date") ? "Today" : date.slice(5)) : timeText(at, format),
    )
  })
  const now = h("text", { class: "strong", x: "100%", y: 16, "text-anchor": "end" }, "now")
  return h("svg", { height: 24, "aria-hidden": "true" }, ...labels, now)
}

/** The share of the axis that one marker covers on a wide screen. */
const pinShare = 0.02

/** Markers that would overlap move aside. They repeat the list's links, so the keyboard skips them. */
function pins({ data, shareOf, ticks }: Axis): Element {
  const { episodes, chosen, earlier } = data
  const places: number[] = []
  for (const [index, { begin }] of [...episodes.entries()].toReversed())
    places[index] = Math.max(Math.min(shareOf(begin), (places[index + 1] ?? 2) - pinShare), index * pinShare)
  const marks = episodes.map((episode, index) => {
    const x = percent(places[index] ?? 0)
    const isCrowded = places.some((other, at) => at !== index && Math.abs(other - (places[index] ?? 0)) < 0.1)
    return h(
      "a",
      {
        class: index === chosen ? "pin chosen" : isCrowded ? "pin wide" : "pin",
        href: linkTo(data, episode),
        tabindex: -1,
      },
      h("title", null, titleText(episode)),
      h("line", { class: "now", x1: x, x2: percent(shareOf(episode.begin)), y1: 22, y2: 30 }),
      h("circle", { cx: x, cy: 12, r: 10 }),
      h("text", { x, y: 16, "text-anchor": "middle" }, String(earlier + index + 1)),
    )
  })
  return h(
    "svg",
    { height: 30, "aria-hidden": "true" },
    ...ticks.map((at) => upright("tick", shareOf(at), 30)),
    ...marks,
  )
}

/** The nodes of a site share a lane while they have the same story, unless there are only a few nodes. */
function joined({ lanes, sites, from }: TimelineData): readonly Lane[] {
  const nodes = lanes.filter(({ kind }) => kind === "node")
  const storyOf = (lane: Lane): string =>
    `${siteOfNode({ sites }, lane.name)} ${lane.spans.filter((span) => span.to - Math.max(span.from, from) > 2_000).map(({ state }) => state)}`
  const isQuiet = ({ spans }: Lane): boolean =>
    spans.every(
      ({ state }, index) => state !== "down" || spans.slice(0, index).every((each) => each.state !== "up"),
    )
  const groups = Map.groupBy(nodes, (lane) =>
    nodes.length > 3 && isQuiet(lane) && lane.spans.at(-1)?.state !== "down" ? storyOf(lane) : lane.name,
  )
  const shared = [...groups.values()].flatMap((group) => {
    const members = group.map(({ name }) => name)
    return group.slice(0, 1).map((first) => ({ ...first, name: members.join(", "), members }))
  })
  return [...lanes.filter(({ kind }) => kind !== "node"), ...shared]
}

function labelOf({ kind, name, members = [name] }: Lane): readonly Child[] {
  const wide = (text: string): Element => h("span", { class: "wide" }, text)
  const count = members.length
  switch (kind) {
    case "service":
      return [h("b", null, name)]
    case "ticket":
      return ["Ticket", wide(` ${name}`)]
    case "vote":
      return ["Witness", wide("\u2019s vote")]
    case "wan":
      return count > 1 ? [members.join(" \u2013 ")] : ["Link", wide(` to ${name}`)]
    case "site":
      return [wide("Posts of "), name]
    default:
      return [count > 3 ? `${count} nodes` : name]
  }
}

function wordOf({ kind }: Lane, { state, node, site }: Span): string {
  if (state === "up") return kind === "vote" ? `for ${node ?? site}` : (node ?? site ?? "up")
  if (state === "stopped") return kind === "vote" ? "rests" : "stopped"
  if (state === "unknown") return "unknown"
  return kind === "wan" || kind === "site" ? "silent" : kind === "ticket" ? "no holder" : "down"
}

/** The share of the axis that a bar has at least, so that a short trouble can be seen. */
const barMin = 0.004
/** In ms. The nodes disagree for a moment whenever a ring forms. */
const blipMax = 1_000
const spansToldMax = 12

function row(lane: Lane, { data, shareOf, ticks }: Axis): Element {
  const { kind } = lane
  const height = kind === "service" ? 36 : 28
  // A service's gap is drawn to scale if it can be seen at all. Otherwise its marker shows it.
  const isBlip = ({ from, to }: Span): boolean =>
    to < data.until && to - from < blipMax && (kind !== "service" || shareOf(to) - shareOf(from) < barMin)
  const spans = lane.spans.filter(
    (span) => span.to > data.from && !(isBlip(span) && (span.state !== "up" || kind === "vote")),
  )
  const isUsual = ({ state }: Span): boolean =>
    kind === "vote" ? state === "stopped" : state === "up" && kind !== "service" && kind !== "ticket"
  const lines = spans.filter(isUsual).flatMap((span, index) => {
    const x1 = shareOf(span.from)
    const x2 = shareOf(span.to)
    return [
      h("line", {
        class: kind === "vote" ? "steady rests" : "steady",
        x1: percent(x1),
        x2: percent(x2),
        y1: 14,
        y2: 14,
      }),
      index > 0 || x2 - x1 < 0.15
        ? undefined
        : h("text", { class: "usual", x: percent(x1), dx: x1 > 0 ? 4 : 0, y: 18 }, wordOf(lane, span)),
    ]
  })
  const bars = spans
    .filter((span) => !isUsual(span))
    .toSorted((a, b) => Number(a.state === "down") - Number(b.state === "down"))
    .map((span) => bar(lane, span, { data, shareOf, ticks }, height))
  const told = spans
    .slice(-spansToldMax)
    .map((span) => `${wordOf(lane, span)} from ${timeText(Math.max(span.from, data.from), "date-minute")}`)
  const chosen = data.episodes[data.chosen ?? -1]
  return h(
    "svg",
    { height, role: "img", "aria-label": told.join(", ") },
    ...ticks.map((at) => upright("tick", shareOf(at), height)),
    ...lines,
    ...bars,
    chosen && upright("cursor", shareOf(chosen.begin), height),
    upright("now", 1, height),
  )
}

/** The share of the axis that a character needs on a screen of 900 px, and on one of 320 px. */
const characterShare = { wide: 0.009, narrow: 0.036 }

function bar(lane: Lane, span: Span, { data, shareOf }: Axis, height: number): Element {
  const { kind } = lane
  const begin = Math.max(shareOf(span.from), 0)
  const width = Math.max(shareOf(span.to) - begin, barMin)
  const x = percent(Math.min(begin, 1 - width))
  const word = wordOf(lane, span)
  const lasted = `${word} ${spanText(span.to - Math.max(span.from, data.from))}`
  const sign = span.state === "down" ? "\u2715" : span.state === "unknown" ? "?" : ""
  const texts = sign === "" ? [word] : [`${sign} ${lasted}`, `${sign} ${word}`, sign]
  const label = (screen: keyof typeof characterShare): Child => {
    const text = texts.find(({ length }) => (length + 1) * characterShare[screen] <= width)
    return text && h("text", { class: screen, x, dx: screen === "wide" ? 7 : 4, y: height / 2 + 4 }, text)
  }
  const held = kind === "vote" ? "hue-w" : `${kind === "ticket" ? "pale " : ""}${hueOf(data.sites, span)}`
  const inset = kind === "service" ? 3 : 3.5
  return h(
    "g",
    { class: span.state === "up" ? `held ${held}` : `trouble ${span.state === "down" ? "bad" : "plain"}` },
    h("title", null, `${lasted}, from ${timeText(Math.max(span.from, data.from))}`),
    h("rect", { x, y: inset, width: percent(width), height: height - 2 * inset, rx: width > 0.012 ? 5 : 2 }),
    label("wide"),
    label("narrow"),
  )
}
