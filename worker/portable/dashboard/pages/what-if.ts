/** The overview's diagram, in which parts can be clicked away, and what the simulator makes of that. */

import { inWords } from "../../../../protocol/wording.ts"
import { diagram } from "../diagram/diagram.ts"
import { classes, type Shown, shown } from "../diagram/looks.ts"
import type { Part, Picked } from "../diagram/scene.ts"
import {
  type Layout,
  type Result,
  type SimulatedService,
  simulatedTopology,
  stopTime,
  type Trial,
  wordOf,
} from "../diagram/simulated.ts"
import { type Child, type Element, h } from "../element.ts"
import { icon } from "../icons.ts"
import { badge, empty, heading, note, panel, table, withCode } from "./parts.ts"

/** `trial` is undefined where no script runs. */
export function whatIfPage(layout: Layout, trial: Trial | undefined): Element {
  const { down = [], result } = trial ?? {}
  const pick = (part: Part): Picked | undefined => {
    // Losing the only site leaves nothing to simulate.
    if (part.kind === "site" && layout.sites.length === 1) return undefined
    const word = wordOf(layout, part)
    const isLost = down.includes(word)
    const control = h("button", {
      type: "button",
      class: "needs-script",
      "data-down": word,
      "aria-label": labelOf(part),
      "aria-pressed": String(isLost),
    })
    return { isLost, control }
  }
  return h(
    "div",
    { class: "what-if" },
    band(trial),
    diagram(simulatedTopology(layout, { down, result }), { now: 0, canOperate: false, pick }),
    h(
      "section",
      { key: "result", class: "panel", "aria-label": "Result" },
      result !== undefined && "fates" in result && down.length > 0 ? fatesTable(result) : undefined,
      note(
        "The cluster's own code runs in virtual time, and the worst of several timings is shown. Times do " +
          "not include a service's own start. Clones and services in manual mode are left out.",
      ),
    ),
  )
}

function labelOf(part: Part): string {
  if (part.kind === "witness") return "Fail the witness"
  if (part.kind === "path") return `Cut the connection between ${part.between.join(" and ")}`
  return part.kind === "leg" ? `Cut ${part.name} off from the witness` : `Fail ${part.kind} ${part.name}`
}

function band(trial: Trial | undefined): Element {
  const { down = [], result } = trial ?? {}
  const [{ word, look, symbol }, sentence, why] = trialHeadline(trial)
  const isDone = result !== undefined && (!("fates" in result) || result.isFinal)
  const parts = down.length === 0 ? "" : ` --down ${down.join(",")}`
  return h(
    "section",
    { key: "verdict", class: classes("verdict", look), "aria-label": "Verdict", "data-done": isDone },
    h("span", { class: "mark" }, icon(symbol)),
    h(
      "div",
      null,
      h("h1", null, h("span", { role: "status" }, h("b", null, word), ` ${sentence}`)),
      h("p", { class: "why" }, why),
      h(
        "p",
        { class: "fix" },
        h("code", { class: "command" }, `quorumbeat simulate /etc/quorumbeat/cluster.toml${parts}`),
        " ",
        down.length === 0
          ? undefined
          : h("button", { type: "button", class: "button", "data-down": "" }, "Restore all"),
      ),
    ),
    h(
      "div",
      { class: "outlook" },
      h("h2", null, "A simulation, not the current state"),
      h(
        "small",
        null,
        "It starts from a healthy cluster, with the services where a fresh start puts them. They may run " +
          "elsewhere now. All selected parts fail in the same instant.",
      ),
    ),
  )
}

function trialHeadline(trial: Trial | undefined): readonly [Shown, sentence: string, why: string] {
  const asking = shown("What if?", "plain", "ask")
  if (trial === undefined)
    return [
      asking,
      "See what a failure would do.",
      "Clicking parts away needs JavaScript. This command tries each failure, and --down selects some.",
    ]
  const { down, result } = trial
  if (result !== undefined && "error" in result)
    return [shown("Unknown.", "plain", "ask"), "The simulation has no result.", result.error]
  if (down.length === 0)
    return [asking, "Click a box or a connection to make it fail.", "Click it again to bring it back."]
  if (result === undefined) return [shown("Simulating\u2026", "plain", "clock"), "", "One moment."]

  const fates = result.fates.filter(({ kind }) => kind !== "idle")
  const halted = fates.filter(({ to }) => to === undefined)
  const affected = halted.length > 0 ? halted : fates.filter(({ kind }) => kind !== "stays")
  const sentence = affected.length === 0 ? "Everything keeps running where it is." : sentenceOf(affected)
  if (!result.isFinal)
    return [shown("First try:", "plain", "clock"), sentence, "Other timings are still being tried."]
  if (halted.length === 0) {
    const isOnVote = result.survivors.some(({ needsWitness }) => needsWitness)
    const why = isOnVote ? "The cluster then depends on the witness's vote." : "No operator is needed."
    return [shown("Survived.", "good", "ok"), sentence, why]
  }
  const isBlocked = halted.every(({ kind }) => kind === "blocked")
  const reasons = [...new Set(halted.map(({ why }) => why))]
  return [
    isBlocked ? shown("Blocked.", "bad", "rest") : shown("Not survived.", "bad", "down"),
    sentence,
    reasons.length === 1 ? `Why: ${reasons[0]}.` : "The table gives the reason for each service.",
  ]
}

/** More names, or more different outcomes, are only counted. */
const namedMax = 3

function sentenceOf(fates: readonly SimulatedService[]): string {
  const groups = [...Map.groupBy(fates, (fate) => predicateOf(fate, false)).values()]
  if (groups.length >= namedMax) {
    const what = fates.some(({ to }) => to === undefined) ? "do not run" : "are interrupted, and run again"
    return `${fates.length} services ${what}.`
  }
  const clauses = groups.flatMap((same) => {
    const names = same.map(({ service }) => service)
    const subject = names.length > namedMax ? `${names.length} services` : inWords(names)
    return same.slice(0, 1).map((fate) => `${subject} ${predicateOf(fate, names.length > 1)}`)
  })
  return `${clauses.join("; ")}.`
}

function predicateOf({ kind, to, time }: SimulatedService, isPlural: boolean): string {
  const s = isPlural ? "" : "s"
  if (kind === "stops") return `stop${s} ${stopTime(time)}`
  if (kind === "blocked") return `wait${s} for an operator`
  return kind === "moves" ? `move${s} to ${to}, with ${time} of downtime` : `pause${s} for ${time}`
}

const fateLooks: Readonly<Record<SimulatedService["kind"], Shown>> = {
  stays: shown("Keeps running", "good", "ok"),
  pauses: shown("Pauses", "good", "clock"),
  moves: shown("Fails over", "good", "next"),
  stops: shown("Stops", "bad", "down"),
  blocked: shown("Blocked", "bad", "rest"),
  idle: shown("Never runs", "plain", "rest"),
}

function fatesTable({ fates, drawn }: Result): Child {
  const rows = fates.map(({ service, kind, to, why, printed }) => {
    const { word, look, symbol } = fateLooks[kind]
    const isDrawn = drawn.some((each) => each.service === service && each.to === to)
    const remark = why ?? (isDrawn ? "" : "In another timing than the diagram shows")
    return { key: service, cells: [service, badge(word, look, symbol), ...printed, remark] }
  })
  return table("Result", ["Service", "Outcome", "Runs on", "Downtime", "Remark"], rows)
}

/** The witness receives the full configuration with the first live change. */
export function unknownConfiguration(): Element {
  const advice = withCode("Run `quorumbeat witness register` again, or `quorumbeat dashboard` on a node.")
  return h(
    "div",
    null,
    heading("What if"),
    panel(empty("ask", "The witness does not have this cluster's full configuration yet.", ...advice)),
  )
}
