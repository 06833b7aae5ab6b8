/** The demo's control bar: what the visitor can break, whose view is shown, and what the client sees. */
import { type Child, type Element, h } from "../../../worker/portable/dashboard/element.ts"
import { type IconName, icon } from "../../../worker/portable/dashboard/icons.ts"
import { answerGapMax, type Span, shownPeriod } from "./answers.ts"
import {
  clusterName,
  type LiveCluster,
  nodes,
  type Part,
  parts,
  services,
  sites,
  virtualIps,
} from "./cluster.ts"
import type { Viewer } from "./dashboards.ts"

export const viewers: readonly Viewer[] = [...nodes, "witness"]

/** The page that the bar is on. */
export interface Place {
  readonly viewer: Viewer
  /** Relative to the viewer's overview. */
  readonly page: string
  /** The viewer that the visitor came from, because it went down. */
  readonly lost: Viewer | undefined
}

/** Pages that both dashboards have. */
const commonPages = ["timeline", "what-if", "changes"]

export function homeOf(viewer: Viewer): string {
  return viewer === "witness" ? `/dashboard/${clusterName}/` : `/${viewer}/`
}

/** The same page of another viewer if it has one, otherwise its overview. */
function pathTo(target: Viewer, { viewer, page }: Place): string {
  const hasPage = (target === "witness") === (viewer === "witness") || commonPages.includes(page)
  return homeOf(target) + (hasPage ? page : "")
}

/** Where to send a visitor whose viewer is down. Prefers the same site. */
export function refugeFrom(live: LiveCluster, place: Place): string | undefined {
  if (live.isUp(place.viewer)) return undefined
  const neighbours = sites.find((site) => site.nodes.some((node) => node === place.viewer))?.nodes ?? []
  const next = [...neighbours, ...viewers].find((viewer) => live.isUp(viewer))
  return next && `${pathTo(next, place)}?lost=${place.viewer}`
}

export function bar(live: LiveCluster, place: Place): Element {
  return h(
    "div",
    { class: "demo" },
    h("div", { class: "demo-controls needs-script" }, ...controls(live)),
    h(
      "div",
      { class: "demo-client" },
      h("h2", null, "A client sees"),
      ...services.map((name) => answers(live, name)),
    ),
    h(
      "nav",
      { class: "demo-views", "aria-label": "Whose view" },
      h("h2", null, "View of"),
      ...viewers.map((viewer) => viewLink(live, viewer, place)),
    ),
    h("p", { class: "demo-hint", role: "status" }, h("b", null, "Demo"), h("span", null, hint(live, place))),
  )
}

function controls(live: LiveCluster): readonly Element[] {
  const toggle = (which: readonly Part[], breaks: string, repairs: string): Element =>
    which.every((part) => live.isBroken(part))
      ? order("repair", which, repairs, "run")
      : order("break", which, breaks, "cross")
  const group = (name: string, hue: string, ...buttons: readonly Element[]): Element =>
    h(
      "div",
      { class: `demo-group ${hue}`, role: "group", "aria-label": name },
      h("h2", null, name),
      ...buttons,
    )
  return [
    ...sites.map((site, index) =>
      group(
        site.name,
        hueOf(index),
        ...site.nodes.map((node) => toggle([node], `Kill ${node}`, `Start ${node}`)),
        toggle(site.nodes, `Lose ${site.name}`, `Restore ${site.name}`),
      ),
    ),
    h(
      "div",
      { class: "demo-group" },
      toggle(["wan"], "Cut the WAN", "Repair the WAN"),
      toggle(["witness"], "Stop the witness", "Start the witness"),
      order("repair", parts, "Repair all", "tick"),
    ),
  ]
}

/** A button says what it wants, not "toggle", so that a repeated click does no harm. */
function order(verb: "break" | "repair", which: readonly Part[], label: string, symbol: IconName): Element {
  return h(
    "button",
    {
      type: "button",
      class: `button ${symbol === "run" ? "demo-broken" : ""} demo-${verb}`,
      "data-demo-order": `/demo/${verb}?parts=${which.join()}`,
    },
    icon(symbol),
    label,
  )
}

const hueOf = (site: number): string => (site === 0 ? "hue-a" : "hue-b")

function viewLink(live: LiveCluster, viewer: Viewer, place: Place): Element {
  const current = viewer === place.viewer ? "true" : undefined
  return live.isUp(viewer)
    ? h("a", { href: pathTo(viewer, place), "aria-current": current }, viewer)
    : h("s", null, viewer, h("span", { class: "unseen" }, " is down"))
}

function hint(live: LiveCluster, { viewer, lost }: Place): string {
  const name = (each: Viewer): string => (each === "witness" ? "the witness" : each)
  const isBroken = (part: Part): boolean => live.isBroken(part)
  if (live.failure !== "") return `This change failed: ${live.failure}`
  const starting = viewers.filter((each) => !isBroken(each) && !live.isUp(each))
  if (starting.length > 0) return `Starting ${starting.map(name).join(", ")}\u2026`
  if (viewers.every(isBroken)) return "Everything is off. Start a node, or repair all."
  if (lost !== undefined && isBroken(lost))
    return `This is the view of ${name(viewer)}, because ${name(lost)} is down.`
  if (viewer === "witness") return "The witness knows only what the sites report, so its view lags behind."
  if (isBroken("wan") && isBroken("witness"))
    return "Neither site has a majority, so both stop: better no owner than two."
  if (isBroken("wan"))
    return "The witness's vote decides which site continues. Compare the views of both sites."
  if (isBroken("witness") && !nodes.some(isBroken))
    return "Nothing stops. An idle site asks the witness twice a minute, so it takes up to 30 s to notice."
  if (parts.some(isBroken)) return "Break something else, or repair it. The Timeline shows each failover."
  const owner = live.client.spans.web?.at(-1)?.node
  return `A real cluster on this machine. Kill ${owner ?? "a node"} and watch the services move.`
}

function answers({ client, plan }: LiveCluster, service: (typeof services)[number]): Element {
  const spans = client.spans[service] ?? []
  const [before, last] = [spans.at(-2), spans.at(-1)]
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(ms < 60_000 ? 1 : 0)} s`
  const state = (look: string, symbol: IconName, text: string): Element =>
    h("span", { class: `state ${look}` }, icon(symbol), text)
  let said: readonly Child[] = [state("plain", "ask", "no answer yet")]
  if (last !== undefined && client.at - last.until > answerGapMax)
    said = [state("bad", "down", `no answer for ${seconds(client.at - last.until)}`)]
  else if (last !== undefined)
    said = [
      state("good", "ok", `${last.node} answers`),
      before && h("span", { class: "soft" }, `after a ${seconds(last.from - before.until)} gap`),
    ]
  return h(
    "div",
    { class: "demo-service", role: "group", "aria-label": `Answers of ${service}` },
    h("b", { title: plan.hasMachines ? virtualIps[service] : undefined }, service),
    strip(spans, client.at),
    h("span", { class: "demo-said num" }, ...said),
  )
}

/** The last minute: answers in the colour of their node, and red where there were none. */
function strip(spans: readonly Span[], now: number): Element {
  const x = (at: number): number => Math.max(0, 100 - (100 * (now - at)) / shownPeriod)
  const block = (from: number, until: number, look: string): Element =>
    h("rect", {
      class: look,
      x: `${x(from).toFixed(2)}%`,
      width: `${(x(until) - x(from)).toFixed(2)}%`,
      height: "100%",
    })
  const blocks = spans.flatMap(({ node, from, until }, index) => {
    const position = (nodes as readonly string[]).indexOf(node)
    const look = `${hueOf(position >> 1)} demo-node-${position % 2}`
    const next = spans[index + 1]?.from ?? now
    return next - until > answerGapMax
      ? [block(from, until, look), block(until, next, "demo-outage")]
      : [block(from, next, look)]
  })
  return h("svg", { class: "demo-strip", "aria-hidden": "true" }, ...blocks)
}
