/** The alert rules in words: who is notified of what, and when. */

import { upperFirst } from "../../../../protocol/wording.ts"
import { type Child, type Element, h } from "../element.ts"
import { durationText } from "../words.ts"
import { badge, empty, facts, heading, matchers, note, section, table, withCode } from "./parts.ts"

/** Contains no secret. Defaults are filled in, and durations are in ms. */
export interface ShownRules {
  readonly receivers: readonly {
    readonly name: string
    readonly kind: string
    readonly host: string | undefined
    /** Why deliveries fail. */
    readonly failing: string | undefined
  }[]
  readonly routes: readonly ShownRoute[]
  /** The rules have no route, so `routes` has the built-in one. */
  readonly isDefaultRoute: boolean
  readonly inhibitions: readonly {
    readonly source: readonly string[]
    readonly target: readonly string[]
    readonly equal: readonly string[]
  }[]
  readonly times: readonly ShownTime[]
  readonly kinds: readonly {
    readonly name: string
    readonly severity?: string | undefined
    readonly for?: number | undefined
    readonly clear?: number | undefined
    readonly planned?: number | undefined
  }[]
  readonly heartbeat: { readonly origin: string; readonly every_ms: number } | undefined
}

interface ShownRoute {
  readonly match: readonly string[]
  readonly receivers: readonly string[]
  readonly continues: boolean
  readonly steps: readonly { readonly after: number; readonly receivers: readonly string[] }[]
  readonly active: readonly string[] | undefined
  readonly muted: readonly string[] | undefined
  readonly groupBy: readonly string[]
  readonly group_wait: number
  readonly group_interval: number
  readonly repeat_interval: number
}

interface ShownTime {
  readonly name: string
  readonly days: readonly string[]
  /** Minutes after midnight. */
  readonly from: number
  readonly to: number
  readonly zone: string
}

export function rules(shown: ShownRules): Element {
  const { inhibitions, times, kinds, heartbeat } = shown
  const summary = "Who is notified of what. Change the rules with `quorumbeat alerts apply FILE`."
  return h(
    "div",
    { class: "lists" },
    heading("Rules", h("span", null, ...withCode(summary))),
    section("Receivers", receivers(shown)),
    shown.receivers.length === 0 ? undefined : routes(shown),
    optional(
      "Inhibitions",
      ["Hold back", "While this is open", "With the same"],
      inhibitions.map(({ source, target, equal }) => [matchers(target), matchers(source), equal.join(", ")]),
    ),
    optional("Times", ["Name", "Days", "Hours"], times.map(timeRow)),
    optional(
      "Changed kinds of incident",
      ["Kind", "Severity", "Opens after", "Resolved after", "If planned, waits"],
      kinds.map((kind) => [
        h("code", null, kind.name),
        kind.severity ?? "default",
        ...[kind.for, kind.clear, kind.planned].map((ms) =>
          ms === undefined ? "default" : durationText(ms),
        ),
      ]),
    ),
    section(
      "Heartbeat",
      heartbeat === undefined
        ? note("None is set. With `[heartbeat]`, a monitoring service notices when the witness itself fails.")
        : facts([
            ["Sent to", heartbeat.origin],
            ["Every", durationText(heartbeat.every_ms)],
          ]),
    ),
  )
}

function optional(title: string, header: readonly string[], rows: readonly (readonly Child[])[]): Child {
  return rows.length === 0 ? undefined : section(title, table(title, header, rows))
}

function receivers({ receivers: all }: ShownRules): Element {
  if (all.length === 0)
    return empty(
      "risk",
      "Nobody is notified",
      ...withCode("Add a receiver with `quorumbeat alerts add KIND URL-OR-KEY`."),
    )
  return table(
    "Receivers",
    ["Name", "Kind", "Server", "State"],
    all.map(({ name, kind, host, failing }) => [
      name,
      kind,
      host,
      failing === undefined
        ? h("span", { class: "soft" }, "No lasting failure")
        : h("div", null, badge("Failing", "bad"), h("small", null, failing)),
    ]),
  )
}

function routes({ routes: all, isDefaultRoute }: ShownRules): Element {
  return section(
    "Routes",
    table("Routes", ["Incidents", "Notify", "When", "Timing"], all.map(routeRow)),
    note(
      isDefaultRoute
        ? "The rules have no route, so warnings and critical incidents go to all receivers."
        : "The first route that matches is used. An incident that matches none is not sent.",
    ),
  )
}

function routeRow(route: ShownRoute): readonly Child[] {
  const { match, receivers, continues, steps, active, muted = [], groupBy } = route
  const small = (text: string): Element => h("small", null, text)
  const when = [
    active === undefined ? "Always" : active.length === 0 ? "Never" : `During ${active.join(", ")}`,
    ...(muted.length === 0 ? [] : [`except during ${muted.join(", ")}`]),
  ]
  return [
    h("div", null, matchers(match), continues ? small("Later routes apply too") : undefined),
    h(
      "div",
      null,
      receivers.join(", ") || "Nobody",
      ...steps.map((step) =>
        small(`${step.receivers.join(", ")} if not acknowledged after ${durationText(step.after)}`),
      ),
    ),
    when.join(", "),
    h(
      "div",
      null,
      `${route.group_wait === 0 ? "At once" : `After ${durationText(route.group_wait)}`}, reminder every ${durationText(route.repeat_interval)}`,
      small(
        `${groupBy.length === 0 ? "One group" : `Grouped by ${groupBy.join(", ")}`}; updates at most every ${durationText(route.group_interval)}`,
      ),
    ),
  ]
}

function timeRow({ name, days, from, to, zone }: ShownTime): readonly Child[] {
  const clock = (minutes: number): string =>
    [Math.floor(minutes / 60), minutes % 60].map((part) => String(part).padStart(2, "0")).join(":")
  const named = days.map(upperFirst)
  return [
    name,
    new Set(days).size === 7 ? "Every day" : named.join(", ") || "Never",
    `${clock(from)} to ${clock(to)}${to < from ? " the next day" : ""}, ${zone}`,
  ]
}
