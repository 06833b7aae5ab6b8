/** How the screens of `quorumbeat status` write lines and figures. */

/** Lines with one label before the first; none if there are no lines. */
export function labelled(label: string, lines: readonly string[]): readonly string[] {
  return lines.map((line, index) => `${(index === 0 ? label : "").padEnd(15)}${line}`)
}

export function duration(time: number): string {
  return time < 1_000 ? `${Math.round(time)} ms` : `${(time / 1_000).toFixed(1)} s`
}

/** Why a service does not run, in the words of the manual. Programs read the former word in the JSON. */
export function shownReason(reason: string): string {
  return reason === "no mandate" ? "this site does not hold the ticket" : reason
}
