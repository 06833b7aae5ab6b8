import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { ServiceName } from "../../../../protocol/units.ts"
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
    for (const other of directFollowers(config.services, leader.name))
      if (!group.has(other) && isWanted(other)) group.add(other)
  return [...group]
}

type Services = readonly ServiceConfig[]

/** A cache, because every placement needs the followers of each service for each member. */
const knownFollowers = new WeakMap<Services, Map<ServiceName, Services>>()

function directFollowers(services: Services, leader: ServiceName): Services {
  const known = knownFollowers.get(services) ?? new Map<ServiceName, Services>()
  const cached = known.get(leader)
  if (cached !== undefined) return cached
  const followers = services.filter(({ onlyWith }) => onlyWith?.includes(leader))
  knownFollowers.set(services, known.set(leader, followers))
  return followers
}
