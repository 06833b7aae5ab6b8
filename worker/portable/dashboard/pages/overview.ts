/** The first page: is everything running, what is wrong, and would the cluster survive the next failure? */
import { siteMaintenance } from "../diagram/actions.ts"
import { diagram } from "../diagram/diagram.ts"
import type { DiagramOptions } from "../diagram/scene.ts"
import { servicesTable } from "../diagram/services.ts"
import { problemList, verdictBand } from "../diagram/verdict.ts"
import { type Child, type Element, h } from "../element.ts"
import type { Overview } from "../overview.ts"
import { time } from "../time.ts"
import { badge, empty, tag } from "./parts.ts"

export function overview(data: Overview, options: DiagramOptions): Element {
  const { verdict, services } = data
  return h(
    "div",
    null,
    verdictBand(verdict, options.now),
    problemList(verdict),
    alerts(data),
    diagram(data, options, siteMaintenance(data.maintenance, data)),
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

/** More would push the diagram off the screen. */
const incidentsMax = 3

function alerts({ incidents = [], silences = [] }: Overview): Child {
  if (incidents.length + silences.length === 0) return undefined
  const item = (mark: Child, ...text: readonly Child[]): Element =>
    h("li", null, mark, h("div", null, ...text))
  const more = incidents.length - incidentsMax
  const items = [
    ...incidents
      .slice(0, incidentsMax)
      .map(({ id, title, isCritical, isAcknowledged }, index) =>
        item(
          badge("Incident", isCritical ? "bad" : "warn"),
          h("a", { href: `incidents?id=${id}` }, title),
          ...(isAcknowledged ? [" ", tag("acknowledged")] : []),
          ...(more > 0 && index === incidentsMax - 1
            ? [", and ", h("a", { href: "incidents" }, `${more} more`)]
            : []),
        ),
      ),
    ...silences.map(({ text, until }) =>
      item(badge("Silenced", "plain", "bell"), `${text}, until `, time(until)),
    ),
  ]
  return h(
    "section",
    { key: "alerts", class: "panel problems", "aria-label": "Open incidents and active silences" },
    h("ul", null, ...items),
  )
}
