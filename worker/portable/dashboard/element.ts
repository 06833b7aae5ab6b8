/** Pages as data. The server writes them as HTML (`html.ts`), and the browser renders them with Preact. */
import { printable } from "../../../protocol/printable.ts"

export interface Element {
  readonly tag: string
  readonly attributes: Attributes
  readonly children: readonly Child[]
}

/** Strings are shown as plain text, without control characters or bidirectional overrides. */
export type Child = Element | string | undefined

/** `true` writes the attribute without a value, `undefined` and `false` leave it out. */
export type Attributes = Readonly<Record<string, string | number | boolean | undefined>>

/** `key` identifies a list element across updates. It is not an HTML attribute. */
export function h(tag: string, attributes: Attributes | null, ...children: readonly Child[]): Element {
  const entries = Object.entries(attributes ?? {}).map(([name, value]) => [name, shown(value)])
  return { tag, attributes: Object.fromEntries(entries), children: children.map(shown) }
}

function shown<Value>(value: Value): Value | string {
  return typeof value === "string" ? printable(value) : value
}

export const soft = (text: string): Element => h("span", { class: "soft" }, text)
