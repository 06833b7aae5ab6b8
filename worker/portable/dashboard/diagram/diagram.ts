/** One picture of sites, nodes, services, links and votes. The style sheet lays it out, without a script. */
import { type Child, type Element, h } from "../element.ts"
import { type IconName, icon } from "../icons.ts"
import type { Ballot, NodeRow, SiteRow, Topology, Vote } from "../overview.ts"
import { type Action, button, menu } from "../pages/parts.ts"
import { ticketMoves } from "./actions.ts"
import { nodeBox, siteBox, siteFrame, witnessBox } from "./boxes.ts"
import { chipKinds, chipsAt, chipsOn } from "./chips.ts"
import { leg, path } from "./lines.ts"
import { classes, hueOf } from "./looks.ts"
import type { DiagramInput, DiagramOptions } from "./scene.ts"

/** `actions` concern the whole site, and go into the first bar. */
export function diagram(topology: Topology, options: DiagramOptions, ...actions: readonly Action[]): Element {
  const scene = { ...topology, ...options }
  const bars = scene.ballots.map((ballot, index) => bar(scene, ballot, index === 0 ? actions : []))
  return h(
    "section",
    { key: "diagram", class: "panel diagram", "aria-label": "Diagram" },
    ...(bars.length > 0 ? bars : [h("h2", { class: "unseen" }, "Diagram")]),
    map(scene),
  )
}

const voteSymbols: Readonly<Record<Vote["state"], IconName>> = {
  given: "tick",
  deciding: "tick",
  rests: "rest",
  missing: "cross",
  unknown: "ask",
}

function bar(scene: DiagramInput, ballot: Ballot, more: readonly Action[]): Element {
  const votes = ballot.votes.map(({ voter, site, state, word }) =>
    h(
      "li",
      { class: classes("vote", state, site === undefined ? "hue-w" : hueOf(scene, site)) },
      icon(voteSymbols[state]),
      word === undefined ? voter : `${voter} ${word}`,
      word === undefined ? h("span", { class: "unseen" }, `: ${state}`) : undefined,
    ),
  )
  const all = scene.canOperate ? [...ticketMoves(ballot, scene), ...more] : []
  // An action that asks no question ends an exceptional state, so it comes first.
  const [first, ...others] = all.toSorted((a, b) => Number("confirm" in a) - Number("confirm" in b))
  return h(
    "div",
    { key: ballot.move?.ticket, class: "bar" },
    h("h2", null, ballot.title),
    votes.length === 0 ? undefined : h("ul", { class: "votes", "aria-label": "Votes" }, ...votes),
    first && h("div", { class: "actions end" }, button(first), menu(first.about, others)),
  )
}

/** Where each leg leaves the witness, by the number of boxes. */
const sides = [[], ["middle"], ["left", "right"], ["left", "middle", "right"]]

function map(scene: DiagramInput): Element {
  const { sites, nodes, witness } = scene
  const pair = sites.length === 1 && nodes.length === 2 ? sites[0] : undefined
  const boxes = pair === undefined ? sites : nodes
  const isList = boxes.length >= sides.length
  const layout = classes(
    `map of-${isList ? "many" : boxes.length}`,
    pair && `pair ${hueOf(scene, pair.name)}`,
    witness === undefined && "bare",
  )
  return h(
    "div",
    { class: layout },
    key(scene),
    witness && witnessBox(scene, witness),
    pair && siteFrame(scene, pair),
    ...(isList ? sites.map((site) => listedBox(scene, site)) : row(scene, boxes)),
  )
}

/** Up to three boxes side by side, with lines between them. */
function row(scene: DiagramInput, boxes: readonly (SiteRow | NodeRow)[]): readonly Child[] {
  const [first, , third] = boxes
  const parts = boxes.flatMap((box, index) => {
    const number = index + 1
    const next = boxes[index + 1]
    return [
      leg(scene, box, `leg leg-${number} ${sides[boxes.length]?.[index]}`),
      "id" in box ? nodeBox(scene, box, `box-${number}`) : siteBox(scene, box, `box-${number}`),
      next && path(scene, [box.name, next.name], `span span-${number}`),
    ]
  })
  return [...parts, first && third && path(scene, [first.name, third.name], "span far")]
}

/** The lines of more sites would cross, so each box lists those that are known and end there. */
function listedBox(scene: DiagramInput, site: SiteRow): Element {
  const paths = scene.paths.filter(({ between }) => between[1] === site.name)
  const lines = paths.map(({ between }) => path(scene, between, "listed"))
  return siteBox(scene, site, "", ...[leg(scene, site, "listed") ?? [], lines].flat())
}

function key(scene: DiagramInput): Child {
  const chips = [
    ...scene.nodes.flatMap((node) => chipsOn(node, scene)),
    ...scene.sites.flatMap((site) => chipsAt(site, scene)),
  ]
  const items = Object.entries(chipKinds)
    .filter(([kind]) => chips.some((chip) => chip.kind === kind))
    .map(([kind, [, meaning]]) => h("li", null, h("span", { class: `chip ${kind}` }), meaning))
  return h("ul", { class: "key hue-a", "aria-hidden": "true" }, ...items)
}
