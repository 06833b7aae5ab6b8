/** Writes elements as HTML. */
import { printableJson } from "../../../protocol/printable.ts"
import type { Child, Element } from "./element.ts"

/** Elements that have no end tag. */
const empty = ["input", "link", "meta"]

export function toHtml(child: Child): string {
  if (child === undefined) return ""
  return typeof child === "string" ? escaped(child) : elementHtml(child)
}

function elementHtml({ tag, attributes, children }: Element): string {
  const written = Object.entries(attributes).map(([name, value]) => {
    if (value === undefined || value === false || name === "key") return ""
    return value === true ? ` ${name}` : ` ${name}="${escaped(String(value))}"`
  })
  const start = `<${tag}${written.join("")}>`
  return empty.includes(tag) ? start : `${start}${children.map(toHtml).join("")}</${tag}>`
}

const entities: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;",
}

function escaped(text: string): string {
  return text.replaceAll(/[&<>"']/g, (character) => entities[character] ?? "")
}

/** JSON that cannot close its enclosing `script` element. */
export function inScript(value: object): string {
  return printableJson(value).replaceAll("<", "\\u003c")
}
