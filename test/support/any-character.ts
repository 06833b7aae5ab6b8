import * as fc from "fast-check"

/**
 * A unit for `fc.string`: any character of Unicode. fast-check's own units `binary` and `grapheme` begin with a table of all of
 * them, which takes a second.
 */
export const anyCharacter: fc.Arbitrary<string> = fc
  .integer({ min: 0, max: 0x10ffff })
  .filter((code) => code < 0xd800 || code > 0xdfff)
  .map((code) => String.fromCodePoint(code), codeOf)

/** With it, fast-check also tries words that are special in JavaScript, such as `__proto__`. */
function codeOf(text: unknown): number {
  const code = typeof text === "string" ? text.codePointAt(0) : undefined
  if (code === undefined || text !== String.fromCodePoint(code)) throw new Error("expected one character")
  return code
}
