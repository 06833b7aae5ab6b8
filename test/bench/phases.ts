/** Failover time by phase, from the successor's trace: detection, new membership, quorum, service start. */
import { readFileSync } from "node:fs"

/** Milliseconds from the kill. */
export interface PhaseTimes {
  readonly gather: number | undefined
  readonly view: number | undefined
  readonly voice: number | undefined
  readonly start: number | undefined
  readonly write: number
}

export const phaseTitles = {
  gather: "noticed",
  view: "new membership",
  voice: "quorum",
  start: "start ordered",
  write: "first answer",
} as const

interface TraceLine {
  readonly t_ns: string
  readonly effects?: readonly { readonly kind: string; readonly event?: string }[]
}

interface ClockLine {
  readonly t_ns?: string
  readonly clock?: { readonly monotonic_ns: string }
}

export function phasesSince(traceFile: string, killed: number, write: number): PhaseTimes {
  const lines = readFileSync(traceFile, "utf8").trimEnd().split("\n").slice(-linesMax)
  let behind = 0
  const first = (event: string): number | undefined => {
    for (const text of lines) {
      // `killed` and `write` are readings of CLOCK_MONOTONIC. Times in the trace are readings of the raw clock.
      const clock: ClockLine = text.includes('"clock":{') ? JSON.parse(text) : {}
      if (clock.clock !== undefined) behind = Number(clock.clock.monotonic_ns) - Number(clock.t_ns)
      if (!text.includes(`"event":"${event}"`)) continue
      const line: TraceLine = JSON.parse(text)
      const at = (Number(line.t_ns) + behind) / 1e6
      if (at >= killed && line.effects?.some((effect) => effect.kind === "log" && effect.event === event))
        return at - killed
    }
    return undefined
  }
  return {
    gather: first("gather"),
    view: first("view-installed"),
    voice: first("voice-granted"),
    start: first("service-starting"),
    write: write - killed,
  }
}

/** More than a takeover and what is waited afterwards can have. */
const linesMax = 2_000
