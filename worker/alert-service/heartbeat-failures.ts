/**
 * Opens an incident when the heartbeat's ping keeps failing (SPEC A17). A monitor that never got a ping, for
 * example because of a wrong URL, may never page. The count is stored, because the object sleeps between
 * pings.
 */
import type { WallTime } from "../../protocol/units.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import { newEvent } from "../portable/alerts/new-event.ts"
import type { AlertTables } from "./tables.ts"

type Settings = Pick<AlertTables, "setting" | "storeSetting">

const setting = "heartbeat_failures"
const failuresReported = 3

/** Whether `notePing` would store anything. Most pings change nothing, and need no transaction. */
export function isPingNews(tables: Settings, failure: string | undefined): boolean {
  return failure === undefined ? failuresOf(tables) > 0 : failuresOf(tables) < failuresReported
}

/** Counts failures in a row, within a transaction. `failure` is `undefined` after a success. */
export function notePing(
  tables: Settings,
  failure: string | undefined,
  now: WallTime,
): readonly PlacedEvent[] {
  if (!isPingNews(tables, failure)) return []
  const before = failuresOf(tables)
  const after = failure === undefined ? 0 : before + 1
  tables.storeSetting(setting, String(after))
  const about = { subject: "heartbeat", at: now }
  if (before === failuresReported) return [newEvent("heartbeat-works", now, { ...about, detail: "" })]
  const detail = `${after} pings in a row failed: ${failure}`.slice(0, 512)
  return after === failuresReported ? [newEvent("heartbeat-failing", now, { ...about, detail })] : []
}

function failuresOf(tables: Settings): number {
  return Number(tables.setting(setting) ?? 0)
}
