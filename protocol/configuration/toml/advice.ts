/** Explains common syntax errors. The parser only says where it stopped reading. */

const quotes = /[\u2018-\u201f\u00ab\u00bb\u201a\u2039\u203a]/
const spaces = /[\u00a0\u1680\u2000-\u200b\u202f\u205f\u3000\ufeff]/

/** `line` and `column` count from 1. Returns `undefined` if the text there is not a common mistake. */
export function adviceOn(text: string, line: number, column: number): string | undefined {
  const written = text.split("\n", line).at(line - 1) ?? ""
  const at = [...written.slice(column - 1)][0] ?? ""
  if (quotes.test(at)) return `found the typographic quote ${at}, expected a straight one: "`
  if (spaces.test(at)) return `found the special space ${codePoint(at)}, expected an ordinary one`
  const [, table] = /^\s*\[([\w. -]+)\]\s*(?:#.*)?$/.exec(written) ?? []
  const before = text.split("\n", line - 1).map((each) => each.trim())
  if (table !== undefined && before.some((each) => each.startsWith(`[${table}]`)))
    return `found [${table}] a second time, expected [[${table}]] where several are possible`
  if (at === ":" && /^\s*[\w-]+\s*$/.test(written.slice(0, column - 1)))
    return "found a colon, expected = between key and value"
  const value = written.slice(written.lastIndexOf("=", column - 1) + 1).trimStart()
  const [, word] = /^(true|false)\s*(?:[,}#]|$)/i.exec(value) ?? []
  if (word !== undefined && word !== word.toLowerCase())
    return `found ${word}, expected ${word.toLowerCase()} in lower case`
  if (/^\d{1,3}([.,'\u2019 ]\d{3}){1,2}\s*(?:[}#]|$)/.test(value) && column > written.indexOf("="))
    return "found a number with thousands separators, expected only digits"
  const isAfterEquals = /=\s*$/.test(written.slice(0, column - 1))
  if (isAfterEquals && /^[\p{L}/.]/u.test(at))
    return "found text without quotes, expected true, false, a number, or text in quotes"
  return undefined
}

function codePoint(character: string): string {
  return `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}`
}

/** By the start of the parser's message, which is the only sign of the kind of error. */
const reasons: readonly (readonly [RegExp, string])[] = [
  [/^Unterminated string/, "the string has no closing quote"],
  [/^Unterminated table/, "the name of the table has no closing ] or ]]"],
  [/^Unterminated array/, "the array has no closing ]"],
  [/^Unterminated inline/, "the inline table has no closing }"],
  [
    /^Empty bare keys|^Consecutive dots|^Keys cannot/,
    "expected a key, with a name on both sides of each dot",
  ],
  [/^Must be a newline/, "expected the end of the line; put a value with spaces in quotes"],
  [/^Expected equal/, "expected = after the key"],
  [/^Unspecified values|^The key, equals/, "expected a value after =, on the same line"],
  [
    /^Expected comma/,
    "expected a comma between the entries; put a value with a unit, such as 8GB, in quotes",
  ],
  [/^Defining a key/, "this key is set twice; remove one, or start a new table before it"],
  [/^Control characters|within comments$/, "found a control character; remove it"],
  [/^No newlines|^Trailing comma/, "an inline table must be on one line, without a comma before }"],
  [/^Underscores/, "an underscore in a number must be between two digits"],
  [/^Unexpected spaces/, "found a space where none is allowed; remove it"],
  [/^Three or more/, "found three quotes within a string; escape one with a backslash"],
  [/^Unexpected invalid/, "not a date or time; put the value in quotes if it is text"],
  [/^Leading zeros/, "a number cannot start with 0; put the value in quotes if it is text"],
  [
    /escape sequence$|^Invalid code point/,
    "unknown escape after a backslash; double it, or use single quotes",
  ],
]

/** Replaces the parser's own message. */
export function reasonFor(message: string): string {
  const found = reasons.find(([start]) => start.test(message))
  return found?.[1] ?? "unexpected text; expected KEY = VALUE or [TABLE], with text and durations in quotes"
}
