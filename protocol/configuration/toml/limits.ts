/**
 * Refuses TOML that is nested too deeply or has too many parts, before it is parsed. A key with thousands of
 * parts is cheap to write and expensive to parse. This scans each character once and builds nothing, so a
 * refusal is cheap.
 *
 * It knows just enough of TOML to skip strings and comments. Invalid TOML is left to the parser.
 */

/** Limit on key parts, and on nested arrays and inline tables. Configurations and alert rules need six. */
export const depthMax = 32

/** The parser puts all characters of a string on the stack. The longest value of any key has 4096. */
const stringMax = 65_536

export interface BrokenLimit {
  /** Line and column start at 1. */
  readonly line: number
  readonly column: number
  readonly message: string
}

/**
 * The first place that is too deep, or where the text has more than `partsMax` keys, values and tables;
 * `undefined` if there is none.
 */
export function findBrokenLimit(text: string, partsMax = Number.POSITIVE_INFINITY): BrokenLimit | undefined {
  let nesting = 0
  let keyParts = 1
  let parts = 0
  for (let at = 0; at < text.length; at += 1) {
    const character = text[at] ?? ""
    if (character === '"' || character === "'") {
      const end = endOfString(text, at)
      if (end - at > stringMax) return found(text, at, `a string has more than ${stringMax} characters`)
      at = end
    } else if (character === "#") at = endOfLine(text, at)
    if (character === ".") keyParts += 1
    else if ("=,[]{}\n#".includes(character)) keyParts = 1
    else continue
    if ("=,[".includes(character)) parts += 1
    if (character === "[" || character === "{") nesting += 1
    else if (character === "]" || character === "}") nesting -= 1
    if (keyParts > depthMax) return found(text, at, `a key has more than ${depthMax} parts`)
    if (nesting > depthMax) return found(text, at, `arrays and tables are nested more than ${depthMax} deep`)
    if (parts > partsMax) return found(text, at, `more than ${partsMax} keys and values`)
  }
  return undefined
}

/** Index of the last character of the string that begins at `from`. */
function endOfString(text: string, from: number): number {
  const quote = text[from] ?? ""
  const isLong = text.startsWith(quote.repeat(3), from)
  for (let at = from + (isLong ? 3 : 1); at < text.length; at += 1) {
    const character = text[at]
    if (character === "\\" && quote === '"') at += 1
    else if (character === "\n" && !isLong) return at
    else if (character === quote && !isLong) return at
    else if (character === quote && text.startsWith(quote.repeat(3), at)) return endOfQuotes(text, at)
  }
  return text.length
}

/** A long string may end with up to two quotes of its own before the three that close it. */
function endOfQuotes(text: string, from: number): number {
  let at = from + 2
  while (at < from + 4 && text[at + 1] === text[from]) at += 1
  return at
}

function endOfLine(text: string, from: number): number {
  const end = text.indexOf("\n", from)
  return end === -1 ? text.length : end
}

function found(text: string, at: number, message: string): BrokenLimit {
  const before = text.slice(0, at)
  const line = before.split("\n").length
  return { line, column: at - before.lastIndexOf("\n"), message }
}
