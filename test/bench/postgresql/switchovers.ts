/** A long series of switchovers under write load, which shows stalls that a few rounds would miss. */
import { type Bench, verdictLine } from "../section.ts"
import { statisticsOf } from "../statistics.ts"
import type { System } from "./system.ts"
import { Trials } from "./trials.ts"

/** Each promotion leaves another WAL segment on each machine, and the disks are in memory. */
const segmentMegabytes = 1
/** The longest pause should be at most this many times the median. */
const ratioMax = 3
const pausesPerLine = 20

export async function measureSwitchovers(
  system: System,
  count: number,
  directory: string,
  say: Bench["say"],
): Promise<void> {
  say(`${system.title}: ${count} switchovers with WAL segments of ${segmentMegabytes} MB; ms without writes:`)
  const trials = await Trials.open(system, directory, segmentMegabytes)
  const pauses: number[] = []
  const note = (pause: number): void => {
    pauses.push(pause)
    const inLine = ((pauses.length - 1) % pausesPerLine) + 1
    if (inLine === pausesPerLine || pauses.length === count)
      say(`  ${pauses.slice(-inLine).map(Math.round).join(" ")}`)
  }
  const { lost, doubled } = await trials.switchovers(count, note).finally(() => trials.close())
  const { median, max } = statisticsOf(pauses)
  const ratio = max / median
  say(`  median ${median.toFixed(0)} ms, longest ${max.toFixed(0)} ms, ratio ${ratio.toFixed(2)}`)
  say(`  acknowledged writes lost: ${lost}; two primaries at once: ${doubled.join("; ") || "never"}`)
  say(verdictLine(`the longest pause is at most ${ratioMax} times the median`, ratio <= ratioMax))
}
