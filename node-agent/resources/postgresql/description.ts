/**
 * A PostgreSQL server with replicas, and the settings that replication without lost writes needs (SPEC C17).
 */

import { bounds } from "../../../protocol/configuration/bounds.ts"
import { isTable } from "../../../protocol/configuration/errors.ts"
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import {
  entries,
  list,
  optional,
  refuse,
  required,
  single,
  withDefault,
} from "../../../protocol/configuration/schema.ts"
import { argument, directoryPath, integer, pattern } from "../../../protocol/configuration/values.ts"
import { secretWord } from "../../../protocol/secrets.ts"
import { millis } from "../../../protocol/units.ts"

export type PostgresqlResource = ConfigOf<typeof postgresql>

/** Options with which the agent could not run the new database, or `initdb` would create none. */
const refusedOptions = "pgdata username auth auth-local pwprompt no-sync sync-only show help version".split(
  " ",
)

const initdbOption = single(
  `a long option such as --locale=de_DE.UTF-8, except --${refusedOptions.join(", --")}`,
  (found) => {
    const [option, name = ""] =
      /^--([a-z][a-z-]*)(?:=[^\0\n]{1,1024})?$/.exec(typeof found === "string" ? found : "") ?? []
    // `initdb` also accepts the beginning of a name.
    return refusedOptions.some((each) => each.startsWith(name)) ? undefined : option
  },
)

const settingName = pattern(
  /^[A-Za-z_]\w{0,63}(\.[A-Za-z_]\w{0,63}){0,3}$/,
  "a setting's name, for example work_mem or pg_stat_statements.max",
)
const flatSettings = entries(bounds.variables, settingName, argument)

/** TOML reads a dotted name without quotes as nested tables. */
function flattened(found: unknown, path: readonly string[] = []): readonly (readonly [string, unknown])[] {
  const members = isTable(found) ? Object.entries(found) : []
  if (members.length === 0 && path.length > 0) return [[path.join("."), found]]
  return members.flatMap(([name, member]) => flattened(member, [...path, name]))
}

/**
 * The string to suggest for a number or boolean, unless it may be a secret. These are not converted, because
 * released agents could not read the file, and TOML changes some numbers: `1.10` becomes 1.1.
 */
function quotedForm(name: string, value: unknown): string | undefined {
  if (typeof value === "boolean") return value ? "on" : "off"
  const isExact = typeof value === "number" && Math.abs(value) <= Number.MAX_SAFE_INTEGER
  return isExact && !secretWord.test(name) ? String(value) : undefined
}

const settingsTable: typeof flatSettings = {
  ...flatSettings,
  read(found, at) {
    const all = flattened(found)
    const twice = all.find(([name], index) => all.findIndex(([other]) => other === name) < index)
    if (twice !== undefined) at.errors.push({ path: at.path, message: `${twice[0]} is set twice` })
    const texts = all.map(([name, value]) => {
      const text = quotedForm(name, value)
      if (text !== undefined)
        at.errors.push({
          path: [...at.path, ...name.split(".")],
          message: `the value needs quotes; write ${name} = "${text}"`,
        })
      return [name, text ?? value]
    })
    return flatSettings.read(isTable(found) ? Object.fromEntries(texts) : found, at)
  },
  addition: (found) =>
    flattened(found).some(([name]) => name.includes("."))
      ? { name: "a setting with a dot in its name", since: 5 }
      : undefined,
}

export const postgresql = describeKind({
  keys: {
    data: required("data", directoryPath, "Data directory of PostgreSQL, the same on each node."),
    port: withDefault("port", integer(1, 65_535), 5432, "Port of the server."),
    settings: withDefault(
      "settings",
      settingsTable,
      {},
      'PostgreSQL settings that override its configuration files. Values are strings, for example `{ shared_buffers = "8GB" }`.',
    ).with({ isSecret: true, liveSince: 4 }),
    walDirectory: optional(
      "wal_dir",
      directoryPath,
      "Directory for the WAL of a new database or a new copy, if it is on another disk.",
    ).with({ since: 4 }),
    binDir: optional(
      "bin_dir",
      directoryPath,
      "Directory of `postgres`, `psql` and the other binaries, the same on each node.",
      "the paths of Debian and RHEL",
    ).with({ since: 4 }),
    initdbOptions: optional(
      "initdb_options",
      list("options", { min: 1, max: 32 }, () => initdbOption),
      'Options for `initdb`, used if no node has data. For example `["--locale=de_DE.UTF-8"]`.',
      "UTF-8, the locale C.UTF-8, and checksums",
    ).with({ since: 4 }),
  },
  since: 3,
  // An old primary acknowledges no commit, even if clients still reach it (SPEC PG2).
  endsWith: "gate",
  gated: ({ port }) => [{ port }],
  portOf: ({ port }) => (port === undefined ? undefined : { protocol: "tcp", port }),
  mayBeCloned: false,
  providesFiles: true,
  needsFiles: true,
  // A check spawns no process.
  monitorInterval: millis(1_000),
  checkTime: ({ monitorTimeout }) => monitorTimeout,
  replicas: {
    isRequired: true,
    ownKeys: [],
    condition: undefined,
    canBlockWrites: true,
    isSynchronous: () => true,
    offsetText: (lsn) =>
      `${Math.floor(lsn / 2 ** 32).toString(16)}/${(lsn % 2 ** 32).toString(16)}`.toUpperCase(),
    isDisk: () => false,
    otherSites: () => ({ kind: "supported" }),
  },
  identities: () => [],
  occupies: ({ data, port }) => [data, `tcp/${port}`],
  label: ({ port }) => `PostgreSQL port ${port}`,
  storage: () => "data",
  dataDirectories: ({ data }) => [data],
  check({ table, settings }) {
    for (const [name, value] of Object.entries(settings)) {
      const problem = settingProblem(name, value)
      if (problem !== undefined) refuse(table, "settings", `${problem} [C17]`)
    }
  },
  warnings: () => [],
})

/** The allowed values of a setting. The agent uses the first by default. */
interface Rule {
  readonly allowed: readonly string[]
  readonly reason: string
}

const lost = "a crash would lose acknowledged writes"
const otherData = "a standby could get WAL from a source other than the primary"

export const requiredSettings: Readonly<Record<string, Rule>> = {
  fsync: { allowed: ["on"], reason: lost },
  full_page_writes: { allowed: ["on"], reason: lost },
  synchronous_commit: { allowed: ["on", "remote_apply"], reason: "commits would not wait for a standby" },
  wal_level: { allowed: ["replica", "logical"], reason: "there would be no replication" },
  hot_standby: { allowed: ["on"], reason: "the agent could not query a standby" },
  wal_log_hints: { allowed: ["on"], reason: "an old primary could not be rewound without checksums" },
  recovery_min_apply_delay: { allowed: ["0"], reason: "a failover would wait for the delay" },
  restore_command: { allowed: [""], reason: otherData },
  recovery_target_timeline: { allowed: ["latest"], reason: "a standby could not follow a new primary" },
}

/** Settings that operators cannot set, each with the reason. */
const decided: Readonly<Record<string, string>> = {
  synchronous_standby_names: "the agent sets it, from the in-sync set",
  primary_conninfo: "the agent sets it, from the current primary",
  port: "use the key port",
  data_directory: "use the key data",
  config_file: "the agent finds it",
  hba_file: "set it in postgresql.conf",
  promote_trigger_file: "only the cluster promotes a standby",
  recovery_target: "restore a backup by hand, before the cluster runs the server",
}

/** Returns why this value is not allowed, or `undefined` if it is. */
export function settingProblem(name: string, value: string): string | undefined {
  const key = name.toLowerCase()
  const required = requiredSettings[key]
  if (key === "listen_addresses" && ["", "localhost"].includes(value))
    return `${name} is "${value}", so no standby could connect`
  if (key.startsWith("quorumbeat.")) return `${name} cannot be set here: the agent keeps its own state there`
  const isRestore = key.startsWith("recovery_target") && required === undefined
  const owner = isRestore ? decided.recovery_target : decided[key]
  if (owner !== undefined) return `${name} cannot be set here: ${owner}`
  if (key === "primary_slot_name" && value !== "")
    return `${name} cannot be set here: the agent sets it if sync_replication_slots is on`
  if (key === "archive_mode" && value === "always")
    return "archive_mode cannot be always: standbys must not archive WAL"
  if (required === undefined || required.allowed.includes(value)) return undefined
  const expected = required.allowed.map((each) => `"${each}"`).join(" or ")
  // A command may contain a password.
  const found = key === "restore_command" ? "set" : `"${value}"`
  return `${name} is ${found}, expected ${expected}, because otherwise ${required.reason}`
}
