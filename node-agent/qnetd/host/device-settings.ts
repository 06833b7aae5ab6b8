/** What the votes and timeouts in corosync.conf mean for this service (SPEC QD16, QD17). Pure. */
import { heartbeatShare, isLeaseUsable, unheardOf } from "../vote/timing.ts"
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

export type TimeoutProblem = "timeout-unusable" | "timeout-long" | "sync-timeout-short"

/** `heartbeat` is that of the running corosync-qdevice, which reads its timeouts only when it starts. */
export function* timeoutProblems(
  { configured, algorithm }: { readonly configured: readonly number[]; readonly algorithm: string },
  heartbeat: number,
  syncTimeout: number | undefined,
): Generator<TimeoutProblem> {
  const largest = algorithm === "ffsplit" ? Math.floor(configured.length / 2) : configured.length - 1
  if (!isLeaseUsable(largest, unheardOf(heartbeat))) yield "timeout-unusable"
  else if (heartbeat > heartbeatShare * timeoutMax) yield "timeout-long"
  if (syncTimeout !== undefined && syncTimeout < syncTimeoutMin) yield "sync-timeout-short"
}

const restore = "remove that line from corosync.conf, and restart corosync-qdevice on one node at a time"

export const timeoutTexts: Readonly<Record<TimeoutProblem, string>> = {
  "timeout-unusable": `no vote after a failure: quorum.device.timeout is too long for the witness's lease; ${restore}`,
  "timeout-long":
    `quorum.device.timeout is above ${timeoutMax}, so taking the vote over from a failed node may outlast ` +
    `Proxmox's watchdog; ${restore}`,
  "sync-timeout-short":
    `quorum.device.sync_timeout is below ${syncTimeoutMin}, so a survivor loses quorum until the vote ` +
    `arrives; ${restore}`,
}

/** That of `quorum.device.timeout`, in milliseconds. */
const timeoutDefault = 10_000

/** What the service will report about the device's timeouts. A new device has the defaults. */
export function timeoutFindings({ nodes, device, numbers }: CorosyncConfiguration): readonly string[] {
  if (device === undefined) return []
  const partition = { configured: nodes.map(({ id }) => id), algorithm: device.algorithm }
  const heartbeat = heartbeatShare * (numbers.timeout ?? timeoutDefault)
  return [...timeoutProblems(partition, heartbeat, numbers.syncTimeout)].map((kind) => timeoutTexts[kind])
}
