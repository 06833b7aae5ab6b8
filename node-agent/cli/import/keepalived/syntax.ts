/**
 * The second pass over `keepalived.conf`: words and blocks. A statement ends with its line or at a brace.
 * A block belongs to the statement before it, also to one on an earlier line.
 */
import { inputFailure, type LedgerEntry, type Place } from "../draft.ts"
import type { Line } from "./lines.ts"

const nestingMax = 16

export interface Statement extends Place {
  /** Its position among all statements, also those of included files. */
  readonly index: number
  readonly keyword: string
  /** Without their quotes. */
  readonly values: readonly string[]
  readonly children: readonly Statement[]
  readonly parent: Statement | undefined
}

interface Growing extends Statement {
  readonly values: string[]
  readonly children: Statement[]
}

export interface Parsed {
  readonly statements: readonly Statement[]
  /** For mistakes after which keepalived reads on, too. */
  readonly mistakes: readonly LedgerEntry[]
}

export function parse(lines: readonly Line[]): Parsed {
  const mistakes: LedgerEntry[] = []
  const report = ({ file, line }: Place, setting: string, reason: string): void => {
    mistakes.push({ verdict: "changed", file, line, setting, reason })
  }
  const top: Statement[] = []
  const open: Growing[] = []
  /** The statement that a `{` would belong to. */
  let last: Growing | undefined
  let index = 0
  for (const line of lines) {
    let current: Growing | undefined
    for (const token of tokensOf(line)) {
      if (typeof token === "string" && current !== undefined) current.values.push(token)
      else if (typeof token === "string") {
        const parent = open.at(-1)
        index += 1
        current = {
          file: line.file,
          line: line.line,
          index,
          keyword: token,
          values: [],
          children: [],
          parent,
        }
        ;(parent?.children ?? top).push(current)
        last = current
      } else if (token === undefined)
        report(line, "a quote", "is not closed, so the rest of the line is ignored")
      else {
        if (token.brace === "}") {
          if (open.pop() === undefined) report(line, "}", "closes no block, and is ignored")
        } else if (last === undefined) throw inputFailure(line, "found a { without a keyword before it")
        else if (open.push(last) > nestingMax) throw inputFailure(line, `blocks more than ${nestingMax} deep`)
        current = undefined
        last = undefined
      }
    }
  }
  for (const block of open) report(block, "{", "has no }, so the block ends with the file")
  return { statements: top, mistakes }
}

/** Undefined stands for a quote that is not closed. */
type Token = string | { readonly brace: "{" | "}" } | undefined

function* tokensOf(line: Line): Generator<Token> {
  const { text } = line
  for (let at = 0; at < text.length;) {
    const character = text[at] ?? ""
    if (text.startsWith("{{", at) || text.startsWith("{%", at) || text.startsWith("<%", at))
      throw inputFailure(line, "found a template, expected the file that it makes on a node")
    if (character === "{" || character === "}") yield { brace: character }
    if (/[\s{}]/.test(character)) {
      at += 1
      continue
    }
    const { word, end } = wordAt(text, at, /[\s{}]/)
    yield end === undefined ? undefined : word
    if (end === undefined) return
    // A password may have any character, and the lists of `~LST` have braces.
    if (word === "auth_pass" || /^~(SEQ|LST)/.test(word)) {
      if (word === "auth_pass" && /\s\}$/.test(text)) yield* closingBraces(text.slice(end))
      return
    }
    at = end
  }
}

function closingBraces(text: string): readonly Token[] {
  const words = text.split(/\s+/)
  return words.slice(words.findLastIndex((word) => word !== "}") + 1).map(() => ({ brace: "}" }))
}

const variable = /\$\{[\w ]{1,64}\}/y

/** `end` is undefined if a quote is not closed. */
function wordAt(text: string, from: number, separator: RegExp): { word: string; end: number | undefined } {
  let word = ""
  let quote: string | undefined
  let at = from
  for (; at < text.length; at += 1) {
    const character = text[at] ?? ""
    variable.lastIndex = at
    const [unknown] = (character === "$" && variable.exec(text)) || []
    if (unknown !== undefined) {
      word += unknown
      at += unknown.length - 1
    } else if (character === "\\") {
      escapeSequence.lastIndex = at + 1
      const [sequence] = escapeSequence.exec(text) ?? []
      if (sequence === undefined) return { word, end: undefined }
      word += unescaped(sequence)
      at += sequence.length
    } else if (character === quote) quote = undefined
    else if (quote !== undefined) word += character
    else if (character === '"' || character === "'") quote = character
    else if (separator.test(character)) break
    else word += character
  }
  return { word, end: quote === undefined ? at : undefined }
}

const escapeSequence = /x[\da-fA-F]+|c.|[0-7]{1,3}|./sy
const controls: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  E: "\x1b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
}

/** Unlike a shell, keepalived reads escapes in both kinds of quotes. */
function unescaped(sequence: string): string {
  if (/^[0-7]/.test(sequence)) return String.fromCharCode(Number.parseInt(sequence, 8) % 256)
  if (sequence.length === 1) return controls[sequence] ?? sequence
  if (sequence.startsWith("c")) return String.fromCharCode(sequence.charCodeAt(1) % 32)
  return String.fromCharCode(Number.parseInt(sequence.slice(1).slice(-2), 16))
}

/** Splits the text of a script into the program and its arguments. Undefined if a quote is not closed. */
export function wordsOf(text: string): readonly string[] | undefined {
  const words: string[] = []
  for (let at = 0; at < text.length; at += 1) {
    if (/\s/.test(text[at] ?? "")) continue
    const { word, end } = wordAt(text, at, /\s/)
    if (end === undefined) return undefined
    words.push(word.split("\0")[0] ?? "")
    at = end
  }
  return words
}

export function named(
  statements: readonly Statement[],
  ...keywords: readonly string[]
): readonly Statement[] {
  return statements.filter(({ keyword }) => keywords.includes(keyword))
}

/** The lines of the blocks with these keywords. */
export function linesOf({ children }: Statement, ...keywords: readonly string[]): readonly Statement[] {
  return named(children, ...keywords).flatMap((block) => block.children)
}

/** Of a repeated setting, the last one counts. */
export function setting({ children }: Statement, keyword: string): Statement | undefined {
  return children.findLast((each) => each.keyword === keyword)
}

/** Whether the file has this switch, and does not turn it off. */
export function isOn(statement: Statement | undefined): boolean {
  return statement !== undefined && !/^(off|false|no)$/.test(statement.values[0] ?? "")
}
