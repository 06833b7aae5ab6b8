/**
 * Closes what is open at a receiver that was removed or now leads somewhere else (SPEC A19). Pure. Its old
 * settings stay under another name, as a *former receiver*, until the resolutions are delivered or abandoned.
 */
import type { WallTime } from "../../../protocol/units.ts"
import type { Notification, NotifiedIncident } from "../notification.ts"
import { destinationOf, type Receiver } from "../receivers/receiver.ts"

/** Operators cannot use an underscore in a name. */
const mark = "_old_"

export function formerName(name: string, now: WallTime): string {
  return `${name}${mark}${now.toString(36)}`
}

export function isFormer(name: string): boolean {
  return name.includes(mark)
}

/** The receivers of `previous` whose destination no longer gets notifications under their name. */
export function movedAway(
  previous: readonly Receiver[],
  receivers: readonly Receiver[],
): readonly Receiver[] {
  return previous.filter((old) => {
    const current = receivers.find(({ name }) => name === old.name)
    return current === undefined || destinationOf(current) !== destinationOf(old)
  })
}

/** The resolution of `last` for the former receiver. Its text does not claim that the problem has ended. */
export function closing(last: Notification, former: string, now: WallTime): Notification {
  const closed = (incident: NotifiedIncident): NotifiedIncident =>
    incident.phase === "resolved"
      ? incident
      : {
          ...incident,
          phase: "resolved",
          resolvedAt: now,
          title: `no longer reported here: ${incident.title}`,
          detail: "This receiver was replaced or removed. `quorumbeat alerts list` shows what is still open.",
        }
  const [lead, ...others] = last.incidents
  return {
    ...last,
    id: `${last.dedupKey.slice(-32, -16)}-${former}-resolve`,
    action: "resolve",
    receiver: former,
    incidents: [closed(lead), ...others.map(closed)],
    at: now,
  }
}
