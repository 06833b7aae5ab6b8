/** Takes one receiver out of the rules that are in use, for `quorumbeat alerts remove`. Pure. */
import { err, ok, type Result } from "../../../../protocol/result.ts"
import type { Group } from "../groups.ts"
import { onRoute } from "./addition.ts"
import type { AlertRules, Route } from "./rules.ts"

export interface Removal {
  readonly rules: AlertRules
  /** Adapts an open group to the remaining routes. */
  readonly moved: (group: Group) => Group
}

/**
 * Routes that only add this receiver go with it. The removal is refused if another route or an escalation
 * step would notify nobody, because the operator would take the remaining receivers for a fallback.
 */
export function removeReceiver(rules: AlertRules, name: string): Result<Removal, string> {
  const isOnly = ({ receivers }: Pick<Route, "receivers">): boolean =>
    receivers.length > 0 && receivers.every((each) => each === name)
  const without = <Part extends Pick<Route, "receivers">>(part: Part): Part => ({
    ...part,
    receivers: part.receivers.filter((each) => each !== name),
  })
  const shared = rules.route.filter(
    (each) => !isOnly(each) || !each.continue || each.escalation !== undefined,
  )
  // Without any route, the other receivers would get every incident.
  const kept = shared.length > 0 ? shared : rules.route
  const receiver = rules.receiver.filter((each) => each.name !== name)
  const [emptied] = [
    ...kept.filter(isOnly).map((each) => `route[${rules.route.indexOf(each)}]`),
    ...rules.escalation
      .filter(({ step }) => step.some(isOnly))
      .map((each) => `a step of escalation ${each.name}`),
  ]
  if (emptied !== undefined && receiver.length > 0)
    return err(
      `${emptied} has no other receiver; replace ${name} with \`quorumbeat alerts add KIND URL-OR-KEY --name ${name}\`, or apply a file with new rules`,
    )
  const escalation = rules.escalation.map((each) => ({ ...each, step: each.step.map(without) }))
  const indices = rules.route.map((each) => kept.indexOf(each))
  return ok({
    rules: { ...rules, receiver, route: kept.map(without), escalation },
    moved: (group) => onRoute(group, indices[group.route] ?? -1),
  })
}
