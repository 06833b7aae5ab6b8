/** The alert rules for their page. Of a receiver's settings, only the name of its server is passed on. */
import { formatMatcher } from "../../portable/alerts/rules/matchers.ts"
import { groupLabels, timingsOf } from "../../portable/alerts/rules/routes.ts"
import type { AlertRules } from "../../portable/alerts/rules/rules.ts"
import type { ShownRules } from "../../portable/dashboard/pages/rules.ts"

/** The answer to `show-rules`. */
interface StoredRules {
  readonly rules: Omit<AlertRules, "receiver">
  readonly receivers: readonly {
    readonly name: string
    readonly kind: string
    readonly url?: string
    readonly failing?: string
  }[]
  readonly heartbeat?: ShownRules["heartbeat"]
}

export function shownRules({ rules: stored, receivers, heartbeat }: StoredRules): ShownRules {
  const rules = { ...stored, receiver: receivers }
  const routeAt = (index: number): ShownRules["routes"][number] => {
    const route = rules.route[index]
    return {
      match: route?.match.map(formatMatcher) ?? ['severity!="info"'],
      receivers: route?.receivers ?? receivers.map(({ name }) => name),
      continues: route?.continue ?? false,
      steps: rules.escalation.find(({ name }) => name === route?.escalation)?.step ?? [],
      active: route?.active,
      muted: route?.muted,
      groupBy: groupLabels(index, rules),
      ...timingsOf(index, rules),
    }
  }
  const isDefaultRoute = rules.route.length === 0
  return {
    receivers: receivers.map(({ name, kind, url = "", failing }) => {
      return { name, kind, host: URL.canParse(url) ? new URL(url).host : undefined, failing }
    }),
    routes: isDefaultRoute ? [routeAt(-1)] : rules.route.map((_, index) => routeAt(index)),
    isDefaultRoute,
    inhibitions: rules.inhibit.map(({ source, target, equal }) => {
      return { source: source.map(formatMatcher), target: target.map(formatMatcher), equal }
    }),
    times: rules.time,
    kinds: Object.entries(rules.kind).map(([name, settings]) => ({ name, ...settings })),
    heartbeat,
  }
}
