/** The table at the end of a run: each figure beside that of a peer, and their ratio. */

export interface Figure {
  /** For example `failover, fast, median`. */
  readonly what: string
  readonly value: number
  /** For example `ms`, `%` or `MiB`. */
  readonly unit: string
  /** The same figure of another product, or of the case to compare with, from the same run. */
  readonly peer?: { readonly name: string; readonly value: number } | undefined
}

export function summaryTable(figures: readonly Figure[]): readonly string[] {
  const rows = [["Summary", "Quorumbeat", "Compared with", "", "Ratio"], ...figures.map(cellsOf)]
  const widthOf = (column: number): number => Math.max(...rows.map((row) => row[column]?.length ?? 0))
  const pad = (cell: string, column: number): string =>
    textColumns.includes(column) ? cell.padEnd(widthOf(column)) : cell.padStart(widthOf(column))
  return rows.map((row) => row.map(pad).join("  ").trimEnd())
}

const textColumns = [0, 2]

function cellsOf({ what, value, unit, peer }: Figure): readonly string[] {
  const own = [what, amount(value, unit)]
  if (peer === undefined) return own
  const ratio = value / peer.value
  return [...own, peer.name, amount(peer.value, unit), ratio > 0 && ratio < Infinity ? ratio.toFixed(2) : ""]
}

/** Three significant digits, or all digits of a larger number. */
function amount(value: number, unit: string): string {
  return `${value >= 100 ? Math.round(value) : Number(value.toPrecision(3))} ${unit}`.trimEnd()
}
