/**
 * The settings that the agent changes while a server runs. They are in `postgresql.auto.conf`, because each
 * server reads that file last, wherever its other files are. Pure.
 *
 * The agent replaces the file itself, in one step, and does not send ALTER SYSTEM. So an agent that was
 * killed leaves no order behind that could be carried out later (SPEC RS6).
 */

export interface AgentSettings {
  /**
   * - `replica`: acknowledges nothing and archives nothing, also after a promotion.
   * - `held`: a primary that acknowledges nothing while it begins to wait for other replicas.
   * - `open`: a primary that acknowledges a write once all of `waitsFor` have it.
   */
  readonly phase: "replica" | "held" | "open"
  /** Names of replicas, as they connect. A server that is not open will wait for them once it is. */
  readonly waitsFor: readonly string[]
  /** Where the server receives its journal from. Empty for nowhere. */
  readonly source: string
  /**
   * The replicas that had every acknowledged write when this server was last the primary. `undefined` if
   * everything that it has came from another server since.
   */
  readonly complete: readonly string[] | undefined
}

/**
 * No replica has this name, because names of replicas have an epoch. A server that waits for it acknowledges
 * nothing. All replicas do, so one that a person promotes takes no writes.
 */
export const nobody = "nobody: quorumbeat has not opened this server"

/**
 * Stands among the replicas to wait for while too few are in sync (SPEC RS11). None has this name either, so
 * the server acknowledges nothing, and people see why.
 */
export const missing = "nobody: too few replicas are in sync"

const waitsForName = "quorumbeat.waits_for"
const completeName = "quorumbeat.complete"
const names = ["synchronous_standby_names", "primary_conninfo", waitsForName, completeName]

/** The file with the agent's settings in place of its former ones. Everything else in it stays. */
export function withAgentSettings(text: string, settings: AgentSettings): string {
  const { phase, waitsFor, source, complete } = settings
  const others = text.split("\n").filter((line) => line !== "" && !isAgents(line))
  const own = [
    ["synchronous_standby_names", standbyNames(phase === "open" ? waitsFor : [nobody])],
    ["primary_conninfo", source],
    [waitsForName, waitsFor.join(", ")],
    ...(complete === undefined ? [] : [[completeName, complete.join(", ")]]),
    // A server that never opens must leave nothing in the archive, because another one may use its timeline.
    ...(phase === "replica" ? [["archive_command", ""]] : []),
  ]
  return [...others, ...own.map(([name, value = ""]) => `${name} = ${quoted(value)}`), ""].join("\n")
}

/** What `withAgentSettings` has written. Without it the server is one that the agent has never started. */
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

/** A connection string of libpq. */
export function connectionString(values: Readonly<Record<string, string>>): string {
  const escaped = (value: string): string => value.replaceAll("\\", "\\\\").replaceAll("'", "\\'")
  return Object.entries(values)
    .map(([name, value]) => `${name}='${escaped(value)}'`)
    .join(" ")
}

/** An empty `archive_command` is the agent's: people turn archiving off by `archive_mode`. */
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
