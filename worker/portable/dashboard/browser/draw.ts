/** Renders a page's elements with Preact, which updates only what has changed. */
import { type ComponentChild, createElement, render } from "preact"
import type { Child } from "../element.ts"

/** Keeps the focus and an open menu, also where an update moves or replaces their elements. */
export function drawInto(place: HTMLElement, child: Child): void {
  const focused = ancestry(document.activeElement, place)
  const menu = place.querySelector("details.menu[open] > summary")
  render(toNode(child), place)
  if (menu?.isConnected === false) successorOf(menu, place)?.parentElement?.setAttribute("open", "")
  const [control] = focused
  if (control === undefined || control === document.activeElement) return
  const next = successorOf(control, place) ?? focused.find(({ isConnected }) => isConnected) ?? place
  if (next.tabIndex < 0) next.tabIndex = -1
  next.focus({ preventScroll: true })
}

/** The element and its ancestors below `place`. Empty if it is elsewhere. */
function ancestry(element: Element | null, place: HTMLElement): readonly HTMLElement[] {
  if (!(element instanceof HTMLElement) || element === place || !place.contains(element)) return []
  return [element, ...ancestry(element.parentElement, place)]
}

/** The element that now has the same accessible name. */
function successorOf({ ariaLabel }: Element, place: HTMLElement): HTMLElement | undefined {
  return [...place.querySelectorAll<HTMLElement>("[aria-label]")].find((each) => each.ariaLabel === ariaLabel)
}

function toNode(child: Child): ComponentChild {
  if (child === undefined || typeof child === "string") return child
  const { tag, children } = child
  // `false` leaves an attribute out, but Preact would write `aria-current="false"`.
  const attributes = Object.fromEntries(Object.entries(child.attributes).filter(([, set]) => set !== false))
  // Preact would restore `value` with each update, and so erase what the user has typed.
  const { value, ...others } = attributes
  const isTyped = tag === "input" && attributes.type === undefined && value !== undefined
  return createElement(
    tag,
    isTyped ? { ...others, defaultValue: value } : attributes,
    ...children.map(toNode),
  )
}
