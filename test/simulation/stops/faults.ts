/** For a random run: a service of two resources that needs another one, and stops that go wrong. */
import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import { stopTroubles } from "../../../node-agent/simulation/control/resources.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { resource, service } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { readTables, type Tables } from "../faults/documents.ts"
import type { World } from "../world/world.ts"

const resources = ["cache", "writer"]

/** The same cluster with a shop that needs its first service. */
export function withDependent(plain: Tables): { config: ClusterConfig; tables: Tables } {
  const services = plain.service as readonly Tables[]
  const { name, ticket } = services[0] ?? {}
  const keys = { ...selfLease, after: [name], only_with: [name], ...(ticket !== undefined && { ticket }) }
  const shop = service("shop", { ...keys, resource: resources.map((each) => resource(each)) })
  const tables = { ...plain, service: [...services, shop] }
  const config = readTables(tables)
  if (config === undefined) throw new Error("expected a valid configuration")
  return { config, tables }
}

export function upsetStops(world: World, random: Random): void {
  const pick = <T>(from: readonly T[]) => from[Math.floor(draw(random) * from.length)]
  const { troubles } = world.services.resources
  const trouble = pick([...stopTroubles, undefined, undefined])
  if (trouble === undefined) troubles.clear()
  else troubles.set(`${world.active("shop")[0]}:shop:${pick(resources)}`, trouble)
}
