/** Finds the receivers of an incident, including those of its escalation steps. Pure. */

import type { EventKind } from "../../../../protocol/events/catalogue.ts"
import { receiverIn } from "../../../../protocol/released-texts.ts"
import { type WallTime, wallTime } from "../../../../protocol/units.ts"
import { type Incident, routedAt } from "../incident.ts"
import { type Label, matchesAll } from "./matchers.ts"
import { type AlertRules, defaultTimings } from "./rules.ts"

/** One receiver of one route or of one of its escalation steps. */
export interface Target {
  readonly receiver: string
  /** Index of the route; -1 for the default route: warnings and worse go to all receivers. */
  readonly route: number
  /** Number of the escalation step; 0 for the route's own receivers. */
  readonly escalation: number
  /** End of `group_wait` or of the escalation step's wait. Nothing is sent earlier. */
  readonly from: WallTime
}

export function isSameStep(a: Target, b: Target): boolean {
  return a.receiver === b.receiver && a.escalation === b.escalation
}

export type Routed =
  | { readonly kind: "targets"; readonly targets: readonly Target[] }
  | { readonly kind: "no-receiver"; readonly reason: string }

/**
 * If none of the routed receivers can be notified, all other receivers are. The failing receiver may be the
 * only intended one, and the incident must still reach an operator.
 */
export function targetsOf(
  incident: Incident,
  rules: AlertRules,
  failing: ReadonlySet<string>,
  now: WallTime,
): Routed {
  const names = rules.receiver.map(({ name }) => name)
  if (names.length === 0) return { kind: "no-receiver", reason: "there is no receiver" }
  const routes = matching(incident, rules)
  if (routes.length === 0) {
    const reason =
      rules.route.length === 0 ? "incidents of severity info are not sent by default" : "no route matches"
    return { kind: "no-receiver", reason }
  }
  const named = routes.flatMap((route) => targetsOfRoute(incident, rules, route, now))
  if (named.length === 0) return { kind: "no-receiver", reason: "its route has no receivers" }
  const targets = named.filter(({ receiver }) => !isAbout(incident, receiver))
  if (targets.some(({ receiver, escalation }) => escalation === 0 && !failing.has(receiver)))
    return { kind: "targets", targets: unique(targets) }
  const route = routes[0] ?? -1
  const from = wallTime(now + timingsOf(route, rules).group_wait)
  const others = names
    .filter((name) => !isAbout(incident, name) && !failing.has(name))
    .map((receiver) => ({ receiver, route, escalation: 0, from }))
  const all = [...targets, ...others]
  if (all.length === 0) return { kind: "no-receiver", reason: "the incident is about the only receiver" }
  return { kind: "targets", targets: unique(all) }
}

/** The receivers that are currently failing. */
export function failingReceivers(incidents: Iterable<Incident>): ReadonlySet<string> {
  const failing = new Set<string>()
  for (const incident of incidents) {
    if (incident.kind === failingKind && incident.phase === "open") failing.add(receiverIn(incident.subject))
  }
  return failing
}

export const failingKind: EventKind = "receiver-failing"

export function timingsOf(
  route: number,
  rules: AlertRules,
): { readonly group_wait: number; readonly group_interval: number; readonly repeat_interval: number } {
  const own = rules.route[route]
  return {
    group_wait: own?.group_wait ?? rules.group_wait ?? defaultTimings.group_wait,
    group_interval: own?.group_interval ?? rules.group_interval ?? defaultTimings.group_interval,
    repeat_interval: own?.repeat_interval ?? rules.repeat_interval ?? defaultTimings.repeat_interval,
  }
}

export function groupLabels(route: number, rules: AlertRules): readonly Label[] {
  return rules.route[route]?.group_by ?? rules.group_by ?? defaultTimings.group_by
}

/** Indices of the routes that match an incident. */
function matching(incident: Incident, rules: AlertRules): readonly number[] {
  if (rules.route.length === 0) return incident.severity === "info" ? [] : [-1]
  const indices: number[] = []
  for (const [index, route] of rules.route.entries()) {
    if (!matchesAll(route.match, incident.labels)) continue
    indices.push(index)
    if (!route.continue) break
  }
  return indices
}

function targetsOfRoute(
  incident: Incident,
  rules: AlertRules,
  index: number,
  now: WallTime,
): readonly Target[] {
  const route = rules.route[index]
  const receivers = route?.receivers ?? rules.receiver.map(({ name }) => name)
  const from = wallTime(now + timingsOf(index, rules).group_wait)
  const steps = rules.escalation.find(({ name }) => name === route?.escalation)?.step ?? []
  return [
    ...receivers.map((receiver) => ({ receiver, route: index, escalation: 0, from })),
    ...steps.flatMap(({ after, receivers: named }, step) => {
      const at = wallTime(Math.max(routedAt(incident) ?? now, incident.plannedUntil ?? 0) + after)
      return named.map((receiver) => ({ receiver, route: index, escalation: step + 1, from: at }))
    }),
  ]
}

/** Whether an incident is about this receiver, which then cannot get the notification. */
function isAbout({ kind, subject }: Incident, receiver: string): boolean {
  return (kind === failingKind || kind === "delivery-failed") && subject === `receiver ${receiver}`
}

/** Removes duplicates. With `continue` two routes can name the same receiver. */
function unique(targets: readonly Target[]): readonly Target[] {
  const seen = new Set<string>()
  return targets.filter(({ receiver, escalation }) => {
    const key = `${receiver} ${escalation}`
    if (seen.has(key)) return false
    seen.add(key)
    return true
  })
}
