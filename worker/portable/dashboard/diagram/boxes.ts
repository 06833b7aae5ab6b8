/** The boxes of the diagram: the witness, sites and nodes. Each ends with what its loss would do. */
import { type Child, type Element, h } from "../element.ts"
import { icon } from "../icons.ts"
import type { IfLost, NodeRow, SiteRow, WitnessRow } from "../overview.ts"
import { button, type Look, menu, tag } from "../pages/parts.ts"
import { agoText } from "../words.ts"
import { confirmOff, nodeActions } from "./actions.ts"
import { chipList, chipsAt, chipsOn } from "./chips.ts"
import { answerLooks, classes, hueOf, type Shown, shown } from "./looks.ts"
import { type DiagramInput, picked } from "./scene.ts"

function lost(ifLost: IfLost | undefined, name?: string, isUnseen = false): Child {
  if (ifLost === undefined) return undefined
  const { look, symbol } = answerLooks[ifLost.answer]
  return h(
    "p",
    { class: isUnseen ? "unseen" : `lost ${look}`, "data-answer": ifLost.answer },
    icon(symbol),
    h("span", null, name === undefined ? "If lost: " : `If ${name} is lost: `, h("b", null, ifLost.text)),
  )
}

export function witnessBox(scene: DiagramInput, { state, title, detail, ifLost }: WitnessRow): Element {
  const [taken, control] = picked(scene, { kind: "witness" })
  const look = state === "votes" ? "deciding" : state
  return h(
    "section",
    { key: "the witness", class: classes("witness", look, taken), "data-box": "the witness" },
    control,
    h(
      "header",
      null,
      h("span", { class: "coin" }, icon(state === "unreachable" ? "cross" : "vote")),
      h("div", null, h("h3", null, "Witness ", h("span", null, title)), h("small", null, detail)),
    ),
    lost(ifLost),
  )
}

const nodeLooks: Readonly<Record<NodeRow["state"], Shown>> = {
  up: shown("Up", "good", "tick"),
  joining: shown("Joining", "warn", "clock"),
  down: shown("Down", "bad", "cross"),
  unknown: shown("Unknown", "plain", "ask"),
}

/** A node shows up to this many services in full. */
const chipsMax = 5

/** `tile` is small, for a large site. Any other place is the class of a box of its own. */
export function nodeBox(scene: DiagramInput, node: NodeRow, place?: string): Element {
  const { name, state, standby, isSelf, remark, ifLost, heardAt } = node
  const [taken, control] = picked(scene, { kind: "node", name })
  const isTile = place === "tile"
  const isOwnBox = place !== undefined && !isTile
  const chips = chipsOn(node, scene)
  const isActive = chips.some(({ kind }) => kind === "runs")
  const { word, look, symbol } =
    standby && state === "up" ? shown("Standby", "warn", "rest") : nodeLooks[state]
  const isQuiet = isTile && look === "good"
  const seen = state === "down" && heardAt !== undefined ? `Last heard ${agoText(heardAt, scene.now)}` : ""
  const note = remark ?? (isTile ? "" : seen)
  return h(
    isOwnBox ? "section" : "li",
    {
      key: `node ${name}`,
      "data-box": `node ${name}`,
      class: classes("node", place, state, isActive && "active", taken),
      title: isTile && ifLost !== undefined ? `If lost: ${ifLost.text}` : undefined,
    },
    control,
    h(
      "header",
      null,
      isTile ? undefined : icon("node"),
      h("h4", null, name),
      isSelf === true && !isTile ? tag("this node") : undefined,
      h("span", { class: `state ${look}` }, icon(symbol), h("span", { class: isQuiet && "unseen" }, word)),
      scene.canOperate ? menu(name, nodeActions(node, scene)) : undefined,
    ),
    h(
      "div",
      { class: "inside" },
      chipList(chips, isTile || chips.length > chipsMax),
      note === "" ? undefined : h("small", null, note),
      scene.canOperate && node.needsConfirmation ? button(confirmOff(node)) : undefined,
    ),
    lost(ifLost, isOwnBox ? name : undefined, isTile && !isActive && ifLost?.answer === "yes"),
  )
}

/** Without a look, the role has the colour of its site. */
const roles: Readonly<Record<SiteRow["state"], readonly [string, Look?]>> = {
  active: ["Active"],
  ready: ["Ready"],
  "not-ready": ["Not ready", "warn"],
  up: ["Up"],
  "no-quorum": ["No quorum", "bad"],
  silent: ["Silent", "bad"],
  "never-heard": ["Never heard", "plain"],
  unknown: ["Unknown", "plain"],
}

/** A larger site shows its nodes as tiles. Three or more sites have less room each. */
const nodesMax = ({ sites }: DiagramInput): number => (sites.length < 3 ? 4 : 2)

export function siteBox(
  scene: DiagramInput,
  site: SiteRow,
  place: string,
  ...lines: readonly Child[]
): Element {
  const { name, state, remarks = [], ifLost } = site
  const [taken, control] = picked(scene, { kind: "site", name })
  const nodes = scene.nodes.filter((node) => node.site === name)
  const hasTiles = nodes.length > nodesMax(scene)
  const [role, look] = taken ? ["Lost", "bad"] : roles[state]
  return h(
    "section",
    {
      key: `site ${name}`,
      "data-box": `site ${name}`,
      class: classes("site", place, hueOf(scene, name), state === "silent" ? "unheard" : state, taken),
    },
    control,
    h(
      "header",
      null,
      h("h3", null, name),
      h("span", { class: classes("role", look) }, role),
      count(scene, site),
    ),
    lines.length === 0 ? undefined : h("div", { class: "lines" }, ...lines),
    h(
      "ul",
      { class: classes("nodes", hasTiles && "many") },
      ...nodes.map((node) => nodeBox(scene, node, hasTiles ? "tile" : undefined)),
    ),
    chipList(chipsAt(site, scene), false),
    ...remarks.map((remark) => h("small", null, remark)),
    lost(ifLost, name),
  )
}

/** The site of a pair lies behind its nodes. */
export function siteFrame(scene: DiagramInput, site: SiteRow): Element {
  const [role, look] = roles[site.state]
  return h(
    "div",
    { key: "frame", class: classes("frame", site.state === "silent" && "unheard") },
    h("h3", null, site.name),
    look === undefined ? undefined : h("span", { class: `role ${look}` }, role),
    chipList(chipsAt(site, scene), false),
    count(scene, site),
  )
}

function count({ nodes, now }: DiagramInput, { name, state, heardAt, links }: SiteRow): Element {
  const all = nodes.filter(({ site }) => site === name)
  if (state !== "silent" && all.some((node) => node.state !== "unknown")) {
    const up = all.filter((node) => node.state === "up")
    return h(
      "small",
      null,
      `${up.length} of ${all.length} ${all.length === 1 ? "node" : "nodes"}`,
      links && h("span", { class: "wide" }, ` \u00b7 ${links}`),
    )
  }
  return heardAt === undefined
    ? h("small", null, state === "silent" ? "not heard" : undefined)
    : h("small", null, h("span", { class: "wide" }, "as last heard, "), agoText(heardAt, now))
}
