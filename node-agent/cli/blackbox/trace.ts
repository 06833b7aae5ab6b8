/** A flight record as the lines that `quorumbeat agent --trace` writes. */
import { type Instant, instant, wallTime } from "../../../protocol/units.ts"
import type { FlightRecord } from "../../host/flight/record.ts"
import { playSteps } from "../../host/flight/replay.ts"
import { Tracer } from "../../realtime/trace.ts"

export function* recordedTrace({ segments, heading }: FlightRecord): Generator<string> {
  let now: Instant = instant(0)
  const tracer = new Tracer(() => now)
  const clock = { now: () => now, source: "raw" } as const
  let isFirst = true
  for (const segment of segments) {
    for (const { node, recorded, effects } of playSteps(segment)) {
      now = recorded.at
      const wall = wallTime(heading.wall - (heading.monotonic - now))
      // A record has no boot id, so only the wall clock relates it to others.
      if (isFirst) yield* tracer.startLines(node, `record of ${heading.node}`, wall, clock)
      isFirst = false
      if ("done" in effects) yield* tracer.stepLines(node, recorded.event, effects.done, now)
    }
  }
}
