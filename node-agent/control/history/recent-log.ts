/**
 * The last lines of the core's log, which give the history its exact times. The core stamps an event with a
 * wall time that is sampled once a second, and a status shows a change up to 200 ms late. Either error is
 * enough to put an effect before its cause.
 */
import type { LogLine } from "../messages.ts"
import type { Transition } from "../transitions.ts"

/** Enough for the failover of all services of a large site. */
const linesMax = 2_000

const linesOfStates: Readonly<Record<string, string>> = {
  starting: "service-starting",
  running: "service-running",
  stopping: "service-stopping",
  stopped: "service-stopped",
}

export class RecentLog {
  #lines: LogLine[] = []
  /** The number of lines before the previous status. */
  #seen = 0

  note(line: LogLine): void {
    if (line.level !== "debug") this.#lines.push(line)
  }

  /** To be called with each status. `fresh` has the lines since the previous one. */
  take(): { readonly all: readonly LogLine[]; readonly fresh: readonly LogLine[] } {
    const fresh = this.#lines.slice(this.#seen)
    if (fresh.length > 0) this.#lines = this.#lines.slice(-linesMax)
    this.#seen = this.#lines.length
    return { all: this.#lines, fresh }
  }
}

/** The line that was logged with each event. Equal events get their lines in order. */
export function linesOfEvents(
  events: readonly { readonly kind: string; readonly subject: string }[],
  fresh: readonly LogLine[],
): readonly (LogLine | undefined)[] {
  const left = [...fresh]
  // From the end, because a status keeps only the latest events.
  const lines = events.toReversed().map(({ kind, subject }) => {
    const index = left.findLastIndex(({ event, fields }) => event === kind && fields.subject === subject)
    return index < 0 ? undefined : left.splice(index, 1)[0]
  })
  return lines.toReversed()
}

/** Undefined for a change on another node, which this one does not log. */
export function lineOfChange(
  { what, subject, to, more }: Transition,
  fresh: readonly LogLine[],
  self: string,
): LogLine | undefined {
  if (what === "view")
    return to === "none"
      ? fresh.find(({ event }) => event === "gather")
      : fresh.findLast(({ event, fields }) => event === "view-installed" && fields.ring === to)
  if (what !== "service" || (more.OWNER !== self && more.OWNER !== "")) return undefined
  return fresh.findLast(({ event, fields }) => event === linesOfStates[to] && fields.service === subject)
}
