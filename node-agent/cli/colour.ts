/**
 * Colour on a terminal. The code that writes a word gives it a tone. Until the text is printed, a random
 * mark stands for the escape character, so that no escape from a user's text gets through.
 */
import { printable } from "../../protocol/printable.ts"
import { textOutput } from "../host/output.ts"

/** Parameters of the terminal's "select graphic rendition". */
const codes = { good: "32", warning: "33", bad: "1;31", strong: "1" } as const

export type Tone = keyof typeof codes

/** Set while a coloured text is built. */
let mark: string | undefined

/** Returns the plain text, except within `coloured`. */
export function paint(tone: Tone | undefined, text: string): string {
  return mark === undefined || tone === undefined ? text : `${mark}${codes[tone]}m${text}${mark}0m`
}

/** The number of characters that a painted text shows. */
export function widthOf(text: string): number {
  return (mark === undefined ? text : text.replace(new RegExp(`${mark}[\\d;]+m`, "g"), "")).length
}

export function printColoured(build: () => string): void {
  const text = wantsColour(textOutput().isTTY, process.env) ? coloured(build) : printable(build())
  textOutput().write(`${text}\n`)
}

/** An empty `NO_COLOR` is the same as none (no-color.org). */
export function wantsColour(isTerminal: boolean | undefined, { NO_COLOR, TERM }: NodeJS.ProcessEnv): boolean {
  return isTerminal === true && !NO_COLOR && TERM !== "dumb"
}

export function coloured(build: () => string): string {
  mark = crypto.randomUUID()
  try {
    return printable(build()).replaceAll(mark, "\x1b[")
  } finally {
    mark = undefined
  }
}
