/** The two comparisons: which systems take part with which settings, and which faults they undergo. */
import { patroni } from "./patroni.ts"
import { pgAutoFailover } from "./pg-auto-failover.ts"
import { quorumbeat } from "./quorumbeat.ts"
import { oneSite, type System, sitesOf } from "./system.ts"
import { type Fault, faultsOfOneSite, faultsOfSites, roundTrip } from "./trials.ts"

export interface Part {
  /** As on the command line. */
  readonly name: string
  readonly title: string
  readonly faults: readonly Fault[]
  readonly entries: readonly Entry[]
  /** The systems take turns in each round, so that one settles while the others are measured. */
  readonly takesTurns: boolean
}

export interface Entry {
  readonly system: System
  /** Faults of each kind, unless the command line says otherwise. */
  readonly repeats: number
}

export function allParts(program: string): readonly Part[] {
  return [partOfOneSite(program), partOfSites(program)]
}

const patroniDefaults = { ttl: 30, loop_wait: 10, retry_timeout: 10, primary_start_timeout: 300 }
/** The least values that its documentation allows. */
const patroniLeast = { ttl: 20, loop_wait: 1, retry_timeout: 3, primary_start_timeout: 0 }

function partOfOneSite(program: string): Part {
  /** The documentation names no least values. With these, a machine is lost after two failed checks. */
  const fast = {
    monitor: {
      health_check_period: 500,
      health_check_timeout: 500,
      health_check_max_retries: 1,
      health_check_retry_delay: 100,
      node_considered_unhealthy_timeout: 2_000,
      primary_demote_timeout: 2_000,
    },
    keeper: { network_partition_timeout: 2, postgresql_restart_failure_max_retries: 1 },
  }
  const layout = oneSite("e1", "e2", "e3")
  const systems = [
    ...(["industrial", "energy"] as const).map((profile) =>
      quorumbeat({
        name: profile,
        title: `Quorumbeat, profile ${profile}`,
        layout: oneSite(),
        profile,
        program,
      }),
    ),
    patroni({ name: "patroni", title: "Patroni, default times", layout, timings: patroniDefaults }),
    patroni({ name: "patroni-fast", title: "Patroni, least times", layout, timings: patroniLeast }),
    pgAutoFailover("pg-auto-failover", "pg_auto_failover, defaults", { monitor: {}, keeper: {} }),
    pgAutoFailover("pg-auto-failover-fast", "pg_auto_failover, short times", fast),
  ]
  return {
    name: "one-site",
    title: "Three machines at one site",
    faults: faultsOfOneSite,
    entries: systems.map((system) => ({ system, repeats: 5 })),
    takesTurns: false,
  }
}

function partOfSites(program: string): Part {
  const ours = (nodes: number, title: string): System =>
    quorumbeat({ name: `sites-${nodes}`, title, layout: sitesOf(nodes), profile: "industrial", program })
  const theirs = patroni({
    name: "patroni-sites",
    title: "Patroni, least times",
    layout: sitesOf(1, "e3"),
    timings: patroniLeast,
    // Patroni waits for a lost replica until PostgreSQL ends its connection, by default after 60 s. One second is the
    // `patience_ms` of Quorumbeat. The others are what Quorumbeat sets.
    parameters: {
      wal_sender_timeout: "1s",
      wal_receiver_timeout: "10s",
      wal_retrieve_retry_interval: "100ms",
    },
  })
  return {
    name: "sites",
    title: `Two sites and a third location, with round trips of ${roundTrip} ms between them; Quorumbeat with profile industrial`,
    faults: faultsOfSites,
    entries: [
      { system: ours(1, "Quorumbeat, one node per site"), repeats: 5 },
      { system: ours(2, "Quorumbeat, two nodes per site"), repeats: 5 },
      { system: theirs, repeats: 3 },
    ],
    takesTurns: true,
  }
}
