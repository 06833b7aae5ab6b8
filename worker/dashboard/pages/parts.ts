/** Small pieces that several pages use. Markup only: what a button does is in its `data-` attributes. */
import { type Child, type Element, h } from "../element.ts"
import type { Tone } from "../overview.ts"

/** Sent when the button is pressed, after the question in `confirm` if there is one. */
export interface Action {
  readonly label: string
  /** The button's subject, for screen readers. */
  readonly about: string
  /** Method and path, relative to the page, and the body. */
  readonly request: { readonly method: string; readonly path: string; readonly body?: object }
  readonly confirm?: string
}

export function button({ label, about, request, confirm }: Action): Element {
  return h(
    "button",
    {
      type: "button",
      class: "needs-script",
      "aria-label": `${label}: ${about}`,
      "data-request": JSON.stringify(request),
      "data-confirm": confirm,
    },
    label,
  )
}

/** A state as a word with a symbol, so that it does not rely on colour. */
export function badge(text: string, tone: Tone): Element {
  const signs: Readonly<Record<Tone, string>> = { good: "\u2713", between: "\u25d0", bad: "\u2715" }
  return h("span", { class: `badge ${tone}` }, h("span", { "aria-hidden": "true" }, `${signs[tone]} `), text)
}

const toneByState: Readonly<Record<string, Tone>> = {
  ...{ running: "good", alive: "good", up: "good", ok: "good", own: "good", heard: "good", held: "good" },
  ...{ stopped: "between", starting: "between", stopping: "between", init: "between", suspect: "between" },
  ...{ late: "between", unknown: "between", "never-heard": "between", "not-held": "between" },
  elsewhere: "good",
}

export function stateBadge(state: string): Element {
  return badge(state, toneByState[state] ?? "bad")
}

export function section(title: string, ...children: readonly Child[]): Element {
  const id = title.toLowerCase().replaceAll(/[^a-z]+/g, "-")
  return h("section", { "aria-labelledby": id }, h("h2", { id }, title), ...children)
}

/** A table that scrolls horizontally on narrow screens. */
export function table(
  label: string,
  header: readonly string[],
  rows: readonly (readonly Child[])[],
): Element {
  return h(
    "div",
    { class: "scroll", role: "group", "aria-label": label, tabindex: 0 },
    h(
      "table",
      null,
      h("thead", null, h("tr", null, ...header.map((title) => h("th", { scope: "col" }, title)))),
      h(
        "tbody",
        null,
        ...rows.map((row) =>
          h(
            "tr",
            null,
            ...row.map((cell, index) =>
              h(index === 0 ? "th" : "td", index === 0 ? { scope: "row" } : null, cell),
            ),
          ),
        ),
      ),
    ),
  )
}

/** A list of labels and values. Pairs without a value are omitted. */
export function facts(pairs: readonly (readonly [string, Child])[]): Element {
  const shown = pairs.filter(([, content]) => content !== undefined && content !== "")
  return h(
    "dl",
    null,
    ...shown.map(([word, content]) => h("div", null, h("dt", null, word), h("dd", null, content))),
  )
}
