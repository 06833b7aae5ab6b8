/** Text in aligned columns, for the output and the help of all commands. */
import { widthOf } from "./colour.ts"

type Row = readonly string[]

/** A table with a header, followed by an empty line. */
export function table(header: Row, rows: readonly Row[]): readonly string[] {
  return [...aligned([header, ...rows]), ""]
}

/** Pads each column to its longest cell, or to `widths` if the rows are printed one by one. */
export function aligned(rows: readonly Row[], widths = widthsOf(rows)): readonly string[] {
  return rows.map((cells) =>
    cells
      .map((cell, column) => padded(cell, widths[column] ?? 0))
      .join("  ")
      .trimEnd(),
  )
}

/** The label stands before the first line, and the others are indented as far. */
export function labelled(label: string, lines: readonly string[]): readonly string[] {
  return lines.map((line, index) => `${padded(index === 0 ? label : "", 15)}${line}`)
}

function padded(text: string, width: number): string {
  return text + " ".repeat(Math.max(0, width - widthOf(text)))
}

function widthsOf(rows: readonly Row[]): readonly number[] {
  return (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => widthOf(row[column] ?? ""))))
}

export type Definition = readonly [term: string, about: string]

/** Longest line of a list of definitions. */
const lineMax = 120

/** An indented list of terms, each with its wrapped explanation. */
export function definitions(rows: readonly Definition[]): string {
  const [termWidth = 0] = widthsOf(rows)
  const wrapped = rows.flatMap(([term, about]) =>
    wrap(about, lineMax - termWidth - 4).map((line, index) => ["", index === 0 ? term : "", line]),
  )
  return aligned(wrapped).join("\n")
}

export function wrap(text: string, width: number): readonly string[] {
  const lines: string[] = []
  for (const word of text.split(" ")) {
    const last = lines.at(-1)
    if (last === undefined || last.length + 1 + word.length > width) lines.push(word)
    else lines[lines.length - 1] = `${last} ${word}`
  }
  return lines
}
