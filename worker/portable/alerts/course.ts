/** How long the condition of an incident lasted, and how the incident ended, as pages state it. Pure. */
import type { WallTime } from "../../../protocol/units.ts"
import type { Incident, PlacedEvent } from "./incident.ts"
import type { NotifiedIncident } from "./notification.ts"

/** An event's time comes from a node's clock. If it is older than this, that clock may well be wrong. */
const trustedAgeMs = 600_000

/** When the condition that `event` reports began. */
export function beginningOf({ at, beganAt }: PlacedEvent, now: WallTime): WallTime {
  return beganAt ?? (at < now && now - at <= trustedAgeMs ? at : now)
}

export function courseOf(incident: Incident): Pick<NotifiedIncident, "beganAt" | "lasted" | "closure"> {
  const { phase, beganAt, closure } = incident
  if (phase === "resolved" && closure !== undefined) return { beganAt, closure }
  return { beganAt, lasted: phase === "resolved" || phase === "clearing" ? lastedOf(incident) : undefined }
}

function lastedOf({ beganAt, endedAt, openedAt, beginnings }: Incident): NotifiedIncident["lasted"] {
  const lastReportedAt = beginnings.at(-1) ?? 0
  // A condition that was over when it was reported has ended at an unknown time.
  if (beganAt === undefined || endedAt === undefined || endedAt <= lastReportedAt) return undefined
  return { from: beganAt, until: endedAt, isIntermittent: lastReportedAt > (openedAt ?? Infinity) }
}
