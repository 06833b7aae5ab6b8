/**
 * Closes what is open at a receiver that was removed or now leads somewhere else (SPEC A19). Pure. Its old
 * settings stay under another name, as a *former receiver*, until the resolutions are delivered or abandoned.
 */
import type { WallTime } from "../../../../protocol/units.ts"
import type { Group } from "../groups.ts"
import type { Notification, NotifiedIncident } from "../notification.ts"
import { destinationOf, type Receiver } from "../receivers/receiver.ts"
import { post } from "./outbox.ts"
import { type Changed, type Outbox, type QueuedNotification, withChanges } from "./state.ts"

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

/** Whether a receiver has an open group or a notification that waits. */
export function isInUse(outbox: Outbox, groups: readonly Group[], receiver: string): boolean {
  return openGroups(groups, receiver).length > 0 || pendingOf(outbox, receiver).length > 0
}

interface Closing {
  readonly receiver: string
  readonly former: string
  readonly groups: readonly Group[]
  readonly cluster: string
  /** Both by dedup key. */
  readonly lastDelivered: (key: string) => Notification | undefined
  readonly reference: (key: string) => string | undefined
  readonly now: WallTime
}

/**
 * Resolves at `former` what was delivered to `receiver`. `closed` has the groups that must be routed again.
 * Notifications that wait for the first delivery of their group stay, and use the new settings.
 */
export function closeAt(outbox: Outbox, how: Closing): Changed & { readonly closed: readonly Group[] } {
  const { receiver, former, now } = how
  const keyOf = ({ lead }: Group): string => `${how.cluster}:${lead}`
  const groups = openGroups(how.groups, receiver)
  const pending = pendingOf(outbox, receiver)
  const waiting = new Set(pending.map(({ notification }) => notification.dedupKey))
  const changed: QueuedNotification[] = []
  for (const key of new Set([...groups.map(keyOf), ...waiting])) {
    const last = how.lastDelivered(key)
    if (last === undefined || last.action === "resolve") continue
    waiting.delete(key)
    for (const queued of pending.filter(({ notification }) => notification.dedupKey === key))
      changed.push({ ...queued, state: "dropped", reason: "the receiver was replaced or removed" })
    for (const queued of post(outbox, resolution(last, former, now), now).changed)
      changed.push({ ...queued, reference: how.reference(key) })
  }
  return { ...withChanges(outbox, changed), closed: groups.filter((group) => !waiting.has(keyOf(group))) }
}

function openGroups(groups: readonly Group[], receiver: string): readonly Group[] {
  return groups.filter((group) => group.receiver === receiver && group.toldAt !== undefined)
}

function pendingOf({ pending }: Outbox, receiver: string): readonly QueuedNotification[] {
  return [...pending.values()].filter(({ notification }) => notification.receiver === receiver)
}

/** The resolution of `last` for the former receiver. Its text does not claim that the problem has ended. */
function resolution(last: Notification, former: string, now: WallTime): Notification {
  const closed = (incident: NotifiedIncident): NotifiedIncident =>
    incident.phase === "resolved"
      ? incident
      : {
          ...incident,
          phase: "resolved",
          resolvedAt: now,
          closure: "rerouted",
          impact: undefined,
          title: `no longer reported here: ${incident.title}`,
          detail: "This receiver was replaced or removed. The incident may still be open at the witness.",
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
