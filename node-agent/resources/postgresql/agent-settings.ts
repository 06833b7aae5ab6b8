/**
 * The settings that the agent changes while a server runs. They are in `postgresql.auto.conf`, because each
 * server reads that file last, wherever its other files are. Pure.
 *
 * The agent replaces the file atomically instead of using ALTER SYSTEM, so a killed agent leaves no pending
 * statement behind that could take effect later (SPEC RS6).
 */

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

const waitsForName = "quorumbeat.waits_for"
const completeName = "quorumbeat.complete"
const names = ["synchronous_standby_names", "primary_conninfo", waitsForName, completeName]

/** Returns the file with the agent's settings replaced. All other lines are kept. */
export function withAgentSettings(text: string, settings: AgentSettings): string {
  const { phase, waitsFor, source, complete } = settings
  const others = text.split("\n").filter((line) => line !== "" && !isAgents(line))
  const own = [
    ["synchronous_standby_names", standbyNames(phase === "open" ? waitsFor : [nobody])],
    ["primary_conninfo", source],
    [waitsForName, waitsFor.join(", ")],
    ...(complete === undefined ? [] : [[completeName, complete.join(", ")]]),
    // A server that never opens must not archive WAL, because another server may use the same timeline ID.
    ...(phase === "replica" ? [["archive_command", ""]] : []),
  ]
  return [...others, ...own.map(([name, value = ""]) => `${name} = ${quoted(value)}`), ""].join("\n")
}

/** Parses the output of `withAgentSettings`. A server that the agent never started has none of it. */
export function readAgentSettings(text: string): AgentSettings {
  const values = new Map(
    text.split("\n").flatMap((line) => {
      const [, name = "", value = ""] = /^\s*([\w.]+)\s*=\s*'(.*)'\s*$/.exec(line) ?? []
      return name === "" ? [] : [[name, value.replaceAll("''", "'").replaceAll("\\\\", "\\")] as const]
    }),
  )
  const isClosed = values.get("synchronous_standby_names") === standbyNames([nobody])
  const complete = values.get(completeName)
  return {
    phase: !isClosed ? "open" : values.get("archive_command") === "" ? "replica" : "held",
    waitsFor: listOf(values.get(waitsForName) ?? ""),
    source: values.get("primary_conninfo") ?? "",
    complete: complete === undefined ? undefined : listOf(complete),
  }
}

/** Whether the agent has ever run the server with this file. */
export function isManaged(text: string): boolean {
  return text.includes(waitsForName)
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

/** An empty `archive_command` comes from the agent: operators turn archiving off with `archive_mode`. */
function isAgents(line: string): boolean {
  const [, name = "", value = ""] = /^\s*([\w.]+)\s*=\s*(.*?)\s*$/.exec(line) ?? []
  return names.includes(name.toLowerCase()) || (name === "archive_command" && value === "''")
}

function listOf(text: string): readonly string[] {
  return text.split(", ").filter((name) => name !== "")
}

function quoted(value: string): string {
  return `'${value.replaceAll("\\", "\\\\").replaceAll("'", "''")}'`
}
