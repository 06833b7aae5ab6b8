/**
 * Locates the tables, keys and array elements of a TOML text, and the comments that belong to them.
 *
 * A comment belongs to the item on its line, or to the item directly below it. Comments directly below a
 * table belong to that table if a blank line follows them. Other comments belong to no item.
 */
import type { AST } from "toml-eslint-parser"
import type { ConfigPath } from "../../../../protocol/configuration/errors.ts"

/** Offsets in the text, from the first character to after the last. */
export type Range = readonly [number, number]

export interface Item {
  readonly path: ConfigPath
  readonly node: AST.TOMLTable | AST.TOMLKeyValue | AST.TOMLContentNode
}

export class TomlSyntax {
  /** In the order of the text, each before the items in it. */
  readonly items: readonly Item[]
  readonly #text: string
  readonly #program: AST.TOMLProgram
  /** Offsets at which comments begin. */
  readonly #comments: ReadonlySet<number>

  constructor(text: string, program: AST.TOMLProgram) {
    this.#text = text
    this.#program = program
    this.#comments = new Set(program.comments.map(({ range }) => range[0]))
    this.items = program.body[0].body.flatMap((node) => itemsOf(node, []))
  }

  /** The value at the path, unless it is a table that has a header or is made of dotted keys. */
  valueAt(path: ConfigPath): AST.TOMLContentNode | undefined {
    const node = this.itemAt(path)
    return node?.type === "TOMLTable" ? undefined : node?.type === "TOMLKeyValue" ? node.value : node
  }

  itemAt(path: ConfigPath): Item["node"] | undefined {
    return this.items.find((item) => item.path.length === path.length && isBelow(item.path, path))?.node
  }

  /**
   * All text that defines the path and what is below it, with its comments. There are several ranges where
   * other tables are in between.
   */
  extentsOf(path: ConfigPath): readonly Range[] {
    const extents: Range[] = []
    let previous: Item["node"] | undefined
    for (const { path: own, node } of this.items) {
      if (previous !== undefined && node.range[0] < previous.range[1]) continue
      const isPart = isBelow(own, path)
      if (isPart) {
        const [from, to] = this.#extentOf(node)
        const before = previous?.type === "TOMLTable" ? extents.pop() : undefined
        extents.push([before?.[0] ?? from, to])
      }
      previous = isPart ? node : undefined
    }
    return extents
  }

  /** The whole lines of an item with its comma and comments. Undefined if it shares a line with another. */
  linesOf(node: Item["node"]): Range | undefined {
    const end = this.commaAfter(node)?.[1] ?? node.range[1]
    let from = this.#lineStart(node.range[0])
    let to = this.lineEnd(end)
    const isAlone =
      this.#text.slice(from, node.range[0]).trim() === "" && /^\s*(#|$)/.test(this.#text.slice(end, to))
    if (!isAlone) return undefined
    while (from > 0 && this.#isComment(this.#lineStart(from - 1))) from = this.#lineStart(from - 1)
    // The comments at the top are about the whole file.
    if (from === 0) from = this.#lineStart(node.range[0])
    if (node.type !== "TOMLTable") return [from, to]
    let below = to
    while (this.#isComment(below)) below = this.lineEnd(below)
    if (this.#text.slice(below, this.lineEnd(below)).trim() === "") to = below
    return [from, to]
  }

  /** After the line of the last key that is above all headers. */
  topEnd(): number {
    const last = this.#program.body[0].body.findLast(({ type }) => type === "TOMLKeyValue")
    return last === undefined ? 0 : this.lineEnd(last.range[1])
  }

  commaAfter({ range }: Item["node"]): Range | undefined {
    const next = this.#program.tokens.find((token) => token.range[0] >= range[1])
    return next?.value === "," ? next.range : undefined
  }

  /** The white space before an item that begins a line. */
  indentOf({ range }: Item["node"]): string {
    return this.#text.slice(this.#lineStart(range[0]), range[0])
  }

  /** After the line break that follows the offset. */
  lineEnd(offset: number): number {
    const end = this.#text.indexOf("\n", offset)
    return end === -1 ? this.#text.length : end + 1
  }

  /** An item that shares its line is removed together with an adjacent comma. */
  #extentOf(node: Item["node"]): Range {
    const lines = this.linesOf(node)
    if (lines !== undefined) return lines
    const [from, to] = node.range
    const comma = this.commaAfter(node)
    if (comma !== undefined) return [from, comma[1] + (this.#text[comma[1]] === " " ? 1 : 0)]
    return [from - (/,[ \t]*$/.exec(this.#text.slice(this.#lineStart(from), from))?.[0].length ?? 0), to]
  }

  #lineStart(offset: number): number {
    return offset === 0 ? 0 : this.#text.lastIndexOf("\n", offset - 1) + 1
  }

  /** A line of a multi-line string may begin with # as well. */
  #isComment(lineStart: number): boolean {
    const line = this.#text.slice(lineStart, this.lineEnd(lineStart))
    return this.#comments.has(lineStart + line.length - line.trimStart().length) && line.trim() !== ""
  }
}

function itemsOf(node: Item["node"], above: ConfigPath): readonly Item[] {
  if (node.type === "TOMLTable")
    return [{ path: node.resolvedKey, node }, ...node.body.flatMap((each) => itemsOf(each, node.resolvedKey))]
  if (node.type !== "TOMLKeyValue") return [{ path: above, node }, ...itemsIn(node, above)]
  const path = [...above, ...node.key.keys.map((key) => (key.type === "TOMLBare" ? key.name : key.value))]
  return [{ path, node }, ...itemsIn(node.value, path)]
}

function itemsIn(value: AST.TOMLContentNode, path: ConfigPath): readonly Item[] {
  if (value.type === "TOMLInlineTable") return value.body.flatMap((each) => itemsOf(each, path))
  if (value.type !== "TOMLArray") return []
  return value.elements.flatMap((each, index) => itemsOf(each, [...path, index]))
}

function isBelow(path: ConfigPath, top: ConfigPath): boolean {
  return top.every((key, index) => path[index] === key)
}
