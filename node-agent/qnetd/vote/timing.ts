/** How long the witness's lease lasts, given the timeouts of corosync-qdevice (SPEC QD4, QD16). Pure. */

import { type Millis, millis } from "../../../protocol/units.ts"

/** The lease of a partition with several members, and of every partition of 0.2.0. */
export const sharedTtl = millis(45_000)
/** The shortest lease of a single node. Another node can take over this long after its holder has failed. */
const singleTtlMin = millis(30_000)
/** The part of its lease in which a single node has the vote, at least. It renews three times in it. */
const singleTermMin = millis(14_000)
/** A shorter term does not outlast one lost renewal. */
const termMin = millis(5_000)
/** corosync-qdevice clamps its heartbeat to this, which then says nothing about its `timeout`. */
const heartbeatMax = 120_000
const heartbeatMin = 1_000
/** The longest lease that the witness grants. It marks a vote that outlives its lease (SPEC QD14). */
export const keptTtl = millis(3_600_000)

/** The heartbeat of a corosync-qdevice that starts with this `quorum.device.timeout`, in milliseconds. */
export function heartbeatOf(timeout: number | undefined): number {
  const valid = timeout === undefined || Number.isNaN(timeout) ? 10_000 : timeout
  return Math.min(Math.max(Math.floor(0.8 * valid), heartbeatMin), heartbeatMax)
}

/**
 * How long corosync may count a vote after this service has died: corosync-qdevice notices a silent server
 * after two heartbeats, and corosync a silent corosync-qdevice after its `timeout`, 1.25 heartbeats.
 */
export function unheardOf(heartbeat: number): Millis {
  return millis(2 * heartbeat)
}

/** All members of a partition must claim the same duration, because a rival waits for the last one. */
export function ttlOf(members: number, unheard: Millis): Millis {
  return members > 1 ? sharedTtl : millis(Math.max(singleTtlMin, unheard + singleTermMin))
}

/** Whether a lease leaves a partition of this size enough time to have the vote. */
export function isLeaseUsable(members: number, unheard: Millis): boolean {
  return unheard < unheardOf(heartbeatMax) && ttlOf(members, unheard) - unheard >= termMin
}
