/** Reads and writes instants of the wall clock, for commands about the past. */
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { usageFailure } from "../command.ts"

const units: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** So long ago (`30m`, `12h`, `7d`), or a time as `timeText` or ISO 8601 writes it. */
export function instantOf(text: string, option = "--since"): WallTime {
  const [, count, unit = ""] = /^(\d+)([smhd])$/.exec(text) ?? []
  if (count !== undefined) return wallTime(Math.max(wallNow() - Number(count) * (units[unit] ?? 0), 0))
  const at = Date.parse(text)
  if (Number.isNaN(at))
    throw usageFailure(`${option} ${text}: expected for example 30m, 12h, 7d or 2026-12-01T08:00:00Z`)
  return wallTime(at)
}

export function timeText(at: WallTime): string {
  return `${new Date(at).toISOString().slice(0, 23).replace("T", " ")} UTC`
}
