/** The measurements of `serial-probe.ts` as text, and whether each frame arrived. */
import type { SerialFigures } from "./serial-probe.ts"

function figuresIn(lines: readonly string[]): readonly SerialFigures[] {
  return lines.flatMap((line): readonly SerialFigures[] => {
    const [, text] = /VM serial (\{.*\})/.exec(line) ?? []
    return text === undefined ? [] : [JSON.parse(text)]
  })
}

export function serialFigures(lines: readonly string[]): readonly string[] {
  return figuresIn(lines).map(
    ({ baud, sent, arrived, took }) => `${baud} baud: ${arrived} of ${sent} frames arrived in ${took} ms`,
  )
}

export function judgeSerial(lines: readonly string[]): readonly string[] {
  const figures = figuresIn(lines)
  const lost = figures.filter(({ sent, arrived }) => arrived < sent)
  return [
    ...(figures.length === 2 ? [] : [`expected figures of two speeds, found ${figures.length}`]),
    ...lost.map(({ baud, sent, arrived }) => `${arrived} of ${sent} frames arrived at ${baud} baud`),
  ]
}
