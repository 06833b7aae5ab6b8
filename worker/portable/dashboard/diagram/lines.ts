/** The lines of the diagram, each with a label that says the same in words. */
import { type Element, h } from "../element.ts"
import { type IconName, icon } from "../icons.ts"
import type { Line } from "../overview.ts"
import { classes } from "./looks.ts"
import { type DiagramInput, type Part, picked } from "./scene.ts"

const labelLooks: Readonly<Record<Line["state"], readonly [string, IconName]>> = {
  up: ["good", "tick"],
  deciding: ["hue-w", "arrow"],
  impaired: ["warn", "risk"],
  cut: ["bad", "cross"],
  unknown: ["plain", "ask"],
}

/** The state of a line outside the diagram. */
export function lineBadge({ state, label }: Line): Element {
  const [look, symbol] = labelLooks[state === "deciding" ? "up" : state]
  return h("span", { class: `state ${look}` }, icon(symbol), label)
}

const unknown: Line = { state: "unknown", label: "Unknown" }

interface Ends {
  readonly part: Part
  readonly text: string
  /** Set where the line's place does not show its ends. */
  readonly areShown: boolean
}

function line(scene: DiagramInput, place: string, { state, label, above, below }: Line, ends: Ends): Element {
  const [taken, control] = picked(scene, ends.part)
  const [look, symbol] = labelLooks[state]
  const hasSmallPrint = ends.part.kind === "path" && !ends.areShown
  return h(
    "div",
    { key: ends.text, class: classes(place, state, taken) },
    hasSmallPrint ? h("p", null, above) : undefined,
    h(
      "p",
      { class: `label ${look}` },
      control,
      icon(symbol),
      h("span", null, h("span", { class: ends.areShown ? undefined : "unseen" }, `${ends.text}: `), label),
    ),
    hasSmallPrint ? h("p", null, below) : undefined,
  )
}

/** Lines in these places are not drawn from end to end, or not between neighbours. */
const namesEnds = (place: string): boolean => /\b(far|listed)\b/.test(place)

export function leg(
  scene: DiagramInput,
  { name, toWitness = unknown }: { readonly name: string; readonly toWitness?: Line | undefined },
  place: string,
): Element | undefined {
  if (scene.witness === undefined) return undefined
  const areShown = namesEnds(place)
  const text = `Witness to ${name}`
  return line(scene, place, toWitness, { part: { kind: "leg", name }, text, areShown })
}

export function path(scene: DiagramInput, between: readonly [string, string], place: string): Element {
  const found = scene.paths.find((each) => between.every((end) => each.between.includes(end)))
  const ends = { part: { kind: "path", between }, text: between.join(" to ") } as const
  return line(scene, place, found ?? unknown, { ...ends, areShown: namesEnds(place) })
}
