/** The figures of `quorumbeat ping` as a table, one row for each direction of each link. */
import { datagramBytesMax } from "../../../protocol/frames/frame.ts"
import { aligned } from "../table.ts"
import type { DirectionFigures } from "./figures.ts"
import type { Measured, MeasuredLink } from "./ping.ts"
import type { Series } from "./series.ts"

const header = ["LINK", "FROM", "TO", "LOST", "JITTER", "ROUND TRIP", ""]

export function linesOf(
  self: string,
  { node, refusal, links }: Measured,
  { count, size }: Pick<Series, "count" | "size">,
): readonly string[] {
  if (links.length === 0) return [`${node}: ${refusal}`, ""]
  const rows = links.flatMap((link) => {
    const { there, back, from, to } = link
    return [
      row(String(link.link), `${self} ${from}`, `${node} ${to}`, there, tripOf(link)),
      row("", `${node} ${to}`, `${self} ${from}`, back, ""),
    ]
  })
  const ended = refusal === undefined ? [] : [`Stopped early: ${refusal}`]
  return [
    `${node}: ${count} frames of ${size} bytes over each link`,
    ...aligned([header, ...rows]),
    ...links.flatMap((link) => tooLong(link, size)),
    ...ended,
    "",
  ]
}

function row(link: string, from: string, to: string, figures: DirectionFigures, trip: string): string[] {
  const { loss, jitter, verdict } = figures
  const isSilent = loss === 1
  return [
    link,
    from,
    to,
    isSilent ? "-" : `${Number((100 * loss).toFixed(1))} %`,
    jitter === undefined ? "-" : `${jitter.toFixed(2)} ms`,
    trip,
    verdict,
  ]
}

function tripOf({ roundTrip }: MeasuredLink): string {
  if (roundTrip === undefined) return "-"
  return `${roundTrip.median.toFixed(2)} ms, worst ${roundTrip.worst.toFixed(2)}`
}

function tooLong({ link, longestFrame }: MeasuredLink, size: number): readonly string[] {
  if (longestFrame === undefined || longestFrame >= size) return []
  return [
    `Link ${link} carries frames of up to ${longestFrame} bytes, but the ring needs ${datagramBytesMax}. Raise the MTU of the network,`,
    "or allow the ICMP messages that path MTU discovery needs.",
  ]
}
