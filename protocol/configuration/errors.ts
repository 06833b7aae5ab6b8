/** Configuration errors: their locations, and helpers for their messages. */
import { mayBeSecret } from "../secrets.ts"

/** Keys and array indices from the top of the file, spelt as in the file. */
export type ConfigPath = readonly (string | number)[]

export interface ConfigError {
  readonly path: ConfigPath
  /** States the value found and the value expected. A rule's number comes last, as in `[C16]`. */
  readonly message: string
}

/** Formats a value for an error message. Long strings are truncated, and likely secrets are left out. */
export function describe(value: unknown): string {
  if (value === undefined || value === null) return "nothing"
  if (typeof value === "string" && mayBeSecret(value)) return describeSecret(value)
  if (typeof value === "string") return JSON.stringify(value.length > 60 ? `${value.slice(0, 57)}...` : value)
  if (typeof value === "number" || typeof value === "bigint" || typeof value === "boolean")
    return String(value)
  if (Array.isArray(value)) return `an array of ${value.length}`
  return isTable(value) ? "a table" : "a date or time"
}

/** Like `describe`, for a value that must not be shown. */
export function describeSecret(value: unknown): string {
  if (typeof value === "string") return value === "" ? '""' : "a string (hidden, as it may be a secret)"
  return typeof value === "number" || typeof value === "bigint" ? "a number" : describe(value)
}

/** Arrays, dates and times are objects too, but not tables. */
export function isTable(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== "object" || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}

/**
 * Formats a path, for example `node[2].links[0]`, with indices from 0. A key that needs quotes in the file is
 * quoted here too.
 */
export function dotted(path: ConfigPath): string {
  const part = (key: string): string => {
    if (mayBeSecret(key)) return "(hidden)"
    return /^[A-Za-z0-9_-]+$/.test(key) ? key : JSON.stringify(key)
  }
  return path
    .map((key, index) => (typeof key === "number" ? `[${key}]` : `${index === 0 ? "" : "."}${part(key)}`))
    .join("")
}

/**
 * Returns the entry of `known` that is closest to `text`, if at most a third of its letters differ.
 * A forgotten unit, for example `lease` for `lease_ms`, counts as one letter.
 */
export function nearest(text: string, known: readonly string[]): string | undefined {
  let best: { readonly word: string; readonly distance: number } | undefined
  for (const word of known) {
    const distance = word.startsWith(`${text}_`) ? 1 : editDistance(text, word)
    if (best === undefined || distance < best.distance) best = { word, distance }
  }
  return best !== undefined && best.distance <= Math.max(2, best.word.length / 3) ? best.word : undefined
}

/**
 * Levenshtein distance, row by row, in which two swapped letters count as one edit. Only the first 40 letters
 * are compared, to bound the cost.
 */
function editDistance(a: string, b: string): number {
  const from = a.slice(0, 40)
  let before: readonly number[] = []
  let row = Array.from({ length: b.length + 1 }, (_, index) => index)
  for (let i = 1; i <= from.length; i += 1) {
    const next = [i]
    for (let j = 1; j <= b.length; j += 1) {
      const substituted = (row[j - 1] ?? 0) + (from[i - 1] === b[j - 1] ? 0 : 1)
      const isSwap = i > 1 && j > 1 && from[i - 1] === b[j - 2] && from[i - 2] === b[j - 1]
      const swapped = isSwap ? (before[j - 2] ?? 0) + 1 : substituted
      next.push(Math.min(substituted, swapped, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1))
    }
    before = row
    row = next
  }
  return row[b.length] ?? 0
}

/** Thousandths of a millisecond are enough to see why an inequality fails. */
export function figure(value: number): string {
  return String(Math.round(value * 1000) / 1000)
}
