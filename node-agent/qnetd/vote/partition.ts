/**
 * What a Corosync node reports about its membership, and whether the membership needs the witness (SPEC QD2).
 * Pure.
 */

import { never } from "../../../protocol/assert.ts"

/** One node's view, from the messages of its corosync-qdevice. */
export interface Partition {
  readonly cluster: string
  readonly node: number
  /** Corosync's ring id. The node is the ring's representative. */
  readonly ring: { readonly node: number; readonly sequence: bigint }
  readonly members: readonly number[]
  /** All nodes of the `nodelist` in corosync.conf. */
  readonly configured: readonly number[]
  /** `totem.config_version`, if corosync.conf has one. */
  readonly version?: bigint | undefined
  /** corosync.conf names a different witness from the one that this node uses (SPEC QD13). */
  readonly isOtherWitness?: boolean
  /** corosync.conf, Corosync or corosync-qdevice may have `wait_for_all`. */
  readonly waitsForAll?: boolean
  /** corosync-qdevice may keep the vote, but other nodes cannot tell from corosync.conf (SPEC QD14). */
  readonly isKeepingUnlisted?: boolean
  /** A majority may be quorate without the vote, so fewer than half of the nodes get none (SPEC QD19.2). */
  readonly needsHalf?: boolean
  /** By corosync.conf, a ring of all nodes loses nothing if it does not have the vote (SPEC QD17). */
  readonly isWholeQuorate?: boolean | undefined
  readonly algorithm: "ffsplit" | "lms" | "2nodelms"
  readonly tieBreaker:
    | { readonly kind: "lowest" | "highest" }
    | { readonly kind: "node"; readonly node: number }
  readonly heuristics: "pass" | "fail" | "undefined"
}

/**
 * `majority`: the vote changes nothing, or no other partition can have it too. `minority`: the vote would
 * not make the partition quorate. `rival`: another partition may want the vote, so the witness decides.
 */
export type PartitionRole = "majority" | "minority" | "rival"

export function roleOf({ algorithm, members, configured, needsHalf }: Partition): PartitionRole {
  const present = configured.filter((node) => members.includes(node)).length
  if (configured.length > 0 && present === configured.length) return "majority"
  switch (algorithm) {
    case "ffsplit": {
      const surplus = 2 * present - configured.length
      return surplus > 0 ? "majority" : surplus < 0 ? "minority" : "rival"
    }
    case "lms":
    case "2nodelms":
      return needsHalf && 2 * present < configured.length ? "minority" : "rival"
    default:
      return never(algorithm)
  }
}

/** Whether the partition has all nodes, and so is quorate without the vote. False for a single node. */
export function isWhole({ members, configured }: Partition): boolean {
  return configured.length > 1 && configured.every((node) => members.includes(node))
}

/** Whether corosync-qdevice keeps casting the vote when it has lost its server (SPEC QD14). */
export function keepsVote({ algorithm, waitsForAll }: { algorithm: string; waitsForAll?: boolean }): boolean {
  return algorithm === "2nodelms" || (algorithm === "lms" && waitsForAll === true)
}

/** Whether the partition contains the tie-breaker node. */
export function hasTieBreaker({ tieBreaker, members, configured }: Partition): boolean {
  if (tieBreaker.kind === "node") return members.includes(tieBreaker.node)
  const decisive = tieBreaker.kind === "lowest" ? Math.min(...configured) : Math.max(...configured)
  return members.includes(decisive)
}
