/**
 * Direct paging: while the witness cannot be reached, a node itself sends alerts about the events that its
 * core reports and the problems that its status shows. Pure.
 *
 * It uses the same router, outbox and ids as the witness, so a paging service merges what both send.
 *
 *   reachable -- the witness is unreachable ---> waiting    (it may be back in a moment)
 *   waiting   -- `heldGraceMs` with quorum, `graceMs` without --> paging
 *   waiting, paging -- the witness is back ----> reachable
 *
 * A site with quorum pages first. A site without quorum waits longer, because the other site is probably
 * reporting the same events. When the witness is back, it receives all queued events and continues with the
 * same ids. It takes over everything that has not been delivered yet, but this node still resolves the
 * incidents that it announced. A cluster without a witness always pages from its nodes.
 */

import { receiverIn } from "../../protocol/released-texts.ts"
import { earliest, type WallTime, wallTime } from "../../protocol/units.ts"
import type { Group, RoutingContext } from "../../worker/portable/alerts/groups.ts"
import type { PlacedEvent } from "../../worker/portable/alerts/incident.ts"
import { newEvent } from "../../worker/portable/alerts/new-event.ts"
import type { Notification, Outcome } from "../../worker/portable/alerts/notification.ts"
import { replaceReceivers } from "../../worker/portable/alerts/outbox/failures.ts"
import { closeAt, isInUse, movedAway } from "../../worker/portable/alerts/outbox/former.ts"
import {
  type Attempt,
  type AttemptResult,
  begin,
  drop,
  nextBegin,
  post,
  type SendContext,
  settle,
} from "../../worker/portable/alerts/outbox/outbox.ts"
import {
  type Changed,
  conversationOf,
  emptyOutbox,
  formerName,
  type Outbox,
  openConversations,
} from "../../worker/portable/alerts/outbox/state.ts"
import { type Receiver, traitsOf } from "../../worker/portable/alerts/receivers/receiver.ts"
import {
  type AlertState,
  advance,
  nextAdvance,
  noAlerts,
  reroute,
} from "../../worker/portable/alerts/router.ts"
import {
  isOwnEnd,
  isRelayed,
  referenced,
  remembered,
  staysHere,
  withDelivery,
  without,
} from "./conversations.ts"
import { longestWaitMs } from "./lasting.ts"
import { type DirectListing, evidenceOf } from "./listing.ts"
import { withLaterWitnessPage } from "./lost-witness.ts"
import type { SharedPage } from "./shared/pages.ts"
import type { PageWatch } from "./shared/stand-in.ts"

export interface Pager {
  readonly mode: "reachable" | "waiting" | "paging"
  /** No status has been observed yet. */
  readonly isNew: boolean
  /** When the witness became unreachable. Only valid while it is unreachable. */
  readonly awaySince: WallTime
  /** Recent events, with the time at which they were seen and whether the router has them. */
  readonly seen: ReadonlyMap<string, PendingEvent>
  readonly alerts: AlertState
  readonly outbox: Outbox
  /** By conversation: the id that the receiving service assigned. */
  readonly references: ReadonlyMap<string, string>
  /** Conversations whose first notification was sent from here, each with its latest one. */
  readonly announced: ReadonlyMap<string, Notification>
  /** Old settings that still have resolutions to deliver. */
  readonly former: readonly Receiver[]
  /** The direct pages of the whole site, and by id what this node has seen of them (`shared/`). */
  readonly pages: readonly SharedPage[]
  readonly watches: ReadonlyMap<string, PageWatch>
  /** When the witness was last unreachable, or else when the pager started. */
  readonly awayAt: WallTime
  readonly startedAt: WallTime
}

interface PendingEvent {
  readonly event: PlacedEvent
  readonly at: WallTime
  readonly isTaken: boolean
}

/** The part of the node's status that the pager reads. */
export interface Observation {
  readonly witness: "none" | "reachable" | "away"
  /** The coordinator has not tried the witness yet. That neither begins nor ends an outage. */
  readonly isWitnessUntried?: boolean
  readonly hasVoice: boolean
  /** Events that report what works now, such as a member that is up. */
  readonly recoveries: readonly PlacedEvent[]
  /** The newest events that this node reported, oldest first. */
  readonly events: readonly PlacedEvent[]
  /** Events of any member that the witness has not stored, however old they are (SPEC A21). */
  readonly unstored?: readonly PlacedEvent[]
  readonly listed?: DirectListing
  readonly ring?: { readonly self: string; readonly members: readonly string[] }
  /** The witness takes this machine for a removed node, a restored one, or a copy. */
  readonly isMachineRefused?: boolean
  /** Another member pages that the witness is unreachable. */
  readonly leavesWitnessToPeer?: boolean
}

/**
 * Grace period in ms, longer than a restart or redeployment of the witness. Including the router's own wait,
 * the first page is sent after 25 s.
 */
export const heldGraceMs = 15_000
/** Without quorum. The first page must still be sent within the minute of SPEC A23. */
export const graceMs = 40_000
/** In ms. An event reported this long before the witness became unreachable may not have reached it. */
export const overlapMs = 30_000
/** In ms. A witness that is reachable all this time has paged a problem that lasts. */
export const pagedByWitnessMs = longestWaitMs + overlapMs
/** Twice the number of events in a status. */
const seenMax = 300
/** Maximum number of queued notifications. Older ones are dropped. */
const pendingMax = 200

const longAgo = wallTime(0)

export const idlePager: Pager = {
  mode: "reachable",
  isNew: true,
  awaySince: longAgo,
  seen: new Map(),
  alerts: noAlerts,
  outbox: emptyOutbox,
  references: new Map(),
  announced: new Map(),
  former: [],
  pages: [],
  watches: new Map(),
  awayAt: longAgo,
  startedAt: longAgo,
}

/** The rules of this node, and the cluster's name. */
export type Setting = Pick<RoutingContext, "rules" | "cluster">

/** Brings the pager up to `now` with a new status of the node. */
export function observe(
  before: Pager,
  observation: Observation,
  { rules: given, cluster }: Setting,
  now: WallTime,
): Pager {
  const rules = observation.leavesWitnessToPeer ? withLaterWitnessPage(given) : given
  const { mode, awaySince } = modeAfter(before, observation, now)
  const leaves = mode === "reachable" && before.mode !== "reachable"
  const pager: Pager = {
    ...(leaves ? handedOver(before, cluster) : before),
    mode,
    awaySince,
    awayAt: before.isNew || before.mode !== "reachable" ? now : before.awayAt,
    startedAt: before.isNew ? now : before.startedAt,
    isNew: false,
    seen: withSeen(before, observation, now),
  }
  // Do nothing during the grace period, because the witness may be back in a moment.
  if (mode === "waiting") return pager
  const known = (mode === "reachable" ? now : awaySince) - overlapMs
  const open = [...pager.seen.values()].filter(({ isTaken }) => !isTaken)
  const old = open.filter(({ at }) => at < known).map(({ event }) => event)
  const fresh = open.filter(({ at }) => at >= known).map(({ event }) => event)
  const evidence = evidenceOf(observation.listed, mode === "paging" ? "toPage" : "atWitness", now)
  const bare: RoutingContext = { cluster, rules, silences: [], publicUrl: undefined }
  const circumstances = { ...bare, evidence }
  const silent = { ...(mode === "paging" ? bare : circumstances), rules: { ...rules, receiver: [] } }
  const follow = (state: AlertState, events: readonly PlacedEvent[], where: RoutingContext) =>
    advance(
      state,
      events.map((event) => ({ event, cluster })),
      where,
      now,
    )
  // Events that the witness has certainly received go through the router without notifications, so that the
  // node and the witness track a flapping incident identically.
  if (mode === "reachable") {
    const { state, notifications } = follow(
      pager.alerts,
      [...old, ...recoveries(pager.alerts, observation), ...receiversLeft(pager.alerts, now)],
      silent,
    )
    const ends = notifications.filter((each) => isOwnEnd(pager, each))
    return withAlerts({ ...pager, seen: taken(pager.seen, old) }, state, ends, now)
  }
  // Skipped without old events, because pending incidents would open here without a notification.
  const followed =
    old.length === 0 ? { state: pager.alerts, notifications: [] } : follow(pager.alerts, old, silent)
  const ends = followed.notifications.filter((each) => isOwnEnd(pager, each))
  const news = [...fresh, ...recoveries(followed.state, observation)]
  const { state, notifications } = follow(followed.state, news, circumstances)
  return withAlerts(
    { ...pager, seen: taken(pager.seen, [...old, ...fresh]) },
    state,
    [...ends, ...notifications],
    now,
  )
}

/** Switches to new receivers after the rules file has changed, and resolves what is open at the old ones. */
export function withReceivers(
  pager: Pager,
  previous: readonly Receiver[],
  receivers: readonly Receiver[],
  { setting, now }: { readonly setting: Setting; readonly now: WallTime },
): Pager {
  const replaced = changed(pager, replaceReceivers(pager.outbox, previous, receivers, now), setting, now)
  return movedAway(previous, receivers).reduce((each, old) => withFormer(each, old, setting, now), replaced)
}

function withFormer(pager: Pager, old: Receiver, { rules, cluster }: Setting, now: WallTime): Pager {
  const groups = [...pager.alerts.groups.values()]
  if (!isInUse(pager.outbox, groups, old.name)) return pager
  const name = formerName(old.name, now)
  const { outbox, closed } = closeAt(pager.outbox, {
    receiver: old.name,
    former: name,
    groups,
    cluster,
    now,
    lastDelivered: (key) => pager.announced.get(`${old.name} ${key}`),
    reference: () => undefined,
  })
  const renamed = <Value>(all: ReadonlyMap<string, Value>): ReadonlyMap<string, Value> =>
    new Map(
      [...all].map(([key, value]) => [
        key.startsWith(`${old.name} `) ? key.replace(old.name, name) : key,
        value,
      ]),
    )
  const former = [...pager.former, { ...old, name }]
  const next = {
    ...pager,
    outbox,
    former,
    announced: renamed(pager.announced),
    references: renamed(pager.references),
  }
  const circumstances: RoutingContext = { cluster, rules, silences: [], publicUrl: undefined }
  const carried = (group: Group): Group | undefined => (closed.includes(group) ? undefined : group)
  // Unless the node is paging, the witness reports what is still open.
  if (pager.mode !== "paging") {
    const kept = new Map([...pager.alerts.groups].filter(([, group]) => carried(group) !== undefined))
    return { ...next, alerts: { ...pager.alerts, groups: kept } }
  }
  const { state, notifications } = reroute(pager.alerts, circumstances, now, carried)
  return withAlerts(next, state, notifications, now)
}

/** When `observe` or `takeDue` next has work to do, even without new events. */
export function nextDue(
  pager: Pager,
  receivers: readonly Receiver[],
  { cluster }: Setting,
  now: WallTime,
): WallTime | undefined {
  const context = sendContext(pager, receivers, cluster, now)
  return earliest(nextBegin(pager.outbox, context), nextAdvance(pager.alerts))
}

/** Returns the attempts to make now. */
export function takeDue(
  pager: Pager,
  receivers: readonly Receiver[],
  setting: Setting,
  now: WallTime,
): {
  readonly pager: Pager
  readonly due: readonly (Attempt & { readonly receiver: Receiver })[]
} {
  const context = sendContext(pager, receivers, setting.cluster, now)
  const begun = begin(pager.outbox, context, Number.POSITIVE_INFINITY)
  const due = begun.attempts.flatMap((attempt) => {
    const receiver = [...receivers, ...pager.former].find(
      ({ name }) => name === attempt.queued.notification.receiver,
    )
    return receiver === undefined ? [] : [{ ...attempt, receiver }]
  })
  const former = pager.former.filter(({ name }) => isInUse(begun.outbox, [], name))
  return { pager: changed({ ...pager, former }, begun, setting, now), due }
}

/** `outcome` is undefined if the service has no request for this notification. */
export type Result = Omit<AttemptResult, "outcome"> & { readonly outcome: Outcome | undefined }

/** Records the result of an attempt. After `given-up` it is not tried again. */
export function settled(
  before: Pager,
  attempt: Attempt & { readonly receiver: Receiver },
  { outcome, ...made }: Result,
  setting: Setting,
): { readonly pager: Pager; readonly ending: "told" | "again" | "given-up" | "not-told" } {
  const { notification, id } = attempt.queued
  const { now } = made
  if (outcome === undefined) {
    const { outbox } = drop(before.outbox, attempt, "the service does not support it")
    const rest = { ...before, outbox }
    return {
      pager: notification.action === "resolve" ? withDelivery(rest, notification, now) : rest,
      ending: "not-told",
    }
  }
  const after = settle(before.outbox, attempt, traitsOf(attempt.receiver), { ...made, outcome })
  const pager = changed(referenced(before, notification, outcome), after, setting, now)
  if (outcome.kind === "delivered")
    return { pager: remembered(withDelivery(pager, notification, now), notification), ending: "told" }
  if (!pager.outbox.pending.has(id)) return { pager, ending: "given-up" }
  if (pager.mode !== "reachable" || staysHere(pager, notification)) return { pager, ending: "again" }
  // The witness came back meanwhile, so the notification is left to it.
  return { pager: { ...pager, outbox: without(pager.outbox, [id]) }, ending: "not-told" }
}

function sendContext(
  { mode, alerts, former, announced }: Pager,
  receivers: readonly Receiver[],
  cluster: string,
  now: WallTime,
): SendContext {
  const relayed = [...announced.values()].filter(isRelayed).map(conversationOf)
  return {
    receivers: new Map([...receivers, ...former].map((receiver) => [receiver.name, traitsOf(receiver)])),
    // The witness sends reminders itself.
    open: new Set(
      mode === "paging" ? [...openConversations(alerts.groups.values(), cluster), ...relayed] : [],
    ),
    // A node has no connection limit, and each receiver gets one attempt at a time.
    connections: Number.POSITIVE_INFINITY,
    connectionsForFailing: Number.POSITIVE_INFINITY,
    now,
  }
}

/** Applies an outbox change. As on the witness, a failing receiver is reported to the other receivers. */
function changed(pager: Pager, { outbox, events }: Changed, setting: Setting, now: WallTime): Pager {
  const next = { ...pager, outbox }
  if (events.length === 0 || pager.mode !== "paging") return next
  const { cluster, rules } = setting
  const signals = events.map((event) => ({ event, cluster }))
  const circumstances: RoutingContext = { cluster, rules, silences: [], publicUrl: undefined }
  const { state, notifications } = advance(next.alerts, signals, circumstances, now)
  return withAlerts(next, state, notifications, now)
}

function withAlerts(
  pager: Pager,
  alerts: AlertState,
  notifications: readonly Notification[],
  now: WallTime,
): Pager {
  const { outbox } = notifications.reduce((each, notification) => post(each.outbox, notification, now), {
    outbox: pager.outbox,
  })
  const surplus = [...outbox.pending.keys()].slice(0, -pendingMax)
  return { ...pager, alerts, outbox: surplus.length === 0 ? outbox : without(outbox, surplus) }
}

function taken(seen: Pager["seen"], events: readonly PlacedEvent[]): Pager["seen"] {
  if (events.length === 0) return seen
  const ids = new Set(events.map(({ id }) => id))
  return new Map(
    [...seen].map(([id, each]) => [id, ids.has(id) ? { ...each, isTaken: true } : each] as const),
  )
}

function modeAfter(
  { mode, awaySince }: Pager,
  { witness, isWitnessUntried, hasVoice }: Observation,
  now: WallTime,
): Pick<Pager, "mode" | "awaySince"> {
  if (witness === "reachable" && (mode === "reachable" || !isWitnessUntried))
    return { mode: "reachable", awaySince: longAgo }
  if (mode === "paging") return { mode, awaySince }
  const since = mode === "reachable" ? now : awaySince
  const grace = witness === "none" ? 0 : hasVoice ? heldGraceMs : graceMs
  return { mode: now - since < grace ? "waiting" : "paging", awaySince: since }
}

function withSeen(
  { seen, isNew }: Pager,
  { events, unstored = [] }: Observation,
  now: WallTime,
): Pager["seen"] {
  const fresh = events.filter(({ id }) => !seen.has(id))
  if (fresh.length === 0 && unstored.length === 0) return seen
  // A control process that has just started also sees old events, which the previous one has handled.
  const seenAt = ({ at }: PlacedEvent): WallTime => (isNew && at < now ? at : now)
  const added = fresh.map((event) => [event.id, { event, at: seenAt(event), isTaken: false }] as const)
  const all = new Map<string, PendingEvent>([...seen, ...added])
  for (const event of unstored)
    if (!all.get(event.id)?.isTaken) all.set(event.id, { event, at: now, isTaken: false })
  // An event that is still in the status would be taken again if it were forgotten.
  const shown = new Set([...events, ...unstored].map(({ id }) => id))
  return new Map([...all].filter(([id], index) => index >= all.size - seenMax || shown.has(id)))
}

/**
 * Events that resolve open incidents. A receiver that was notified of an incident must also be notified of
 * its end, even if another node reported the end. As on the witness, a healthy component resolves the
 * incident about it.
 */
function recoveries({ incidents }: AlertState, observation: Observation): readonly PlacedEvent[] {
  const waits = [...incidents.values()].some(({ phase }) => phase === "open" || phase === "pending")
  return waits ? observation.recoveries : []
}

/** Resolves the incidents about receivers, because the witness monitors them again. */
function receiversLeft({ incidents }: AlertState, now: WallTime): readonly PlacedEvent[] {
  return [...incidents.values()].flatMap(({ id, kind, phase, subject }) => {
    if (kind !== "receiver-failing" || phase !== "open") return []
    const name = receiverIn(subject)
    return [newEvent("receiver-works", `left:${id}`, { subject: name, at: now, detail: "" })]
  })
}

/**
 * Keeps the incidents that were announced here, or are being announced, until they end. All others belong to
 * the witness.
 */
function handedOver(pager: Pager, cluster: string): Pager {
  const { incidents, groups } = pager.alerts
  const sending = [...pager.outbox.underWay.values()].map(({ id }) => id)
  const pending = [...pager.outbox.pending].filter(([id, { notification }]) => {
    return sending.includes(id) || staysHere(pager, notification)
  })
  const waiting = pending.map(([, { notification }]) => conversationOf(notification))
  const own = new Set([...pager.announced.keys(), ...waiting])
  const kept = [...groups].filter(([, { receiver, lead }]) => own.has(`${receiver} ${cluster}:${lead}`))
  const limits = [...pager.outbox.limits].map(([name, limit]) => {
    return [name, { ...limit, isReported: false }] as const
  })
  const outbox = {
    ...pager.outbox,
    pending: new Map(pending),
    limits: new Map(limits),
    reminders: new Map(),
  }
  return { ...pager, alerts: { incidents, groups: new Map(kept) }, outbox }
}
