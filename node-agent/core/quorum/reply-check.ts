/**
 * Checks a reply of the witness against what this node knows, before any part of it is used (SPEC W26).
 *
 * The signature only shows who sent a reply, and the schema only that each field has its form. A faulty or
 * hostile witness could still do lasting damage. Each grant of one of its votes (a *lease*) has an *epoch*,
 * which nodes store and never lower. One huge epoch would exhaust the counter, even for a cluster that does
 * not need the witness. So a reply with an impossible value is rejected whole, and entries for unknown sites,
 * tickets or nodes are left out.
 *
 * Rejecting is safe, because it is the same as a lost reply: no vote is gained or extended. These checks
 * cannot detect a witness that gives a plausible vote to two sides (SPEC I8).
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import {
  type LeaseName,
  type LeaseSummary,
  quorumLease,
  ticketLease,
} from "../../../protocol/witness/lease.ts"
import type { Reply } from "../../../protocol/witness/summaries.ts"

/** Why a post failed whose reply no correct witness would send. */
export const implausible = "implausible"

/**
 * Any epoch up to this one is accepted, because a node may have missed any number of grants. It allows for
 * one grant each second for 136 years, so only a faulty witness brings an epoch near it.
 *
 * For a site's quorum lease, this is a fixed limit. That locks out no replacement witness, because the
 * witness counts these epochs itself, and a node never asks it to exceed one of 2^31 or more
 * (`force-rules.ts`).
 */
const epochUnseenMax = 2 ** 32

/**
 * Above `epochUnseenMax`, a ticket's epoch may exceed the highest known one by this much. The sites choose a
 * ticket's epochs, so a fixed limit would not do: a faulty witness could show an epoch at the limit, sites
 * would claim the next one, and every correct reply would then be rejected, even from a replacement witness.
 * At 1,000 replies a second, steps of this size take 69 years to reach the highest epoch that a reply may
 * have (`counterMax`).
 *
 * A node that is further behind in this range rejects all replies until it learns the epoch from a member of
 * its own site or from another site. That can cost availability, but gives no one a vote.
 */
export const epochStepMax = 64

/**
 * The reply without the leases and nodes of other configurations; undefined if none of it may be used.
 * `known` has the highest epoch of each ticket's lease that this node has heard of.
 */
export function usablePart(
  reply: Reply,
  config: ClusterConfig,
  known: ReadonlyMap<LeaseName, number>,
): Reply | undefined {
  const leases = reply.leases.filter(({ name }) => isLeaseOf(config, name))
  const answers = reply.answers.filter(({ name }) => isLeaseOf(config, name))
  const isInRange = ({ name, epoch }: Pick<LeaseSummary, "name" | "epoch">): boolean =>
    epoch <= Math.max(epochUnseenMax, (known.get(name) ?? 0) + epochStepMax)
  const isPlausible =
    // Nodes pass the first eight characters of the witness's id to each other as a hexadecimal number, in the
    // token that circulates among a site's members (as in Corosync's Totem).
    /^[0-9a-f]{8}/.test(reply.witness) &&
    // No epoch can be released before it was granted.
    leases.every((lease) => isInRange(lease) && lease.releasedEpoch <= lease.epoch) &&
    answers.every((answer) => answer.kind === "refused" || isInRange(answer))
  if (!isPlausible) return undefined
  // The nodes for which the witness sees two agents, as after cloning a machine.
  const copies = [...new Set(reply.copies)].filter((copy) => config.nodes.some(({ id }) => id === copy))
  return { ...reply, leases, answers, copies }
}

/**
 * Whether the lease is the witness's vote for the quorum of a configured site, or for a configured ticket.
 */
export function isLeaseOf({ sites, tickets }: ClusterConfig, lease: LeaseName): boolean {
  return (
    sites.some(({ name }) => quorumLease(name) === lease) ||
    tickets.some(({ name }) => ticketLease(name) === lease)
  )
}
