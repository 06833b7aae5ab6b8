/**
 * The part of the configuration that the witness needs, with the witness's names. An operator registers it,
 * or the ring that has changed the configuration.
 */
import type { ClusterConfig } from "./cluster.ts"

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
