/**
 * The part of the configuration that the witness needs, with the witness's names. An operator registers it,
 * or the ring that has changed the configuration.
 */
import type { ClusterConfig } from "./cluster.ts"
import { isTable } from "./errors.ts"
import { fileOf } from "./keys.ts"
import type { Kinds } from "./kind.ts"
import { keysFor } from "./lookup.ts"
import type { Fields, KeyGroup } from "./schema.ts"

export function registrationOf(config: ClusterConfig): object {
  const { timings } = config
  return {
    version: config.version,
    checksum: config.checksum,
    sites: config.sites.map((site) => site.name),
    tickets: config.tickets.map((ticket) => ticket.name),
    nodes: config.nodes.map(({ id, name, site, publicKey, votes }) => {
      return { node: id, name, site, public_key: publicKey, votes }
    }),
    rho: timings.rho,
    voice_ttl_ms: timings.voiceTtl,
    // Each vote of the witness has the same TTL, for the quorum of a site and for a ticket (SPEC M12).
    mandate_ttl_ms: timings.voiceTtl,
    interval_ms: timings.summaryInterval,
  }
}

/** Omits commands, variables and passwords, because the simulator runs no commands. */
export function forSimulation(config: ClusterConfig, kinds: Kinds): object {
  const { fences = [], clones = [], ...rest } = config
  const { groups } = fileOf(kinds)
  return {
    ...withoutSecrets(rest, groups),
    fences: fences.map(({ name, nodes, level }) => ({ name, nodes, level })),
    // In the file, clones are services.
    clones: withoutSecrets({ services: clones }, groups).services,
  }
}

/** A table without its secret keys, and without those of the tables in it. */
function withoutSecrets(table: Fields, groups: readonly KeyGroup[]): Fields {
  const keys = keysFor(groups, table)
  const shown = Object.entries(table).filter(([field]) => !keys[field]?.isSecret)
  return Object.fromEntries(
    shown.map(([field, value]) => {
      const inner = keys[field]?.value.tables?.groups
      const clean = (each: unknown) => (inner && isTable(each) ? withoutSecrets(each, inner) : each)
      return [field, Array.isArray(value) ? value.map(clean) : clean(value)]
    }),
  )
}
