/** Mutations that each remove one rule of the Corosync quorum device. Random faults must catch each. */
import type { Patch } from "../../../node-agent/build.ts"
import { patch } from "../../support/removed-rules.ts"
import type { ClusterOptions } from "./world.ts"

export interface CorosyncMutation {
  readonly rule: string
  readonly patches: readonly Patch[]
  readonly cluster: Omit<ClusterOptions, "seed">
  /** A seed that shows it. If it no longer does, the test finds the next one, and asks for it here. */
  readonly from: number
  /** Without it, random faults show the mutation. */
  readonly run?: "runFrozenHolder" | "runRepeatedTag" | "runRestoredWitness"
}

const pair = { nodes: 2, algorithm: "ffsplit" } as const
const four = { nodes: 4, algorithm: "ffsplit" } as const
const decision = "node-agent/qnetd/vote/decision.ts"
const posts = "node-agent/qnetd/vote/posts.ts"
const partition = "node-agent/qnetd/vote/partition.ts"
const timing = "node-agent/qnetd/vote/timing.ts"
const leases = "worker/portable/arbiter/lease-rules.ts"

export const corosyncMutations: readonly CorosyncMutation[] = [
  {
    rule: "[QD2] half of the nodes are no majority",
    patches: [patch(partition, 'surplus > 0 ? "majority"', 'surplus >= 0 ? "majority"')],
    cluster: four,
    from: 1,
  },
  {
    rule: "[QD4] the vote ends with the lease",
    patches: [patch(posts, "millis(ttl - options.unheard)", "millis(1e9)")],
    cluster: pair,
    from: 3,
  },
  {
    rule: "[QD4] corosync may count the vote of a frozen service",
    patches: [patch(posts, "millis(ttl - options.unheard)", "ttl")],
    cluster: pair,
    from: 165,
    run: "runFrozenHolder",
  },
  {
    rule: "[QD5] a node that was cut off has an answer first",
    patches: [patch(decision, 'now >= mayActFrom(state) ? "ack" : "undecided"', '"ack"')],
    cluster: pair,
    from: 36,
  },
  {
    rule: "[QD5] a node without an answer says nack",
    patches: [
      patch(decision, "isRefused || now >= after(ringSince, answerTimeout)", "isRefused"),
      patch(decision, 'decision === "undecided" ? after(ringSince, answerTimeout) : undefined', "undefined"),
    ],
    cluster: pair,
    from: 25,
  },
  {
    rule: "[QD3] a rival waits until the lease has ended",
    patches: [
      patch(
        leases,
        "sameTag(waited, entry) && waited.waited >= stretched(entry.ttl, rho)",
        "sameTag(waited, entry)",
      ),
    ],
    cluster: pair,
    from: 84,
  },
  {
    rule: "[QD3] a rival waits from the last renewal of any member",
    patches: [patch(leases, "waited !== undefined && sameTag(waited, entry) &&", "waited !== undefined &&")],
    cluster: pair,
    from: 262,
  },
  {
    rule: "[QD8] a rival has waited for the ring that holds the lease",
    patches: [patch(leases, "if (hasWatched && waitedOut", "if (waitedOut")],
    cluster: { nodes: 3, algorithm: "lms" },
    from: 6,
    run: "runRepeatedTag",
  },
  {
    rule: "[QD8] after the witness has forgotten leases, they end before anything is claimed",
    patches: [patch(posts, "now < claimFrom && !isHolding(state, now)", "now < claimFrom && now < 0")],
    cluster: pair,
    from: 1,
    run: "runRestoredWitness",
  },
  {
    rule: "[QD20] a node id belongs to one machine",
    patches: [
      patch("worker/portable/arbiter/machines.ts", "return own.machine === summary.machine", "return true"),
    ],
    cluster: { ...pair, reusesIds: true },
    from: 1,
  },
  {
    rule: "[QD16] all members of a partition claim the same duration",
    patches: [patch(timing, "members > 1 ? sharedTtl", "members > 9 ? sharedTtl")],
    cluster: { ...four, older: [1] },
    from: 12,
    run: "runFrozenHolder",
  },
]
