/** Renders a page's elements with Preact, which updates only what has changed. */
import { type ComponentChild, createElement, render } from "preact"
import type { Child } from "../element.ts"

export function drawInto(place: HTMLElement, child: Child): void {
  render(toNode(child), place)
}

function toNode(child: Child): ComponentChild {
  if (child === undefined || typeof child === "string") return child
  const { tag, attributes, children } = child
  return createElement(tag, attributes, ...children.map(toNode))
}
