/**
 * Reads TOML 1.0 into a plain object, with the location of every key, so that each error names its line.
 * Syntax errors are reported one at a time, because what follows one is guesswork.
 */
import { type AST, ParseError, parseTOML } from "toml-eslint-parser"
import { err, ok, type Result } from "../../result.ts"
import { type ConfigError, type ConfigPath, dotted } from "../errors.ts"
import { adviceOn, reasonFor } from "./advice.ts"
import { findBrokenLimit } from "./limits.ts"

/** Line and column start at 1. */
export interface Place {
  readonly line: number
  readonly column: number
}

/**
 * The place of a value and of everything below it. A tree like the document itself, so that it grows no
 * faster than the text.
 */
export interface Places extends Place {
  readonly below: Map<string | number, Places>
  /** The text of a number such as `300.000`, whose dot was probably meant to separate thousands. */
  dottedNumber?: string
}

export interface TomlText {
  readonly plain: Record<string, unknown>
  readonly places: Places
  /** For commands that edit the text. */
  readonly syntax: AST.TOMLProgram
}

/** Refuses a text with more than `partsMax` keys, values and tables. Never throws. */
export function readToml(
  text: string,
  partsMax?: number,
): Result<TomlText, Place & { readonly message: string }> {
  const broken = findBrokenLimit(text, partsMax)
  if (broken !== undefined) return err(broken)
  try {
    return ok(located(parseTOML(text, { tomlVersion: "1.0.0" })))
  } catch (cause) {
    if (cause instanceof ParseError) {
      const line = cause.lineNumber
      const column = cause.column + 1
      const reason = reasonFor(cause.message)
      return err({ line, column, message: `not TOML: ${adviceOn(text, line, column) ?? reason}` })
    }
    if (cause instanceof RangeError) {
      const lengths = text.split("\n").map(({ length }) => length)
      const line = 1 + lengths.indexOf(lengths.reduce((a, b) => Math.max(a, b)))
      return err({ line, column: 1, message: "not readable as TOML: a key or value is far too long" })
    }
    // Any other exception of the parser is also caused by the input, and its message may quote a secret.
    return err({ line: 1, column: 1, message: "not readable as TOML" })
  }
}

/** The place of a path, or of the nearest table around it. */
export function placeOf(path: ConfigPath, places: Places): Place {
  const { line, column } = placesAt(path, places)
  return { line, column }
}

function placesAt(path: ConfigPath, places: Places): Places {
  let at = places
  for (const key of path) {
    const below = at.below.get(key)
    if (below === undefined) break
    at = below
  }
  return at
}

/** Warns of each `dottedNumber`. Only for a valid configuration, in which no secret is a number. */
export function numberWarnings(places: Places, path: ConfigPath = []): readonly string[] {
  const { line, dottedNumber: text, below } = places
  if (text === undefined) return [...below].flatMap(([key, inner]) => numberWarnings(inner, [...path, key]))
  return [
    `line ${line}: ${dotted(path)} = ${text} is read as ${Number(text)}, because the dot is a decimal point. Write ${text.replace(".", "")} or ${Number(text)}, whichever you mean`,
  ]
}

type PlainTable = Record<string, unknown>
/** An array or a table while it is being filled. */
type Container = PlainTable | unknown[]

function located(program: AST.TOMLProgram): TomlText {
  const plain = newTable()
  const places: Places = { line: 1, column: 1, below: new Map() }
  for (const node of program.body[0].body) {
    if (node.type === "TOMLKeyValue") {
      fillKeyValue(plain, node, places)
      continue
    }
    const table = descend(plain, node.resolvedKey)
    const at = node.resolvedKey.reduce((above, key) => noted(above, key, node), places)
    for (const keyValue of node.body) fillKeyValue(table, keyValue, at)
  }
  return { plain, places, syntax: program }
}

/** `key = value` or `a.b = value` into a table whose place is `places`. */
function fillKeyValue(table: Container, node: AST.TOMLKeyValue, places: Places): void {
  const keys = node.key.keys.map(keyText)
  const at = node.key.keys.reduce((above, key) => noted(above, keyText(key), key), places)
  const owner = descend(table, keys.slice(0, -1))
  put(owner, keys.at(-1) ?? "", plainValue(node.value, at))
}

function plainValue(node: AST.TOMLContentNode, places: Places): unknown {
  if (node.type === "TOMLArray") {
    return node.elements.map((element, index) => plainValue(element, noted(places, index, element)))
  }
  if (node.type === "TOMLInlineTable") {
    const table = newTable()
    for (const keyValue of node.body) fillKeyValue(table, keyValue, places)
    return table
  }
  if (node.kind === "float" && /^\+?[1-9]\d*\.\d{3}$/.test(node.number)) places.dottedNumber = node.number
  return node.value
}

function keyText(key: AST.TOMLBare | AST.TOMLQuoted): string {
  return key.type === "TOMLBare" ? key.name : key.value
}

/**
 * The container at `path` below `from`. Missing containers are created: an array where an index follows,
 * otherwise a table.
 */
function descend(from: Container, path: ConfigPath): Container {
  let at = from
  path.forEach((key, index) => {
    const found = get(at, key)
    if (isContainer(found)) {
      at = found
      return
    }
    const made: Container = typeof path[index + 1] === "number" ? [] : newTable()
    put(at, key, made)
    at = made
  })
  return at
}

/** Without a prototype, so that `__proto__` is a key like any other and is refused as unknown. */
function newTable(): PlainTable {
  return Object.create(null) as PlainTable
}

function isContainer(value: unknown): value is Container {
  if (Array.isArray(value)) return true
  // A date is an object too, but one with a prototype.
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === null
}

function get(container: Container, key: string | number): unknown {
  return Array.isArray(container) ? container[Number(key)] : container[key]
}

function put(container: Container, key: string | number, value: unknown): void {
  if (Array.isArray(container)) container[Number(key)] = value
  else container[key] = value
}

/** The places below `key`. The first occurrence wins, because the header of a table comes before its keys. */
function noted({ below }: Places, key: string | number, { loc }: AST.HasLocs): Places {
  const known = below.get(key)
  if (known !== undefined) return known
  const made = { line: loc.start.line, column: loc.start.column + 1, below: new Map() }
  below.set(key, made)
  return made
}

export interface LocatedError {
  /** Both start at 1. A missing key is reported at the table that should contain it. */
  readonly line: number
  readonly column: number
  /** The key in dotted form, for example `node[2].links[0]`. Empty if the error concerns the whole file. */
  readonly key: string
  /** States the value found and the value expected. */
  readonly message: string
}

/** In the order of the file. */
export function withPlaces(problems: readonly ConfigError[], places: Places): readonly LocatedError[] {
  const found = problems.map(({ path, message }) => ({
    ...placeOf(path, places),
    key: dotted(path),
    message:
      placesAt(path, places).dottedNumber === undefined
        ? message
        : `the dot is read as a decimal point: ${message}`,
  }))
  return found.sort((a, b) => a.line - b.line || a.column - b.column)
}
