import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { ServiceState } from "../state.ts"

/** The service, and those that should run and that go where it goes (`only_with`). */
export function withFollowers(
  { config, ordered }: ServiceState,
  service: ServiceConfig,
): readonly ServiceConfig[] {
  const group = new Set([service])
  const isWanted = ({ name }: ServiceConfig) =>
    ordered.services.some((record) => record.service === name && record.wanted === "running")
  for (const leader of group)
    for (const other of config.services)
      if (other.onlyWith?.includes(leader.name) && isWanted(other)) group.add(other)
  return [...group]
}
