/** Nothing is taken away while something that needs it still runs. It does not use the product's answers. */
import { byHand, type Host } from "../../../../node-agent/simulation/machine.ts"
import type { ServiceName } from "../../../../protocol/units.ts"

type Violated = (rule: string, what: string) => void

/** A copy that was started by hand is exempt, because the agent may not know of it yet. */
export function checkDependents(
  { id, config, running }: Host,
  service: ServiceName,
  violated: Violated,
): void {
  for (const { name, after, onlyWith } of config.services)
    if (after?.includes(service) && onlyWith?.includes(service) && (running.get(name) ?? byHand) !== byHand)
      violated("S38", `node ${id} stops ${service} under ${name}`)
}

export function checkResources(
  { id, config }: Host,
  stop: { service: ServiceName; resource: string; stillRunning: readonly string[] },
  violated: Violated,
): void {
  const resources = config.services.find(({ name }) => name === stop.service)?.resources ?? []
  const programs = resources.filter((each) => "stop" in each).map(({ name }) => name)
  const index = programs.indexOf(stop.resource)
  const above = programs.slice(index + 1).find((name) => stop.stillRunning.includes(name))
  if (index >= 0 && above !== undefined) violated("S34", `node ${id} stops ${stop.resource} under ${above}`)
}
