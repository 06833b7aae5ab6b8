/** Adds one receiver to the rules that are in use, for `quorumbeat alerts add`. Pure. */
import { err, ok, type Result } from "../../../../protocol/result.ts"
import type { Group } from "../groups.ts"
import { destinationOf, type Receiver } from "../receivers/receiver.ts"
import type { TargetPolicy } from "../target.ts"
import { type AlertRules, listMax, parseReceiver, type Route, receiversMax } from "./rules.ts"

export interface Addition {
  readonly rules: AlertRules
  readonly receivers: readonly Receiver[]
  readonly receiver: Receiver
  readonly change: "added" | "updated" | "unchanged"
  /** Whether a route was added, because the rules have routes and none of them names a new receiver. */
  readonly isRouted: boolean
}

/**
 * `settings` are those of a `[[receiver]]`. Without a name, they update the receiver with the same
 * destination, or else become a new receiver that is named after its kind. An update keeps the settings that
 * are not given.
 */
export function addReceiver(
  { rules, receivers }: Pick<Addition, "rules" | "receivers">,
  settings: Readonly<Record<string, unknown>>,
  policy: TargetPolicy,
): Result<Addition, readonly string[]> {
  const given = parseReceiver({ name: freeName(String(settings.kind), receivers), ...settings }, policy)
  if (given.kind === "error") return given
  const isSamePlace = (other: Receiver): boolean => destinationOf(other) === destinationOf(given.value)
  const known = receivers.find((each) =>
    "name" in settings ? each.name === settings.name : isSamePlace(each),
  )
  if (known === undefined) return appended({ rules, receivers }, given.value)
  // Credentials are never passed on to another destination.
  const merged = isSamePlace(known) ? parseReceiver({ ...kept(known, settings), ...settings }, policy) : given
  if (merged.kind === "error") return merged
  const receiver = merged.value
  const change = JSON.stringify(receiver) === JSON.stringify(known) ? "unchanged" : "updated"
  const updated = receivers.map((each) => (each === known ? receiver : each))
  return ok({ rules, receivers: updated, receiver, change, isRouted: false })
}

/** A token replaces a user name with its password, and the other way round. */
function kept(known: Receiver, settings: Readonly<Record<string, unknown>>): object {
  const replaced = "token" in settings ? ["username", "password"] : "username" in settings ? ["token"] : []
  return Object.fromEntries(Object.entries(known).filter(([key]) => !replaced.includes(key)))
}

function appended(
  { rules, receivers }: Pick<Addition, "rules" | "receivers">,
  receiver: Receiver,
): Result<Addition, readonly string[]> {
  const { name } = receiver
  if (receivers.length >= receiversMax)
    return err([`there are already ${receiversMax} receivers; remove one`])
  if (rules.route.length >= listMax) return err([`there are already ${listMax} routes; remove one`])
  const isRouted = rules.route.length > 0
  // The route comes first and continues, so that the other routes match what they matched before.
  const match = [{ label: "severity", operator: "!=", value: "info" }] as const
  const own: Route = { match: [...match], receivers: [name], continue: true }
  const route = isRouted ? [own, ...rules.route] : rules.route
  const next = { ...rules, receiver: [...rules.receiver, { name }], route }
  return ok({ rules: next, receivers: [...receivers, receiver], receiver, change: "added", isRouted })
}

/** An open group after a route was put before all others. */
export function behindNewRoute(group: Group): Group {
  return group.route < 0 ? group : onRoute(group, group.route + 1)
}

/** An open group whose route has a new index. Its key starts with that index (`groupKey`). */
export function onRoute(group: Group, route: number): Group {
  return { ...group, route, key: group.key.replace(/^\[\d+/, `[${route}`) }
}

function freeName(kind: string, receivers: readonly Receiver[]): string {
  for (let number = 1; ; number += 1) {
    const name = number === 1 ? kind : `${kind}-${number}`
    if (receivers.every((each) => each.name !== name)) return name
  }
}
