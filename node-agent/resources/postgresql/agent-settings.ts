/**
 * The settings that the agent changes while a server runs. They are in `postgresql.auto.conf`, because each
 * server reads that file last, wherever its other files are. Pure.
 *
 * The agent replaces the file atomically instead of using ALTER SYSTEM, so a killed agent leaves no pending
 * statement behind that could take effect later (SPEC RS6).
 */
import { firstSyncVersion, slotOfStandby } from "./slots/names.ts"

export interface AgentSettings {
  /**
   * - `replica`: acknowledges nothing and archives nothing, also after a promotion.
   * - `held`: a primary that acknowledges nothing while its synchronous standbys change.
   * - `open`: a primary that acknowledges a write once all of `waitsFor` have it.
   */
  readonly phase: "replica" | "held" | "open"
  /** The `application_name` of each synchronous standby. Takes effect once the server is open. */
  readonly waitsFor: readonly string[]
  /** `primary_conninfo`: where the server streams WAL from. Empty if it does not stream. */
  readonly source: string
  /** `primary_slot_name`: the slot that the server uses at its source, if it uses one. */
  readonly slot?: string | undefined
  /** The slots that this standby had as the primary, until they are dropped (SPEC PG14). */
  readonly staleSlots?: readonly string[] | undefined
  /**
   * The standbys that had every acknowledged write when this server was last the primary. `undefined` if all
   * its data has since come from another server.
   */
  readonly complete: readonly string[] | undefined
}

/**
 * A name that no standby has, because standby names contain an epoch. A server that waits for it acknowledges
 * no commit. All standbys are set to wait for it, so one that is promoted by hand takes no writes.
 */
export const nobody = "nobody: quorumbeat has not opened this server"

/**
 * Added to the synchronous standbys while too few are in sync (SPEC RS11). No standby has this name either,
 * so the server acknowledges no commit, and operators can see why.
 */
export const missing = "nobody: too few replicas are in sync"

/** Stands in for `nobody` on a held primary, so that no other line is needed to tell the phases apart. */
const nobodyYet = "nobody: the agent is changing the standbys"

/** The facts about a server that its lines depend on. */
export interface ServerFacts {
  /** PostgreSQL's major version. */
  readonly version: number
  /** The key `settings` of cluster.toml. */
  readonly configured: Readonly<Record<string, string>>
  /** The names of the server's replication slots. */
  readonly slots: readonly string[]
}

/** The command line would override the agent's value of these, so the key `settings` sets them here. */
const overridable = ["archive_command", "archive_library", "primary_slot_name", "synchronized_standby_slots"]

export function isSetInFile(name: string): boolean {
  return overridable.includes(name.toLowerCase())
}

const waitsForName = "quorumbeat.waits_for"
const completeName = "quorumbeat.complete"
const staleName = "quorumbeat.stale_slots"

/** An override is repeated under this name, to tell its line from one that ALTER SYSTEM wrote. */
const copyOf = (name: string): string => `quorumbeat.${name}`

const names = [
  "synchronous_standby_names",
  "primary_conninfo",
  waitsForName,
  completeName,
  staleName,
  ...overridable.map(copyOf),
]

/** Makes a standby reconnect quickly. One without a source would only log each of its attempts. */
const quickRetry = ["wal_retrieve_retry_interval", "100ms"] as const

/** Returns the file with the agent's settings replaced. All other lines are kept. */
export function withAgentSettings(text: string, settings: AgentSettings, around: ServerFacts): string {
  const { phase, waitsFor, source, complete } = settings
  const before = readAgentSettings(text)
  const hasSteppedDown = before.complete !== undefined && complete === undefined
  const stale = phase !== "replica" ? [] : hasSteppedDown ? around.slots : (settings.staleSlots ?? [])
  // Another source does not have the slot yet, and would refuse to stream.
  const slot = source === before.source ? settings.slot : undefined
  const hasOwnRetry = Object.keys(around.configured).some((name) => name.toLowerCase() === quickRetry[0])
  const own = [
    [
      "synchronous_standby_names",
      standbyNames({ replica: [nobody], held: [nobodyYet], open: waitsFor }[phase]),
    ],
    ["primary_conninfo", source],
    ...(source === "" || hasOwnRetry ? [] : [quickRetry]),
    [waitsForName, waitsFor.join(", ")],
    ...(complete === undefined ? [] : [[completeName, complete.join(", ")]]),
    ...(stale.length === 0 ? [] : [[staleName, stale.join(", ")]]),
    ...Object.entries(overridesOf({ ...settings, slot }, around)).flatMap(([name, value]) => [
      [name, value],
      [copyOf(name), value],
    ]),
  ]
  return [...operatorsLines(text), ...own.map(([name, value = ""]) => `${name} = ${quoted(value)}`), ""].join(
    "\n",
  )
}

/** The file of a server that leaves the cluster. The key `settings` has the last word, as before. */
export function withoutAgentSettings(text: string, configured: ServerFacts["configured"]): string {
  const kept = Object.entries(configured).filter(([name]) => isSetInFile(name))
  return [
    ...operatorsLines(text),
    ...kept.map(([name, value]) => `${name} = ${quoted(inOneLine(name, value))}`),
    "",
  ].join("\n")
}

/** Settings that operators may have set too. The agent's line comes last and wins, and theirs is kept. */
function overridesOf(settings: AgentSettings, around: ServerFacts): Readonly<Record<string, string>> {
  const overrides: Record<string, string> = {}
  for (const [name, value] of Object.entries(around.configured))
    if (isSetInFile(name)) overrides[name.toLowerCase()] = inOneLine(name, value)
  overrides.primary_slot_name = settings.slot ?? ""
  // Subscribers get a change only after every standby that may be promoted has it (SPEC PG15.2).
  const awaited = settings.waitsFor.map(slotOfStandby).filter((slot) => around.slots.includes(slot))
  if (around.version >= firstSyncVersion && awaited.length > 0)
    overrides.synchronized_standby_slots = awaited.join(", ")
  if (settings.phase === "replica") {
    // A server that never opens must not archive WAL, because another server may use the same timeline ID.
    overrides.archive_command = ""
    if (around.version >= 15) overrides.archive_library = ""
  }
  return overrides
}

/** ALTER SYSTEM writes the file again, and would break it at a line break in a value. */
export function inOneLine(name: string, value: string): string {
  if (name.toLowerCase() !== "archive_command" || !value.includes("\n")) return value.replaceAll("\n", " ")
  const escaped = value.replaceAll("\\", "\\\\").replaceAll("\n", "\\n").replaceAll("'", "'\\''")
  return `eval "$(printf %%b '${escaped}')"`
}

/** Whether the overrides are as `withAgentSettings` would write them now. ALTER SYSTEM replaces them. */
export function hasOverrides(text: string, around: ServerFacts): boolean {
  const values = valuesOf(text)
  const overrides = overridesOf(readAgentSettings(text), around)
  return overridable.every((name) => {
    const value = overrides[name]
    return values.get(copyOf(name)) === value && (value === undefined || values.get(name) === value)
  })
}

function operatorsLines(text: string): readonly string[] {
  const values = valuesOf(text)
  // Release 0.2.0 writes no copy of its empty `archive_command`.
  if (readAgentSettings(text).phase === "replica") values.set(copyOf("archive_command"), "")
  const lines = text.split("\n").filter((line) => line !== "" && !names.includes(nameOf(line)))
  const overrides = overridable.map((name) => {
    const value = values.get(copyOf(name))
    return value === undefined ? -1 : lines.lastIndexOf(`${name} = ${quoted(value)}`)
  })
  if (values.get("primary_conninfo"))
    overrides.push(lines.lastIndexOf(`${quickRetry[0]} = '${quickRetry[1]}'`))
  return lines.filter((_, index) => !overrides.includes(index))
}

/** Parses the output of `withAgentSettings`. A server that the agent never started has none of it. */
export function readAgentSettings(text: string): AgentSettings {
  const values = valuesOf(text)
  const awaited = values.get("synchronous_standby_names")
  const complete = values.get(completeName)
  const stale = values.get(staleName)
  return {
    phase:
      awaited === standbyNames([nobody])
        ? "replica"
        : awaited === standbyNames([nobodyYet])
          ? "held"
          : "open",
    waitsFor: listOf(values.get(waitsForName) ?? ""),
    source: values.get("primary_conninfo") ?? "",
    slot: values.get(copyOf("primary_slot_name")) || undefined,
    staleSlots: stale === undefined ? undefined : listOf(stale),
    complete: complete === undefined ? undefined : listOf(complete),
  }
}

/** The last value of each setting. */
export function valuesOf(text: string): Map<string, string> {
  return new Map(
    text.split("\n").flatMap((line) => {
      const [, value] = /^\s*[\w.]+\s*=\s*'(.*)'\s*$/.exec(line) ?? []
      return value === undefined ? [] : [[nameOf(line), unquoted(value)] as const]
    }),
  )
}

/** Whether the agent has ever run the server with this file. */
export function isManaged(text: string): boolean {
  return text.includes(waitsForName)
}

/** Whether release 0.2.0 wrote the file last. Later ones end their lines with the overrides. */
export function predatesTimelines(text: string): boolean {
  return text.lastIndexOf(waitsForName) > text.lastIndexOf(copyOf("primary_slot_name"))
}

/** The value of `synchronous_standby_names` in the file. */
export function awaitedIn(text: string): string | undefined {
  return valuesOf(text).get("synchronous_standby_names")
}

/** Whether `synchronous_standby_names` is as the agent wrote it. */
export function isIntact(text: string): boolean {
  const { phase, waitsFor } = readAgentSettings(text)
  return isManaged(text) && (phase !== "open" || awaitedIn(text) === standbyNames(waitsFor))
}

/** For example `FIRST 2 ("a3 0.0.4.7", "a2 0.0.4.7")`: a commit waits for all of them. */
function standbyNames(waitsFor: readonly string[]): string {
  if (waitsFor.length === 0) return ""
  if (waitsFor.includes(missing)) return `FIRST 1 ("${missing}")`
  return `FIRST ${waitsFor.length} (${waitsFor.map((name) => `"${name}"`).join(", ")})`
}

/** A libpq connection string. */
export function connectionString(values: Readonly<Record<string, string>>): string {
  const escaped = (value: string): string => value.replaceAll("\\", "\\\\").replaceAll("'", "\\'")
  return Object.entries(values)
    .map(([name, value]) => `${name}='${escaped(value)}'`)
    .join(" ")
}

/** Parses the output of `connectionString`. */
export function parseConnectionString(text: string): Readonly<Record<string, string>> {
  const pairs = [...text.matchAll(/(\w+)='((?:[^'\\]|\\.)*)'/g)]
  return Object.fromEntries(pairs.map(([, name, value = ""]) => [name, value.replaceAll(/\\(.)/g, "$1")]))
}

export function nameOf(line: string): string {
  return /^\s*([\w.]+)\s*=/.exec(line)?.[1]?.toLowerCase() ?? ""
}

function listOf(text: string): readonly string[] {
  return text.split(", ").filter((name) => name !== "")
}

export function quoted(value: string): string {
  return `'${value.replaceAll("\\", "\\\\").replaceAll("'", "''").replaceAll("\n", "\\n")}'`
}

function unquoted(value: string): string {
  return value.replaceAll(/''|\\[\\n]/g, (pair) => (pair === "\\n" ? "\n" : pair.slice(1)))
}
