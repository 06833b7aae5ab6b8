/** Pages as data. The server writes them as HTML (`html.ts`), the browser draws them with Preact. */
import { printable } from "../../protocol/printable.ts"

export interface Element {
  readonly tag: string
  readonly attributes: Attributes
  readonly children: readonly Child[]
}

/** Text is shown as text, without control characters and changes of its direction. */
export type Child = Element | string | undefined

/** `true` writes the attribute without a value, `undefined` and `false` leave it out. */
export type Attributes = Readonly<Record<string, string | number | boolean | undefined>>

/** `key` says which element of a list is meant when the list changes. It is no attribute of the HTML. */
export function h(tag: string, attributes: Attributes | null, ...children: readonly Child[]): Element {
  const entries = Object.entries(attributes ?? {}).map(([name, value]) => [name, shown(value)])
  return { tag, attributes: Object.fromEntries(entries), children: children.map(shown) }
}

function shown<Value>(value: Value): Value | string {
  return typeof value === "string" ? printable(value) : value
}
