/** When a node was quorate and with whom, from corosync's log, whose timestamps have a granularity of 4 ms. */

export interface QuorumState {
  /** Milliseconds since the epoch. */
  readonly at: number
  readonly isQuorate: boolean
  readonly members: readonly number[]
}

const line =
  /^(\w{3} +\d+) ([\d:.]+) .*\[QUORUM\] (?:Members\[\d+\]: ([\d ]+)|This node is within the (non-)?primary)/gm

/** One entry for each change, oldest first. */
export function quorumHistory(log: string): readonly QuorumState[] {
  const year = new Date().getUTCFullYear()
  const states: QuorumState[] = [{ at: 0, isQuorate: false, members: [] }]
  for (const [, date, time, list, non] of log.matchAll(line)) {
    const at = Date.parse(`${date} ${year} ${time} UTC`)
    const { isQuorate, members } = states.at(-1) ?? { isQuorate: false, members: [] }
    if (list === undefined) states.push({ at, isQuorate: non === undefined, members })
    else states.push({ at, isQuorate, members: list.trim().split(" ").map(Number) })
  }
  return states
}

/** Milliseconds between `from` and `to` in which `holds` is true of the states of all nodes. */
export function timeIn(
  histories: readonly (readonly QuorumState[])[],
  holds: (states: readonly QuorumState[]) => boolean,
  from: number,
  to: number,
): number {
  const changes = histories.flatMap((history) => history.map(({ at }) => at))
  const times = [from, ...changes.filter((at) => at > from && at < to).sort((a, b) => a - b), to]
  return times.slice(1).reduce((sum, end, index) => {
    const start = times[index] ?? end
    const states = histories.flatMap((history) => history.findLast(({ at }) => at <= start) ?? [])
    return holds(states) ? sum + end - start : sum
  }, 0)
}
