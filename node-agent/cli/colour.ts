/**
 * Colour on a terminal. A command builds plain text and names the parts to colour by patterns. The colours
 * are added last, so they do not change the width of columns, and no escape from a user's text gets through.
 */
import { printable } from "../../protocol/printable.ts"
import { textOutput } from "../processes/output.ts"

/** Parameters of the terminal's "select graphic rendition". */
const codes = { good: "32", warning: "33", bad: "1;31", strong: "1" } as const

export type Highlight = readonly [pattern: RegExp, tone: keyof typeof codes]

/** As `print`. On a terminal, a pattern colours its first match in each line. Earlier patterns win. */
export function printColoured(text: string, highlights: readonly Highlight[]): void {
  const shown = wantsColour(textOutput().isTTY, process.env) ? highlights : []
  textOutput().write(`${coloured(text, shown)}\n`)
}

/** An empty `NO_COLOR` is the same as none (no-color.org). */
export function wantsColour(isTerminal: boolean | undefined, { NO_COLOR, TERM }: NodeJS.ProcessEnv): boolean {
  return isTerminal === true && !NO_COLOR && TERM !== "dumb"
}

export function coloured(text: string, highlights: readonly Highlight[]): string {
  return printable(text)
    .split("\n")
    .map((line) => colouredLine(line, highlights))
    .join("\n")
}

function colouredLine(line: string, highlights: readonly Highlight[]): string {
  const spans: { readonly start: number; readonly end: number; readonly code: string }[] = []
  for (const [pattern, tone] of highlights) {
    const match = pattern.exec(line)
    if (match === null || match[0] === "") continue
    const [start, end] = [match.index, match.index + match[0].length]
    if (spans.every((span) => span.end <= start || end <= span.start))
      spans.push({ start, end, code: codes[tone] })
  }
  return spans
    .toSorted((a, b) => b.start - a.start)
    .reduce(
      (text, { start, end, code }) =>
        `${text.slice(0, start)}\x1b[${code}m${text.slice(start, end)}\x1b[0m${text.slice(end)}`,
      line,
    )
}
