/** The table of services. A column that would be empty is left out. */
import { type Child, type Element, h, soft } from "../element.ts"
import type { ServiceRow } from "../overview.ts"
import { badge, button, menu, tag } from "../pages/parts.ts"
import { time } from "../time.ts"
import { agoText } from "../words.ts"
import { serviceActions } from "./actions.ts"
import { replicaWords } from "./chips.ts"
import { hueOf, type Shown, shown } from "./looks.ts"
import type { DiagramInput } from "./scene.ts"

export function servicesTable(scene: DiagramInput): Element {
  const { services, now, canOperate } = scene
  const isPast = services.every(({ state }) => state === "unknown")
  const all: readonly (readonly [string, (service: ServiceRow) => Child])[] = [
    [isPast ? "Last ran on" : "Runs on", (service) => place(scene, service, isPast)],
    ["Address", ({ addresses = [] }) => list(addresses.map((address) => h("code", null, address)))],
    ["Takeover", takeover],
    ["Replicas", replicas],
    [
      "Last report",
      ({ heardAt: at }) => (at === undefined ? at : list([time(at, "second"), soft(agoText(at, now))])),
    ],
  ]
  const columns = all.filter(([, cell]) => services.some((service) => cell(service) !== undefined))
  const hasActions = canOperate && services.some(({ controls }) => controls !== undefined)
  const titles = ["Service", "State", ...columns.map(([title]) => title)]
  const rows = services.map((service) =>
    h(
      "tr",
      { key: service.name, "data-service": service.name, "data-state": service.state },
      h(
        "th",
        { scope: "row" },
        service.name,
        ...(service.resources ?? []).flatMap((kind) => [" ", tag(kind)]),
      ),
      stateCell(service),
      ...columns.map(([title, cell]) =>
        h("td", { "data-name": title }, cell(service) ?? h("span", { class: "soft nothing" }, "\u2013")),
      ),
      hasActions ? actionsCell(scene, service) : undefined,
    ),
  )
  const header = h(
    "tr",
    null,
    ...titles.map((title) => h("th", { scope: "col" }, title)),
    hasActions ? h("th", { scope: "col" }, h("span", { class: "unseen" }, "Actions")) : undefined,
  )
  return h("table", { class: "services" }, h("thead", null, header), h("tbody", null, ...rows))
}

function list(items: readonly Element[]): Child {
  return items.length === 0 ? undefined : h("div", { class: "several" }, ...items)
}

const stateLooks: Readonly<Record<string, Shown>> = {
  running: shown("Running", "good", "ok"),
  starting: shown("Starting", "warn", "clock"),
  stopping: shown("Stopping", "warn", "clock"),
  stopped: shown("Stopped", "plain", "rest"),
  blocked: shown("Blocked", "bad", "rest"),
  failed: shown("Failed", "bad", "down"),
  down: shown("Down", "bad", "down"),
  unknown: shown("Unknown", "plain", "ask"),
}

function stateCell({ state, maintenance, remarks }: ServiceRow): Element {
  const { word, look, symbol } = stateLooks[state] ?? shown(state, "plain", "ask")
  return h(
    "td",
    { class: "condition" },
    h("div", { class: "owner" }, badge(word, look, symbol), maintenance ? tag("maintenance") : undefined),
    ...remarks.map((remark) => h("small", null, remark)),
  )
}

/** A clone names up to this many nodes. */
const namesMax = 4

function place(scene: DiagramInput, { state, owner, site, instances }: ServiceRow, isPast: boolean): Child {
  const running = instances?.filter(({ runs }) => runs).map(({ node }) => node) ?? []
  const nodes = running.length > namesMax ? `${running.length} nodes` : running.join(", ")
  const name =
    instances === undefined ? (owner ?? (state === "running" || state === "unknown" ? site : "")) : nodes
  if (name === undefined || name === "") return undefined
  const isCurrent = ["running", "starting", "stopping"].includes(state)
  return h(
    "span",
    { class: `owner ${hueOf(scene, isCurrent ? site : undefined)}` },
    h("span", { class: "swatch" }),
    isCurrent || isPast ? undefined : soft("last on"),
    h("b", null, name),
    site === undefined || site === name ? undefined : soft(site),
  )
}

function takeover({ successors = [] }: ServiceRow): Child {
  return list(
    successors.map(({ answer, text }, index) => {
      if (answer === "no") return badge(text, "warn")
      return index === 0 && answer === "yes" ? h("span", null, text) : soft(text)
    }),
  )
}

function replicas({ replicas: all, owner, state }: ServiceRow): Child {
  if (state === "unknown") return undefined
  const others = all.filter(({ node }) => node !== owner)
  return list(
    [...Map.groupBy(others, replicaWords)].map(([words, same]) => {
      const names = same.length > namesMax ? `${same.length} nodes` : same.map(({ node }) => node).join(", ")
      const text = `${names} ${words}`
      if (same.some(({ role }) => role === "away")) return badge(text, "warn")
      return same.every(({ inSync }) => inSync) ? h("span", null, text) : soft(text)
    }),
  )
}

function actionsCell(scene: DiagramInput, service: ServiceRow): Element {
  const { first, others } = serviceActions(service, scene)
  const controls = h("div", { class: "actions" }, first && button(first), menu(service.name, others))
  return h("td", { class: "whole" }, controls)
}
