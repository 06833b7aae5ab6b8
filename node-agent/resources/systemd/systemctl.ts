/** Asks systemd about units. The properties are those of org.freedesktop.systemd1(5). */
import { millis } from "../../../protocol/units.ts"
import { ask, outputOf } from "../../host/programs/query.ts"

export const systemctlPath = "/usr/bin/systemctl"

/** Returns the output, and rejects if the command fails. */
export type Systemctl = (...words: readonly string[]) => Promise<string>

/** For callers that have no resource's context. */
export const systemctl: Systemctl = async (...words) =>
  outputOf(await ask({ program: [systemctlPath, ...words], timeLimit: millis(12_000) }))

const properties = [
  "Id",
  "LoadState",
  "UnitFileState",
  "DropInPaths",
  "RefuseManualStart",
  "RefuseManualStop",
  "ActiveState",
  "SubState",
  "Job",
  "Result",
  "ConditionResult",
  "ConditionTimestamp",
  "NRestarts",
  "Type",
  "RemainAfterExit",
  "Accept",
  "ControlGroup",
  "Slice",
  "SendSIGKILL",
  "TimeoutStartUSec",
  "TimeoutStopUSec",
  "RestartUSec",
  "InvocationID",
  "ExecMainCode",
  "Wants",
  "Requires",
  "BindsTo",
  "Upholds",
  "Triggers",
  "ConsistsOf",
  "PropagatesStopTo",
  "WantedBy",
  "RequiredBy",
  "BoundBy",
  "UpheldBy",
  "TriggeredBy",
  "After",
] as const

export type Property = (typeof properties)[number]

/** A property that the unit's type or this version of systemd lacks is empty. */
export type Unit = Readonly<Record<Property, string>>

export async function showUnits(run: Systemctl, names: readonly string[]): Promise<readonly Unit[]> {
  // Without a unit, the command would describe systemd itself.
  if (names.length === 0) return []
  const blocks = (await run("show", `--property=${properties.join(",")}`, "--", ...names)).split("\n\n")
  return names.map((name, index) => {
    const lines = blocks[index]?.split("\n") ?? []
    const read = (key: Property): string =>
      lines.find((line) => line.startsWith(`${key}=`))?.slice(key.length + 1) ?? ""
    return {
      ...(Object.fromEntries(properties.map((key) => [key, read(key)])) as Unit),
      Id: read("Id") || name,
    }
  })
}

/** The words in these lists of the units. systemctl quotes a word that contains a backslash. */
export function listed(units: readonly Unit[], ...lists: readonly Property[]): readonly string[] {
  const words = units.flatMap((unit) => lists.flatMap((list) => unit[list].match(/\S+/g) ?? []))
  return [
    ...new Set(words.map((word) => (word[0] === '"' ? word.slice(1, -1).replaceAll("\\\\", "\\") : word))),
  ]
}

/** The lines of the unit's file and drop-ins. Empty if they cannot be read. */
export async function linesOf(run: Systemctl, unit: string): Promise<readonly string[]> {
  return (await run("cat", "--", unit).catch(() => "")).split("\n").map((line) => line.trim())
}

/** The name that an alias stands for. Disabling removes aliases, so the files of `managed` are read too. */
export async function resolveAlias(name: string, managed: readonly string[]): Promise<string> {
  if (managed.includes(name)) return name
  for (const unit of managed) {
    const lines = await linesOf(systemctl, unit)
    if (lines.some((line) => line.startsWith("Alias=") && line.split(/[=\s]/).includes(name))) return unit
  }
  // systemctl would expand a pattern, and escape other invalid names.
  if (!/^[\w:.@-]+$/.test(name)) return name
  return (await showUnits(systemctl, [name]).catch(() => []))[0]?.Id ?? name
}

/** systemd no longer starts the unit at boot. A running unit keeps running. */
export async function disableUnit(unit: string): Promise<void> {
  await systemctl("disable", "--", unit)
}

/** Milliseconds in each unit that systemd prints (systemd.time(7)). */
const spans: Readonly<Record<string, number>> = {
  y: 31_557_600_000,
  month: 2_629_800_000,
  w: 604_800_000,
  d: 86_400_000,
  h: 3_600_000,
  min: 60_000,
  s: 1_000,
  ms: 1,
  us: 0.001,
}

/** Reads a time such as `1min 30s` or `infinity`. Returns 0 for any other text. */
export function milliseconds(text: string): number {
  if (text === "infinity") return Number.POSITIVE_INFINITY
  return [...text.matchAll(/(?<![\d.])([\d.]+)([a-z]+)/g)].reduce(
    (sum, [, amount, unit = ""]) => sum + Number(amount) * (spans[unit] ?? 0),
    0,
  )
}
