/**
 * Canonical serialisation: JSON with the keys of every object sorted by UTF-16 code units, without white
 * space (RFC 8785, JSON Canonicalization Scheme, for the values used here). Members that are `undefined` are
 * left out, so that "not configured" and "absent" are the same. Arrays keep their order, so sort an array
 * that stands for a set.
 */
import { assert } from "./assert.ts"

/**
 * The canonical text of a value made of plain objects, arrays, strings, booleans, `null` and finite numbers.
 */
export function canonicalJson(value: unknown): string {
  if (value === null || typeof value === "boolean" || typeof value === "string") return JSON.stringify(value)
  if (typeof value === "number") {
    assert(Number.isFinite(value), "a canonical number is finite")
    return JSON.stringify(value)
  }
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(",")}]`
  assert(typeof value === "object", "a canonical value is plain data")
  const members = value as Readonly<Record<string, unknown>>
  let text = ""
  for (const key of Object.keys(members).sort()) {
    const member = members[key]
    if (member !== undefined)
      text += `${text === "" ? "" : ","}${JSON.stringify(key)}:${canonicalJson(member)}`
  }
  return `{${text}}`
}

/** Whether two values have the same canonical text, without the cost of building it. */
export function isSameData(a: unknown, b: unknown): boolean {
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return a === b
  if (Array.isArray(a) || Array.isArray(b)) {
    if (!Array.isArray(a) || !Array.isArray(b) || a.length !== b.length) return false
    return a.every((element, index) => isSameData(element, b[index]))
  }
  const member = (of: object, key: string): unknown =>
    Object.hasOwn(of, key) ? Reflect.get(of, key) : undefined
  return (
    Object.keys(a).every((key) => isSameData(member(a, key), member(b, key))) &&
    Object.keys(b).every((key) => Object.hasOwn(a, key) || member(b, key) === undefined)
  )
}
