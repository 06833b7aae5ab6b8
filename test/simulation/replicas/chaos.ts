/** Faults of services with replicas, drawn along with all others: of the instances, and of the network between them. */

import { createRandom, draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { serviceName } from "../../../protocol/units.ts"
import { type ChaosResult, runChaos } from "../faults/chaos.ts"
import type { World } from "../world/world.ts"

const ledger = serviceName("ledger")

/** The file cannot say so for every kind of resource, so the parsed configuration does. */
export function replicated(config: ClusterConfig): ClusterConfig {
  return { ...config, services: config.services.map((each) => ({ ...each, replicas: true as const })) }
}

/** With fewer than one replica in sync, writes wait. */
export function waiting(config: ClusterConfig): ClusterConfig {
  return { ...config, services: config.services.map((each) => ({ ...each, alone: "wait" as const })) }
}

/** Replicas at other sites are in sync too. */
export function everywhere(config: ClusterConfig): ClusterConfig {
  return { ...config, services: config.services.map((each) => ({ ...each, otherSites: "in-sync" as const })) }
}

export interface ReplicaChaos {
  readonly config: ClusterConfig
  readonly seed: number
  readonly faults?: number
  readonly until?: "recovery" | "violation"
  readonly onWorld?: (world: World) => void
}

export function runReplicaChaos({ config, seed, ...rest }: ReplicaChaos): ChaosResult {
  const random = createRandom(seed * 104_729 + 7)
  return runChaos({
    config: replicated(config),
    seed,
    ...rest,
    alongside: (world) => perhapsFail(world, random),
  })
}

function perhapsFail(world: World, random: Random): void {
  const ids = [...world.hosts.keys()]
  const pick = (): number => ids[Math.floor(draw(random) * ids.length)] ?? 1
  const [one, other] = [pick(), pick()]
  const kind = draw(random)
  if (kind < 0.25) {
    world.replicas.cuts.add(`${one}>${other}`)
    world.after(100 + 8_000 * draw(random), () => world.replicas.cuts.delete(`${one}>${other}`))
  } else if (kind < 0.4) world.die(one, ledger)
  else if (kind < 0.5) world.replicas.end(world.host(one), ledger)
  else if (kind < 0.6 && world.host(one).control) {
    world.loseControl(one)
    world.after(1_000 * draw(random), () => {
      if (!world.host(one).control) world.connectControl(one)
    })
  }
}
