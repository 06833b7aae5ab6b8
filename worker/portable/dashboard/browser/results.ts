/**
 * Shows the result of an action beside the control that started it. The box is outside the page, so it
 * outlives the control. Only a plain success disappears by itself.
 */
import { type Child, h } from "../element.ts"
import { icon } from "../icons.ts"
import type { ActionResult } from "../view.ts"
import { drawInto } from "./draw.ts"

/** In ms. */
const successShown = 8_000
/** In px, to the control and to the edges of the window. */
const gap = 8

const finished = new Set<Result>()

export function dismissResults(): void {
  for (const result of finished) result.dismiss()
}

export class Result {
  readonly #box = document.createElement("div")
  readonly #beside: DOMRect
  readonly #isInForm: boolean
  /** The control and its ancestors. The first that still exists gets the focus back. */
  readonly #origins: HTMLElement[] = []

  constructor(control: HTMLElement) {
    this.#beside = (control.closest(".actions") ?? control).getBoundingClientRect()
    this.#isInForm = control.closest("form") !== null
    for (let each: HTMLElement | null = control; each !== null; each = each.parentElement)
      this.#origins.push(each)
  }

  /** A screen reader announces changes only in a region that already exists. */
  wait(): void {
    this.#box.role = "status"
    document.querySelector("#answers")?.append(this.#box)
    this.#draw("plain", icon("clock"), h("p", null, "Working\u2026"))
  }

  show({ message, isDone, isUncertain, warnings = [] }: ActionResult): void {
    finished.add(this)
    if (isDone && warnings.length === 0) {
      this.#draw("good", icon("ok"), h("p", null, sentence(message || "Done")))
      setTimeout(() => this.dismiss(), successShown)
      return
    }
    const isRefused = !isDone && isUncertain !== true
    const title = isDone ? message : isRefused ? "Not done" : "Not confirmed"
    const lines = (isDone ? warnings : [message]).map((line) => h("p", null, sentence(line)))
    this.#draw(
      isRefused ? "bad" : "warn",
      icon(isRefused ? "down" : "risk"),
      h("div", { role: "alert" }, h("b", null, sentence(title)), ...lines),
      h("button", { type: "button", class: "button" }, "Close"),
    )
    this.#box.querySelector("button")?.addEventListener("click", () => this.dismiss())
    // Not Close, which a second Enter would press unread.
    this.#box.tabIndex = -1
    // A user who has moved on, for example to another field, keeps the focus.
    if (this.#origins.some((each) => each === document.activeElement)) this.#box.focus()
  }

  dismiss(): void {
    const hadFocus = this.#box.contains(document.activeElement)
    finished.delete(this)
    this.#box.remove()
    if (hadFocus) this.#origins.find((each) => each.isConnected && each.matches(focusable))?.focus(inPlace)
  }

  #draw(look: string, ...content: readonly Child[]): void {
    this.#box.className = `answer ${look}`
    drawInto(this.#box, h("div", null, ...content))
    const { left, top } = placeBeside(this.#beside, this.#box.getBoundingClientRect(), this.#isInForm)
    // The content security policy forbids style attributes in markup, but not these properties.
    Object.assign(this.#box.style, { left: `${left}px`, top: `${top}px` })
  }
}

const focusable = "button, summary, [tabindex]"
const inPlace = { preventScroll: true }

/**
 * At the side if there is room, so that the buttons of the next row stay free. In a form, not at the left,
 * where its fields are. Always within the window.
 */
function placeBeside(
  control: DOMRect,
  { width, height }: DOMRect,
  isInForm: boolean,
): { left: number; top: number } {
  const { clientWidth, clientHeight } = document.documentElement
  const side = [control.right + gap, ...(isInForm ? [] : [control.left - gap - width])].find(
    (left) => left >= gap && left + width <= clientWidth - gap,
  )
  const fitsBelow = control.bottom + gap + height <= clientHeight - gap
  const outside = fitsBelow ? control.bottom + gap : control.top - gap - height
  const top = side === undefined ? outside : control.top + (control.height - height) / 2
  const within = (value: number, max: number): number => Math.max(Math.min(value, max - gap), gap)
  return { left: side ?? within(control.left, clientWidth - width), top: within(top, clientHeight - height) }
}

/** Not capitalised, because the text may start with a name. */
function sentence(text: string): string {
  return /[.?!]$/.test(text) ? text : `${text}.`
}
