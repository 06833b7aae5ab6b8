/** What the operator probably meant by a key or value that is refused. */
import { nearest } from "./errors.ts"

/** Where in the file a key of this name belongs, for example `in [timings]`. */
export type HomeOf = (name: string) => string | undefined

/** A line that is appended to a file becomes part of the last table, so a key may just be misplaced. */
export function unknownKey(name: string, known: readonly string[], homeOf?: HomeOf): string {
  const near = nearest(name, known)
  const home = near === `${name}s` || name === `${near}s` ? undefined : homeOf?.(name)
  if (home !== undefined) return `unknown key here; ${name} belongs ${home}`
  return near === undefined
    ? `unknown key, expected one of ${known.join(", ")}`
    : `unknown key, did you mean ${near}?`
}

/** Advice to append if only the quotes or capitals of a value are wrong. It never contains the value. */
export function spellingAdvice(found: unknown, parse: (found: unknown) => unknown): string {
  const accepts = (value: unknown): boolean => parse(value) !== undefined
  if (typeof found === "number" || typeof found === "boolean")
    return accepts(String(found)) ? "; put the value in quotes" : ""
  if (typeof found !== "string") return ""
  if (accepts(true) || (/^\d+$/.test(found) && accepts(Number(found)))) return ", without quotes"
  if (accepts(found.trim())) return "; remove the spaces around it"
  return accepts(found.toLowerCase()) ? "; write it in lower case" : ""
}
