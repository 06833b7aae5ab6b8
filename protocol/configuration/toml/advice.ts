/** Explains common syntax errors. The parser only says where it stopped reading. */

const quotes = /[\u2018-\u201f\u00ab\u00bb\u201a\u2039\u203a]/
const spaces = /[\u00a0\u1680\u2000-\u200b\u202f\u205f\u3000\ufeff]/

/** `line` and `column` count from 1. Returns `undefined` if the text there is not a common mistake. */
export function adviceOn(text: string, line: number, column: number): string | undefined {
  const written = text.split("\n", line).at(line - 1) ?? ""
  const at = [...written.slice(column - 1)][0] ?? ""
  if (quotes.test(at)) return `found the typographic quote ${at}, expected a straight one: "`
  if (spaces.test(at)) return `found the special space ${codePoint(at)}, expected an ordinary one`
  const [, table] = /^\s*\[([^[\]]+)\]\s*(?:#.*)?$/.exec(written) ?? []
  const before = text.split("\n", line - 1).map((each) => each.trim())
  if (table !== undefined && before.some((each) => each.startsWith(`[${table}]`)))
    return `found [${table}] a second time, expected [[${table}]] where several are possible`
  if (at === ":" && /^\s*[\w-]+\s*$/.test(written.slice(0, column - 1)))
    return "found a colon, expected = between key and value"
  const isAfterEquals = /=\s*$/.test(written.slice(0, column - 1))
  if (isAfterEquals && /^[\p{L}/.]/u.test(at)) return "found text without quotes, expected a quoted string"
  return undefined
}

function codePoint(character: string): string {
  return `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}`
}
