/**
 * Shows which notifications a set of rules would have sent for recorded events. The real router runs in
 * virtual time. Pure. The command line tool runs this, because a week of events from a busy cluster takes
 * about a second, longer than a Worker's request may run. Incidents are never acknowledged here, so all
 * repeats and escalations appear.
 */
import type { WallTime } from "../../../../protocol/units.ts"
import { wallTime } from "../../../../protocol/units.ts"
import { type Evidence, isOutdatedBy, noEvidence } from "../evidence.ts"
import type { RoutingContext } from "../groups.ts"
import type { PlacedEvent } from "../incident.ts"
import type { Notification } from "../notification.ts"
import { type AlertState, advance, nextAdvance, noAlerts } from "../router.ts"

export interface RecordedEvent extends PlacedEvent {
  readonly recordedAt: WallTime
}

/** More notifications would take too long to compute and to read. */
export const notificationsMax = 20_000

export function rehearse(
  events: readonly RecordedEvent[],
  circumstances: RoutingContext,
  until: WallTime,
): readonly Notification[] {
  const sent: Notification[] = []
  const past: PlacedEvent[] = []
  const evidence: Evidence = { ...noEvidence, isOutdated: (event) => isOutdatedBy(event, past) }
  let state: AlertState = noAlerts
  const apply = (signals: readonly PlacedEvent[], now: WallTime): void => {
    const { cluster } = circumstances
    const placed = signals.map((event) => ({ event, cluster }))
    past.push(...signals)
    const advanced = advance(state, placed, { ...circumstances, evidence }, now)
    state = advanced.state
    sent.push(...advanced.notifications)
  }
  const pass = (end: WallTime): void => {
    for (let next = nextAdvance(state); next !== undefined && next <= end;) {
      apply([], next)
      const following = nextAdvance(state)
      // Time must advance, because everything that is due at `next` was just done.
      next = following !== undefined && following <= next ? wallTime(next + 1_000) : following
      if (sent.length >= notificationsMax) return
    }
  }
  for (const event of events) {
    pass(event.recordedAt)
    apply([event], event.recordedAt)
    if (sent.length >= notificationsMax) break
  }
  pass(until)
  return sent.slice(0, notificationsMax)
}
