/** The first page: is everything running, what is wrong, and would the cluster survive the next failure? */
import { siteMaintenance } from "../diagram/actions.ts"
import { diagram } from "../diagram/diagram.ts"
import type { DiagramOptions } from "../diagram/scene.ts"
import { servicesTable } from "../diagram/services.ts"
import { problemList, verdictBand } from "../diagram/verdict.ts"
import { type Child, type Element, h } from "../element.ts"
import { icon } from "../icons.ts"
import type { Overview } from "../overview.ts"
import { time } from "../time.ts"
import { empty } from "./parts.ts"

export function overview(data: Overview, options: DiagramOptions): Element {
  const { verdict, services } = data
  return h(
    "div",
    null,
    verdictBand(verdict, options.now),
    problemList(verdict),
    silences(data),
    diagram(data, options, siteMaintenance(data.maintenance)),
    h(
      "section",
      { key: "services", class: "panel", "aria-label": "Services" },
      services.length === 0 ? noServices(data) : servicesTable({ ...data, ...options }),
      ...verdict.notes.map((note) => h("p", { class: "note" }, note)),
    ),
  )
}

function noServices({ verdict: { kind } }: Overview): Element {
  return kind === "unknown" || kind === "silent"
    ? empty("ask", "No services have been reported.")
    : empty(
        "run",
        "The cluster has no services.",
        "To add one, see ",
        h("code", null, "quorumbeat service add --help"),
      )
}

function silences({ silences: all = [] }: Overview): Child {
  if (all.length === 0) return undefined
  const items = all.map(({ text, until }) =>
    h(
      "li",
      null,
      h("span", { class: "state plain" }, icon("bell"), "Silenced"),
      h("div", null, `${text}, until `, time(until)),
    ),
  )
  return h(
    "section",
    { key: "silences", class: "panel problems", "aria-label": "Active silences" },
    h("ul", null, ...items),
  )
}
