/** Small pieces that several pages use. Markup only: what a button does is in its `data-` attributes. */
import { type Attributes, type Child, type Element, h } from "../element.ts"
import { type IconName, icon } from "../icons.ts"
import type { Tone } from "../overview.ts"

/** Sent when the button is pressed, after the question in `confirm` if there is one. */
export interface Action {
  /** Also names the confirming button of the dialog. An action that asks first gets an ellipsis. */
  readonly label: string
  /** The button's subject, for screen readers. */
  readonly about: string
  /** Method and path, relative to the page, and the body. */
  readonly request: { readonly method: string; readonly path: string; readonly body?: object }
  readonly confirm?: string
  /** What the question rests on beyond its text. A node refuses the answer if either has changed. */
  readonly basis?: string | undefined
  /** It interrupts a service or risks data, and is shown in red. */
  readonly isDangerous?: boolean
}

export function button(action: Action): Element {
  return actionButton(action, "button needs-script")
}

/** The less common actions on `about`, behind one button. Dangerous ones come last. */
export function menu(about: string, actions: readonly Action[]): Child {
  if (actions.length === 0) return undefined
  const sorted = actions.toSorted((a, b) => Number(a.isDangerous === true) - Number(b.isDangerous === true))
  return h(
    "details",
    { class: "menu needs-script", key: `menu ${about}` },
    h("summary", { "aria-label": `Actions for ${about}` }, icon("more")),
    h("div", null, ...sorted.map((action) => actionButton(action, ""))),
  )
}

function actionButton(action: Action, classes: string): Element {
  const { label, about, request, confirm, basis, isDangerous } = action
  return h(
    "button",
    {
      // A button that has the focus must not turn into another action with an update.
      key: `${label}: ${about}`,
      type: "button",
      class: `${classes} ${isDangerous === true ? "bad" : ""}`.trim(),
      "aria-label": `${label}: ${about}`,
      "data-request": JSON.stringify(request),
      "data-confirm": confirm,
      "data-basis": basis,
    },
    confirm === undefined ? label : `${label}\u2026`,
  )
}

/** The class that colours a state. `plain` is for what is unknown or neither good nor bad. */
export type Look = "good" | "warn" | "bad" | "plain"

const iconByLook: Readonly<Record<Look, IconName>> = { good: "ok", warn: "risk", bad: "down", plain: "ask" }

/** A state as a word with a symbol, so that it does not rely on colour. */
export function badge(text: string, tone: Look | Tone, symbol?: IconName): Element {
  const look = tone === "between" ? "warn" : tone
  return h("span", { class: `state ${look}` }, icon(symbol ?? iconByLook[look]), text)
}

/** A small grey label. */
export function tag(text: string): Element {
  return h("span", { class: "tag" }, text)
}

/** The title of a page, a sentence below it, and controls at its right. */
export function heading(title: string, summary?: Child, ...controls: readonly Child[]): Element {
  const below = summary === undefined ? undefined : h("p", { class: "why" }, summary)
  return h("div", { class: "heading" }, h("div", null, h("h1", null, title), below), ...controls)
}

/** A card with a title bar. */
export function section(title: string, ...children: readonly Child[]): Element {
  const bar = h("div", { class: "bar" }, h("h2", null, title))
  return h("section", { class: "panel", key: title, "aria-label": title }, bar, ...children)
}

/** A card without a title. */
export function panel(...children: readonly Child[]): Element {
  return h("div", { class: "panel" }, ...children)
}

/** The small print at the end of a card. */
export function note(text: string): Element {
  return h("p", { class: "note" }, ...withCode(text))
}

/** Shows the parts of a text between backticks as code. */
export function withCode(text: string): readonly Child[] {
  return text.split(/`([^`]+)`/).map((part, index) => (index % 2 === 0 ? part : h("code", null, part)))
}

/** The conditions of a silence or a rule. */
export function matchers(all: readonly string[]): Child {
  if (all.length === 0) return "All incidents"
  return h("span", { class: "matchers" }, ...all.flatMap((each) => [h("code", null, each), " "]))
}

/** What a card shows instead of an empty list. */
export function empty(symbol: IconName, title: string, ...text: readonly Child[]): Element {
  return h("div", { class: "empty" }, icon(symbol), h("b", null, title), h("p", null, ...text))
}

/** A labelled input. It goes into a `form` of the class `form`. */
export function field(name: string, label: string, attributes: Attributes = {}, hint?: string): Element {
  const id = `field-${name}`
  return h(
    "div",
    { class: "field" },
    h("label", { for: id }, label),
    h("input", { id, name, "aria-describedby": hint && `${id}-hint`, ...attributes }),
    hint === undefined ? undefined : h("small", { id: `${id}-hint` }, hint),
  )
}

/** The cells of a row. With a `key`, its focus and its open menu follow it when rows are added or removed. */
export type Row =
  readonly Child[] | { readonly key: string; readonly cells: readonly Child[]; readonly class?: string }

/**
 * The first cell names its row. On a narrow screen a row becomes a block, in which each cell names its
 * column. A column titled `Actions` holds buttons.
 */
export function table(label: string, header: readonly string[], rows: readonly Row[]): Element {
  const titles = header.map((title) =>
    h("th", { scope: "col" }, title === "Actions" ? h("span", { class: "unseen" }, title) : title),
  )
  const cell = (content: Child, index: number): Element => {
    if (index === 0) return h("th", { scope: "row" }, content)
    if (content === undefined || content === "") return h("td", { class: "blank" })
    if (header[index] === "Actions")
      return h("td", { class: "whole" }, h("div", { class: "actions" }, content))
    return h("td", { "data-name": header[index] }, h("div", null, content))
  }
  const body = rows.map((row) =>
    "cells" in row
      ? h("tr", { key: row.key, class: row.class }, ...row.cells.map(cell))
      : h("tr", null, ...row.map(cell)),
  )
  return h(
    "table",
    { "aria-label": label },
    h("thead", null, h("tr", null, ...titles)),
    h("tbody", null, ...body),
  )
}

/** A list of labels and values. Pairs without a value are omitted. */
export function facts(pairs: readonly (readonly [string, Child])[]): Element {
  const shown = pairs.filter(([, content]) => content !== undefined && content !== "")
  return h(
    "dl",
    { class: "facts" },
    ...shown.map(([word, content]) => h("div", null, h("dt", null, word), h("dd", null, content))),
  )
}
