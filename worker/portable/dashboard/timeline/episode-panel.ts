/** One episode in detail: its waterfall if the steps were measured, and otherwise what is known instead. */
import { type Child, type Element, h } from "../element.ts"
import { badge, withCode } from "../pages/parts.ts"
import { time } from "../time.ts"
import { hueOf, percent, upright } from "./chart.ts"
import type { TimelineData } from "./data.ts"
import type { Episode } from "./episodes.ts"
import { type Bound, type Step, type Waterfall, waterfallOf } from "./waterfall.ts"
import { absenceText, causeText, spanText, titleText } from "./words.ts"

export function episodePanel(episode: Episode, number: number, data: TimelineData): Element {
  const fall = waterfallOf(episode)
  const drawn = fall?.steps.map(({ service }) => service) ?? []
  const others = episode.absences.filter(({ service }) => !drawn.includes(service))
  const facts = [
    ...others.map((absence) => `${absenceText(absence)}.`),
    ...(episode.absences.length === 0 ? troubleFacts(episode) : []),
  ]
  const note = [causeNote(episode), fall === undefined ? missingNote(episode, data) : fallNote(fall, episode)]
    .join(" ")
    .trim()
  return h(
    "section",
    { class: "panel episode", id: "episode", "aria-labelledby": "episode-title" },
    h(
      "div",
      { class: "bar" },
      h("span", { class: "number chosen" }, String(number)),
      h(
        "h2",
        { id: "episode-title" },
        titleText(episode),
        " ",
        h("span", { class: "soft" }, time(episode.begin)),
      ),
      fall?.bound && h("span", { class: "end" }, verdict(fall.bound)),
    ),
    fall && waterfall(fall, data),
    facts.length === 0 ? undefined : h("ul", { class: "told" }, ...facts.map((text) => h("li", null, text))),
    note === "" ? undefined : h("p", { class: "note" }, ...withCode(note)),
  )
}

function troubleFacts({ cause, wasHarmless, hadVote }: Episode): readonly string[] {
  if (cause.kind === "split-brain")
    return [`${causeText(cause)}.`, "It was found at this time and may have begun earlier. Check its data."]
  return [
    wasHarmless
      ? "No service stopped or moved."
      : "It is not known to have interrupted a service by itself. The lanes show their states meanwhile.",
    ...(hadVote ? ["The witness\u2019s vote was needed meanwhile."] : []),
  ]
}

function verdict({ ms, outcome, beganAt }: Bound): Element {
  const promised = `the promised ${spanText(ms)}`
  if (outcome === "kept") return badge(`Within ${promised}`, "good")
  if (outcome === "started") return badge(`Start began within ${promised}`, "good")
  if (outcome === "unknown") return badge(`Not shown to be within ${promised}`, "plain")
  return badge(`${spanText(beganAt - ms)} over ${promised}`, "bad")
}

function causeNote({ cause, absences }: Episode): string {
  const isInTitle = absences.length === 0 || cause.kind === "node" || cause.kind === "site"
  return isInTitle
    ? ""
    : cause.kind === "unknown"
      ? "The cause is not recorded."
      : `Cause: ${causeText(cause)}.`
}

function missingNote({ absences, kind }: Episode, { seenBy, sites }: TimelineData): string {
  const to = absences.find((each) => each.to !== undefined)?.to
  if (to === undefined || kind === "stop") return ""
  if (seenBy === "witness")
    return `The witness learns of a change only with the next post. The nodes measure each step: run \`quorumbeat dashboard\` on ${to} or any other node.`
  const where = sites.some(({ nodes }) => nodes.includes(to)) ? to : `site ${to}`
  return `The steps are unknown: ${where} did not answer, or its agent did not record them.`
}

const advice: Readonly<Record<Step["kind"], string>> = {
  noticed: "Noticing the silence took longest. A faster profile sends heartbeats more often.",
  membership: "Forming the new membership took longest. `quorumbeat ping --all` measures the links.",
  vote: "Getting the witness\u2019s vote took longest. A site with a third node does not need it.",
  ticket: "Getting the ticket took longest. The old holder\u2019s lease has to expire first.",
  leases: "Waiting for the old lease took longest. A faster profile has shorter leases.",
  fenced: "Fencing took longest.",
  assigned: "",
  running: "Starting the resources took longest.",
}

function fallNote({ steps, bound }: Waterfall, { absences }: Episode): string {
  const [longest] = steps.toSorted((a, b) => b.to - b.from - (a.to - a.from))
  const has = (precision: string): boolean => absences.some((each) => each.precision === precision)
  const isLoss = absences.some(({ start }) => start?.loss?.heard_at_ms !== undefined)
  return [
    longest === undefined ? "" : advice[longest.kind],
    bound?.outcome === "started" ? "The promise does not include the time that resources need to start." : "",
    isLoss && bound === undefined ? "No time was promised for this failure." : "",
    has("at most") ? "The old owner may have served its clients for a part of this time." : "",
    has("about") ? "The two ends of this time are from different clocks." : "",
  ]
    .filter((part) => part !== "")
    .join(" ")
}

const rowHeight = 42

function waterfall({ since, steps, bound }: Waterfall, { sites }: TimelineData): Element {
  const longest = Math.max(...steps.map(({ to }) => to), bound?.ms ?? 0, 5)
  const power = 10 ** Math.floor(Math.log10(longest / 5))
  const unit = ([1, 2, 5, 10].find((each) => longest / (each * power) <= 6) ?? 10) * power
  const width = longest * 1.1
  const ticks = Array.from({ length: Math.floor(width / unit) + 1 }, (_, index) => index * unit)
  const promised = bound === undefined ? undefined : bound.ms / width
  const look = bound?.outcome === "missed" ? "bad" : bound?.outcome === "unknown" ? "plain" : "good"
  const label = (classes: string, ms: number): Element =>
    h(
      "text",
      { class: classes, x: percent(ms / width), y: 17, "text-anchor": ms === 0 ? "start" : "middle" },
      ms === 0 ? "0" : spanText(ms),
    )
  const isFree = (ms: number): boolean => promised === undefined || Math.abs(ms / width - promised) > 0.07
  const scale = [
    ...ticks
      .filter(isFree)
      .map((ms) => label(ms === 0 || (bound === undefined && ms === ticks.at(-2)) ? "num" : "num wide", ms)),
    bound && label(`promised ${look}`, bound.ms),
  ]
  const row = (step: Step): Element => {
    const { kind, title, detail, from, to, node } = step
    const hue =
      kind === "vote" || kind === "ticket"
        ? "hue-w"
        : node === undefined
          ? "hue-none"
          : hueOf(sites, { node })
    return h(
      "li",
      null,
      h("p", null, h("b", null, title), h("small", null, detail)),
      h(
        "svg",
        { height: rowHeight, role: "img", "aria-label": `from ${spanText(from)} to ${spanText(to)}` },
        ...ticks.map((ms) => upright("tick", ms / width, rowHeight)),
        promised === undefined ? undefined : upright(`promise ${look}`, promised, rowHeight),
        kind === "leases" && from > 0 ? block("waits hue-none", 0, from / width) : undefined,
        block(hue, from / width, Math.max((to - from) / width, 0.004)),
        ...lengthLabels(step, width),
      ),
    )
  }
  return h(
    "ol",
    { class: "fall" },
    h(
      "li",
      null,
      h("small", null, `Since ${since}`),
      h("svg", { height: 26, "aria-hidden": "true" }, ...scale),
    ),
    ...steps.map(row),
  )
}

function block(classes: string, begin: number, share: number): Element {
  return h(
    "g",
    { class: `step ${classes}` },
    h("rect", { x: percent(begin), y: 12, width: percent(share), height: 18, rx: 3 }),
  )
}

/** To the right of the bar if there is room, else to its left, and else above its end. */
function lengthLabels({ kind, from, to }: Step, width: number): readonly Child[] {
  const label = (screen: string, room: number, rest: string | undefined): Element => {
    const isRight = 1 - to / width >= room
    const isAbove = !isRight && from / width < room
    const at = isRight || isAbove ? to : from
    return h(
      "text",
      {
        class: screen,
        x: percent(at / width),
        dx: isRight ? 8 : -8,
        y: isAbove ? 9 : 25,
        "text-anchor": isRight ? "start" : "end",
      },
      h("tspan", { class: "strong" }, spanText(to - from)),
      rest,
    )
  }
  const total = kind === "running" ? ` \u00b7 runs at ${spanText(to)}` : undefined
  return [label("wide", total === undefined ? 0.08 : 0.26, total), label("narrow", 0.35, undefined)]
}
