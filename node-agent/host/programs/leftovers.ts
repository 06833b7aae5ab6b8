/**
 * Starts and stops that a previous control process left behind, because it was killed or because their
 * processes survived SIGKILL.
 *
 * They are killed before the services are reported, because "stopped" is only true when no start is still
 * running.
 */
import { existsSync, readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { parseJson } from "../../../protocol/json.ts"
import { bootId } from "../kernel/machine-identity.ts"
import { listOptional } from "../kernel/optional-files.ts"
import {
  forgetOperation,
  type OperationRecord,
  operationVariable,
  pidPath,
  recordPath,
  revokeOperation,
} from "./operation.ts"
import { endGroup, environmentOf, groupMembers, type ProcessStat, parseStat, readStat } from "./processes.ts"

export interface Leftover {
  readonly service: string
  readonly resource: string
  readonly action: OperationRecord["action"]
  /** `false` if its processes survived and may still act. */
  readonly ended: boolean
}

/** Maximum time in ms between creating a PID file and writing it. */
const pidFileTimeout = 2_000
/** Time in ms that a process may spend in `exec`. */
const replacementTimeout = 1_000
const pollInterval = 10

/** Kills all leftovers in parallel. The directory may be missing. */
export async function endLeftovers(
  directory: string,
  timeout = pidFileTimeout,
): Promise<readonly Leftover[]> {
  return endAll(directory, recordsIn(directory), timeout)
}

/**
 * Kills the leftovers of one service or resource. Call it only while none of its operations runs, except
 * those of its pointers, which a stop does not wait for (SPEC PT5).
 */
export async function endLeftoversOf(
  service: string,
  directory: string,
  resource?: string,
): Promise<readonly Leftover[]> {
  const records = recordsIn(directory).filter(
    (record) =>
      record.service === service &&
      record.action !== "point" &&
      (resource ?? record.resource) === record.resource,
  )
  return endAll(directory, records, pidFileTimeout)
}

async function endAll(
  directory: string,
  records: readonly OperationRecord[],
  timeout: number,
): Promise<readonly Leftover[]> {
  const boot = bootId()
  const found = records.map(async (record): Promise<readonly Leftover[]> => {
    const isOurs = record.boot === boot
    const ended = !isOurs || (await endOne(directory, record, timeout))
    if (ended) forgetOperation(directory, record.id)
    return isOurs
      ? [{ service: record.service, resource: record.resource, action: record.action, ended }]
      : []
  })
  return (await Promise.all(found)).flat()
}

async function endOne(directory: string, record: OperationRecord, timeout: number): Promise<boolean> {
  if (revokeOperation(directory, record.id)) return true
  const leader = await readLeader(pidPath(directory, record.id), timeout)
  if (leader === undefined) return false
  // The PID may have been reused. The leader is recognized by its start time. If it has exited, its children
  // are recognized by the operation's id in their environment.
  const isLeader = readStat(leader.pid)?.startTime === leader.startTime
  const isOurGroup = isLeader || (await hasProcessOf(record, leader.pid))
  return !isOurGroup || (await endGroup(leader.pid))
}

/** While a process is in `exec`, the kernel shows an empty environment. */
async function hasProcessOf(record: OperationRecord, group: number): Promise<boolean> {
  for (let waited = 0; ; waited += pollInterval) {
    const environments = groupMembers(group).map(({ pid }) => environmentOf(pid))
    if (environments.some((each) => each?.includes(operationVariable(record.id)))) return true
    if (waited >= replacementTimeout || !environments.some((each) => each?.length === 0)) return false
    await sleep(pollInterval)
  }
}

/** `undefined` if the child has not written its process id, for example because the disk is full. */
async function readLeader(path: string, timeout: number): Promise<ProcessStat | undefined> {
  for (let waited = 0; waited <= timeout; waited += pollInterval) {
    const text = existsSync(path) ? readFileSync(path, "utf8") : ""
    if (text.endsWith("\n")) return parseStat(text)
    await sleep(pollInterval)
  }
  return undefined
}

function recordsIn(directory: string): readonly OperationRecord[] {
  return listOptional(directory)
    .filter((name) => name.endsWith(".json"))
    .flatMap((name) => {
      const id = name.slice(0, -".json".length)
      const record = readRecord(directory, id)
      if (record === undefined) forgetOperation(directory, id)
      return record ?? []
    })
}

/**
 * `undefined` if the file is torn. Only a power failure does that, so the record belongs to an earlier boot.
 */
function readRecord(directory: string, id: string): OperationRecord | undefined {
  return parseJson(readFileSync(recordPath(directory, id), "utf8"))
}
