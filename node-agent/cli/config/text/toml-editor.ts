/**
 * Edits TOML text in whatever style it was written: tables with headers, inline tables, dotted and quoted
 * keys, LF or CR LF. All other text is preserved.
 *
 * Each edit is made twice, in the text and in the parsed content. The new text is then parsed, and must have
 * that content. An edit therefore cannot silently do nothing, or the wrong thing.
 */
import type { AST } from "toml-eslint-parser"
import { isSameData } from "../../../../protocol/canonical.ts"
import { type ConfigPath, dotted, isTable } from "../../../../protocol/configuration/errors.ts"
import { readToml } from "../../../../protocol/configuration/toml/toml.ts"
import { EditFailure } from "./edit-failure.ts"
import { type Range, TomlSyntax } from "./toml-syntax.ts"

type Table = Readonly<Record<string, unknown>>

interface Edit {
  readonly range: Range
  readonly text: string
}

/** Immutable. Each edit returns the editor of the new text, or throws `EditFailure`. */
export class TomlEditor {
  readonly text: string
  readonly #plain: Table
  readonly #syntax: TomlSyntax

  constructor(text: string) {
    const read = readToml(text)
    if (read.kind === "error") throw new EditFailure(`line ${read.error.line} (${read.error.message})`)
    this.text = text
    this.#plain = read.value.plain
    this.#syntax = new TomlSyntax(text, read.value.syntax)
  }

  get(path: ConfigPath): unknown {
    return path.reduce<unknown>(member, this.#plain)
  }

  /** The path of the table with this name in an array of tables, for example that of a node. */
  find(kind: string, name: string): ConfigPath | undefined {
    const index = this.#elements([kind]).findIndex((table) => member(table, "name") === name)
    return index === -1 ? undefined : [kind, index]
  }

  /** Replaces the value of a key, or adds the key to its table. */
  set(path: ConfigPath, value: unknown): TomlEditor {
    const known = this.#syntax.valueAt(path)
    const edits = known === undefined ? this.#addedKey(path, value) : replaced(known, value)
    return this.#edited(path, edits, value)
  }

  /** Removes a key, a table or an element of an array, with its comments. It need not exist. */
  remove(path: ConfigPath): TomlEditor {
    const edits = this.#syntax.extentsOf(path).map((range) => this.#removed(range))
    return this.#edited(path, edits, undefined)
  }

  /** Inserts an element into an array that is written in brackets. */
  insert(path: ConfigPath, index: number, value: unknown): TomlEditor {
    const array = this.#syntax.valueAt(path)
    const edits = array?.type === "TOMLArray" ? this.#inserted(array, index, inline(value)) : []
    return this.#edited(path, edits, this.#elements(path).toSpliced(index, 0, value))
  }

  /**
   * Puts a table into an array of tables: replacing the one with the same name, or else after the last one.
   * `table` is its text with a header, as `tableText` returns it.
   */
  put(kind: string, table: string): TomlEditor {
    const value = new TomlEditor(table).get([kind, 0])
    const path = this.find(kind, String(member(value, "name")))
    const all = this.#elements([kind])
    if (this.#syntax.valueAt([kind]) !== undefined)
      return path === undefined ? this.insert([kind], all.length, value) : this.set(path, value)
    if (path !== undefined) {
      const edits = this.#syntax
        .extentsOf(path)
        .map((range, index) => (index === 0 ? { range, text: table } : this.#removed(range)))
      return this.#edited(path, edits, value)
    }
    const end = this.#syntax.extentsOf([kind]).at(-1)?.[1] ?? this.text.length
    return this.#edited([kind], [this.#linesAt(end, `\n${table}`)], [...all, value])
  }

  /** Inserts a table after the one with this index, in a nested array of tables. `table` has its header. */
  insertAfter(path: ConfigPath, index: number, table: string): TomlEditor {
    const value = new TomlEditor(table).get([...path.filter((key) => typeof key === "string"), 0])
    if (this.#syntax.valueAt(path) !== undefined) return this.insert(path, index + 1, value)
    const end = this.#syntax.extentsOf([...path, index]).at(-1)?.[1]
    const edits = end === undefined ? [] : [this.#linesAt(end, `\n${table}`)]
    return this.#edited(path, edits, this.#elements(path).toSpliced(index + 1, 0, value))
  }

  /** Replaces or adds a top-level key, with the text and comments that it has in `other`. */
  copy(key: string, other: TomlEditor): TomlEditor {
    const rest = this.remove([key])
    const headers = other.#syntax.items.filter(({ node }) => node.type === "TOMLTable")
    const hasHeader = ([from, to]: Range): boolean =>
      headers.some(({ node }) => from <= node.range[0] && node.range[0] < to)
    const { pairs = [], tables = [] } = Object.groupBy(other.#syntax.extentsOf([key]), (range) =>
      hasHeader(range) ? "tables" : "pairs",
    )
    const linesOf = (range: Range): string => `${other.text.slice(...range).trimEnd()}\n`
    // Below a header, a pair would belong to that table.
    const top = rest.#syntax.topEnd()
    const edits = [
      ...(tables.length === 0
        ? []
        : [rest.#linesAt(rest.text.length, `\n${tables.map(linesOf).join("\n")}`)]),
      ...(pairs.length === 0 ? [] : [rest.#linesAt(top, pairs.map(linesOf).join(""))]),
    ]
    return rest.#edited([key], edits, other.get([key]))
  }

  /** A table of an array of tables with its header and comments, also if it is written inline. */
  tableText(path: ConfigPath): string {
    const table = this.get(path)
    if (this.#syntax.valueAt(path) !== undefined && isTable(table))
      return `${[`[[${path[0]}]]`, ...pairsOf(table)].join("\n")}\n`
    const parts = this.#syntax.extentsOf(path).map((range) => this.text.slice(...range).trimEnd())
    return `${parts.join("\n\n")}\n`
  }

  #elements(path: ConfigPath): readonly unknown[] {
    const found = this.get(path)
    return Array.isArray(found) ? found : []
  }

  #addedKey(path: ConfigPath, value: unknown): readonly Edit[] {
    const pair = `${dotted(path.slice(-1))} = ${inline(value)}`
    const table = this.#syntax.valueAt(path.slice(0, -1)) ?? this.#syntax.itemAt(path.slice(0, -1))
    if (table?.type !== "TOMLTable" && table?.type !== "TOMLInlineTable") return []
    const last = table.body.at(-1)
    if (last === undefined) return []
    if (table.type === "TOMLInlineTable") return [at(last.range[1], `, ${pair}`)]
    return [this.#linesAt(this.#syntax.lineEnd(last.range[1]), `${this.#syntax.indentOf(last)}${pair}\n`)]
  }

  /** The element gets a line of its own where its neighbour has one. */
  #inserted({ elements, range }: AST.TOMLArray, index: number, text: string): readonly Edit[] {
    const neighbour = elements[index] ?? elements.at(-1)
    if (neighbour === undefined) return [at(range[0] + 1, text)]
    const lines = this.#syntax.linesOf(neighbour)
    const isLast = index >= elements.length
    if (lines === undefined)
      return [isLast ? at(neighbour.range[1], `, ${text}`) : at(neighbour.range[0], `${text}, `)]
    const line = at(lines[isLast ? 1 : 0], `${this.#syntax.indentOf(neighbour)}${text},\n`)
    const needsComma = isLast && this.#syntax.commaAfter(neighbour) === undefined
    return needsComma ? [at(neighbour.range[1], ","), line] : [line]
  }

  /** The last line of the text may lack its line break. */
  #linesAt(offset: number, lines: string): Edit {
    return at(offset, this.text[offset - 1] === "\n" ? lines : `\n${lines}`)
  }

  /** Also removes the blank line before the range, unless it is still needed to separate the neighbours. */
  #removed([from, to]: Range): Edit {
    const [, blank = ""] = /\n(\r?\n)$/.exec(this.text.slice(Math.max(0, from - 3), from)) ?? []
    const isSpare = /^(\r?\n|$)/.test(this.text.slice(to, to + 2))
    return { range: [isSpare ? from - blank.length : from, to], text: "" }
  }

  /** Makes the edits, after which the path must have `value` and everything else must be as before. */
  #edited(path: ConfigPath, edits: readonly Edit[], value: unknown): TomlEditor {
    const lineBreak = /\r?\n/.exec(this.text)?.[0] ?? "\n"
    const text = edits
      .toSorted((a, b) => b.range[0] - a.range[0])
      .reduce(
        (all, { range, text: part }) =>
          all.slice(0, range[0]) + part.replaceAll(/\r?\n/g, lineBreak) + all.slice(range[1]),
        this.text,
      )
    const next = text === this.text ? this : new TomlEditor(text)
    const intended = changed(this.#plain, path, value)
    if (isSameData(withoutEmptyArrays(next.#plain), withoutEmptyArrays(intended))) return next
    throw new EditFailure(dotted(path))
  }
}

function at(offset: number, text: string): Edit {
  return { range: [offset, offset], text }
}

/** Arrays of the same length are replaced element by element, so that comments between them stay. */
function replaced(known: AST.TOMLContentNode, value: unknown): readonly Edit[] {
  if (known.type === "TOMLArray" && Array.isArray(value) && value.length === known.elements.length)
    return known.elements.flatMap((element, index) => replaced(element, value[index]))
  return known.type === "TOMLValue" && known.value === value
    ? []
    : [{ range: known.range, text: inline(value) }]
}

/** A value as TOML on one line. JSON's quoting is also that of TOML's basic strings, except for DEL. */
export function inline(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(inline).join(", ")}]`
  return isTable(value)
    ? `{ ${pairsOf(value).join(", ")} }`
    : JSON.stringify(value).replaceAll("\x7f", "\\u007f")
}

function pairsOf(table: Table): readonly string[] {
  return Object.entries(table).map(([key, value]) => `${dotted([key])} = ${inline(value)}`)
}

function member(container: unknown, key: string | number): unknown {
  if (Array.isArray(container)) return container[Number(key)]
  return isTable(container) ? container[key] : undefined
}

/** A copy with `value` at the path. `undefined` removes what is there. */
function changed(container: unknown, [key, ...below]: ConfigPath, value: unknown): unknown {
  if (key === undefined) return value
  const next = changed(member(container, key), below, value)
  if (Array.isArray(container))
    return container.toSpliced(Number(key), 1, ...(next === undefined ? [] : [next]))
  if (isTable(container)) return { ...container, [key]: next }
  return next === undefined ? container : { [key]: next }
}

/** An array of tables with headers disappears with its last table, and an inline one becomes empty. */
function withoutEmptyArrays(plain: unknown): unknown {
  const entries = Object.entries(isTable(plain) ? plain : {})
  return Object.fromEntries(entries.filter(([, value]) => !Array.isArray(value) || value.length > 0))
}
