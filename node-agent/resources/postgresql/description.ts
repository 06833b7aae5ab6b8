/**
 * A PostgreSQL server with replicas, and the settings that replication without lost writes needs (SPEC C17).
 */
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { refuse, required, withDefault } from "../../../protocol/configuration/schema.ts"
import { argument, directoryPath, integer, variables } from "../../../protocol/configuration/values.ts"
import { millis } from "../../../protocol/units.ts"

export type PostgresqlResource = ConfigOf<typeof postgresql>

export const postgresql = describeKind({
  keys: {
    data: required("data", directoryPath, "Data directory of PostgreSQL, the same on each node."),
    port: withDefault("port", integer(1, 65_535), 5432, "Port of the server."),
    settings: withDefault(
      "settings",
      variables(argument),
      {},
      'Settings of PostgreSQL that win over those of its files. Values are texts, for example `{ shared_buffers = "8GB" }`.',
    ).with({ isSecret: true }),
  },
  since: 3,
  // An old primary acknowledges nothing, whoever reaches it (SPEC PG2).
  endsWith: "gate",
  gated: ({ port }) => ({ port }),
  mayBeCloned: false,
  providesFiles: true,
  needsFiles: true,
  // A check starts no program.
  monitorInterval: millis(1_000),
  replicas: {
    isRequired: true,
    ownKeys: [],
    condition: undefined,
    canBlockWrites: true,
    isDisk: () => false,
    otherSites: () => ({ kind: "supported" }),
  },
  identity: () => undefined,
  storage: () => "data",
  dataDirectories: ({ data }) => [data],
  check({ table, settings }) {
    for (const [name, value] of Object.entries(settings)) {
      const problem = settingProblem(name, value)
      if (problem !== undefined) refuse(table, "settings", `[C17] ${problem}`)
    }
  },
  warnings: () => [],
})

/** The values that a setting may have, first the one that the agent gives it. */
interface Rule {
  readonly allowed: readonly string[]
  readonly reason: string
}

const lost = "a crash would lose writes that were acknowledged"
const otherData = "a replica takes its data from the primary only"

export const requiredSettings: Readonly<Record<string, Rule>> = {
  fsync: { allowed: ["on"], reason: lost },
  full_page_writes: { allowed: ["on"], reason: lost },
  synchronous_commit: { allowed: ["on", "remote_apply"], reason: "writes would not wait for a replica" },
  wal_level: { allowed: ["replica", "logical"], reason: "there would be no replication" },
  hot_standby: { allowed: ["on"], reason: "the agent could not ask a replica for its state" },
  wal_log_hints: { allowed: ["on"], reason: "a former primary could not be rewound without checksums" },
  recovery_min_apply_delay: { allowed: ["0"], reason: "a takeover would wait for the delay" },
  restore_command: { allowed: [""], reason: otherData },
  recovery_target_timeline: { allowed: ["latest"], reason: "a replica could not follow a new primary" },
  primary_slot_name: {
    allowed: [""],
    reason: "a slot keeps the journal for a replica that is away until the disk is full",
  },
}

/** Settings that people cannot choose, and what decides them. */
const decided: Readonly<Record<string, string>> = {
  synchronous_standby_names: "the agent sets it, from the in-sync set",
  primary_conninfo: "the agent sets it, from the present primary",
  port: "use the key port",
  data_directory: "use the key data",
  config_file: "the agent finds it",
  hba_file: "set it in postgresql.conf",
  promote_trigger_file: "only the cluster promotes a replica",
  recovery_target: "restore a backup by hand, before the cluster runs the server",
}

/** Why a setting may not have this value. `undefined` if it may. */
export function settingProblem(name: string, value: string): string | undefined {
  const key = name.toLowerCase()
  const required = requiredSettings[key]
  if (key === "listen_addresses" && ["", "localhost"].includes(value))
    return `${name} is "${value}", so no replica could connect`
  const isRestore = key.startsWith("recovery_target") && required === undefined
  const owner = isRestore ? decided.recovery_target : decided[key]
  if (owner !== undefined) return `${name} cannot be set here: ${owner}`
  if (key === "archive_mode" && value === "always")
    return "archive_mode cannot be always: replicas archive nothing"
  if (required === undefined || required.allowed.includes(value)) return undefined
  const expected = required.allowed.map((each) => `"${each}"`).join(" or ")
  return `${name} is "${value}", expected ${expected}, because otherwise ${required.reason}`
}
