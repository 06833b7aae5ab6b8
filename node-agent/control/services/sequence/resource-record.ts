/** `<runtime dir>/<service>~<resource>.record`: what the next control process needs for a stop. */
import { join } from "node:path"
import { parseJson } from "../../../../protocol/json.ts"
import { removeQuietly, replaceFileNow } from "../../../host/files/replace.ts"
import { bootId } from "../../../host/kernel/machine-identity.ts"
import { readOptional } from "../../../host/kernel/optional-files.ts"
import type { StartedProcesses } from "../../../host/programs/started-processes.ts"

export interface ResourceRecord {
  /** `started` from the beginning of a start until a stop is verified. `undefined` if neither is known. */
  readonly phase?: "started" | "stopped" | undefined
  /** What the monitor reports while the resource is stopped (SPEC S35.2). */
  readonly baseline?: "stopped" | "failed" | "running" | undefined
  readonly processes?: StartedProcesses | undefined
  /** No check has passed since `processes` began, so the monitor may not know of them yet. */
  readonly isUnverified?: boolean | undefined
  /** Processes that were left running after a stop. */
  readonly survivors?: StartedProcesses["main"] | undefined
}

export function readRecord(path: string): ResourceRecord {
  // Without a record, the resource is stopped once more.
  const { boot, ...record } = parseJson<ResourceRecord & { boot?: string }>(readOptional(path)) ?? {}
  return boot === bootId() ? record : {}
}

export function writeRecord(path: string, record: ResourceRecord): void {
  try {
    replaceFileNow(path, JSON.stringify({ boot: bootId(), ...record }), { mode: 0o600, survives: "nothing" })
  } catch {
    // A full disk must not prevent a stop, and no record is safer than a stale one.
    removeQuietly(path)
  }
}

export function recordPath(runtimeDirectory: string, service: string, resource: string): string {
  return join(runtimeDirectory, `${service}~${resource}.record`)
}
