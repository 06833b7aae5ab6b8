/** The log: one JSON object per line on standard error, for example for journald. */

import { writeSync } from "node:fs"
import { attempt } from "../../protocol/result.ts"
import type { LogFields, LogLevel } from "../core/step/effects.ts"
import { wallNow } from "../host/kernel/clock.ts"
import type { LogLine } from "./messages.ts"

const levels: readonly LogLevel[] = ["debug", "info", "warn", "error"]

export type Log = (level: LogLevel, event: string, fields: LogFields) => void

export function isLogged(level: LogLevel, lowest: LogLevel): boolean {
  return levels.indexOf(level) >= levels.indexOf(lowest)
}

function formatLogLine(node: number | undefined, line: LogLine): string {
  const time = new Date(line.at).toISOString()
  return JSON.stringify({ level: line.level, time, node, event: line.event, ...line.fields })
}

/** Writes immediately and may block if the reader is slow, so only the control process calls it regularly. */
export function writeLogLine(node: number | undefined, line: LogLine): void {
  // If standard error is closed or full, there is no other place to report that.
  attempt(() => writeSync(2, `${formatLogLine(node, line)}\n`))
}

/** `node` is `undefined` for a process that runs no node, or several. */
export function createLog(node: number | undefined, lowest: LogLevel): Log {
  return (level, event, fields) => {
    if (isLogged(level, lowest)) writeLogLine(node, { at: wallNow(), level, event, fields })
  }
}
