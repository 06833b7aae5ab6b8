/** What the votes and timeouts in corosync.conf mean for this service (SPEC QD16, QD17). Pure. */
import { heartbeatOf, isLeaseUsable, unheardOf } from "../vote/timing.ts"
import type { CorosyncConfiguration } from "./corosync-conf.ts"

type Settings = Pick<CorosyncConfiguration, "nodes" | "device" | "waitsForAll" | "numbers">

/** In milliseconds. With a higher `timeout`, a takeover from a failed holder takes more than 40 s. */
const timeoutMax = 15_000
/** In milliseconds. The vote takes 2 s, or longer if the witness is slow. */
const syncTimeoutMin = 3_000

/**
 * Whether a ring of all nodes is quorate without the vote. With `wait_for_all` it is not at first, and a
 * survivor would have to wait for all nodes again.
 */
export function isWholeQuorate({ nodes, device, waitsForAll, numbers }: Settings): boolean {
  const hasOtherVotes = numbers.nodeVotes.some((votes) => votes !== 1)
  if (device === undefined || waitsForAll || hasOtherVotes) return false
  const all = nodes.length + (numbers.deviceVotes ?? nodes.length - 1)
  return 2 * nodes.length > Math.max(all, numbers.expectedVotes ?? 0)
}

/** Whether some partition is quorate without the vote, if it has not seen the other nodes since its start. */
export function hasFewDeviceVotes({ nodes, numbers }: Settings): boolean {
  return (numbers.deviceVotes ?? Infinity) < nodes.length - 1
}

export type TimeoutProblem = "timeout-unusable" | "timeout-long" | "sync-timeout-short"

/** `heartbeat` is that of the longest `timeout` in use. */
export function* timeoutProblems(
  { configured, algorithm }: { readonly configured: readonly number[]; readonly algorithm: string },
  heartbeat: number,
  syncTimeout: number | undefined,
): Generator<TimeoutProblem> {
  const largest = algorithm === "ffsplit" ? Math.floor(configured.length / 2) : configured.length - 1
  if (!isLeaseUsable(largest, unheardOf(heartbeat))) yield "timeout-unusable"
  else if (heartbeat > heartbeatOf(timeoutMax)) yield "timeout-long"
  if (syncTimeout !== undefined && syncTimeout < syncTimeoutMin) yield "sync-timeout-short"
}

const restore =
  "remove that line from corosync.conf, reload it, and restart corosync-qdevice on one node at a time"

export const timeoutTexts: Readonly<Record<TimeoutProblem, string>> = {
  "timeout-unusable": `no vote after a failure: quorum.device.timeout is too long for the witness's lease; ${restore}`,
  "timeout-long":
    `quorum.device.timeout is above ${timeoutMax}, so taking the vote over from a failed node may outlast ` +
    `Proxmox's watchdog; ${restore}`,
  "sync-timeout-short":
    `quorum.device.sync_timeout is below ${syncTimeoutMin}, so a survivor loses quorum until the vote ` +
    `arrives; ${restore}`,
}

/** What the service will report about the device's timeouts. A new device has the defaults. */
export function timeoutFindings({ nodes, device, numbers }: CorosyncConfiguration): readonly string[] {
  if (device === undefined) return []
  const partition = { configured: nodes.map(({ id }) => id), algorithm: device.algorithm }
  const heartbeat = heartbeatOf(numbers.timeout)
  return [...timeoutProblems(partition, heartbeat, numbers.syncTimeout)].map((kind) => timeoutTexts[kind])
}

export const removeWaitForAll =
  "remove it from corosync.conf, and restart Corosync and corosync-qdevice on one node at a time"

/** Settings that are safe, but with which the device helps less than an operator expects. */
export function* drawbacksOf(nodes: number, algorithm: string, waitsForAll: boolean): Generator<string> {
  if (waitsForAll)
    yield "with wait_for_all, a node that has restarted or lost quorum waits for all nodes, even if it has " +
      `the vote; ${removeWaitForAll}`
  if (algorithm === "ffsplit" && nodes % 2 === 1 && nodes > 1)
    yield `with ffsplit, ${(nodes + 1) / 2} of ${nodes} nodes have quorum only with the device's vote, which ` +
      "they would not need without a device; run `quorumbeat qnetd device remove`, unless another node follows"
}
