/**
 * Predicts whether the witness would give its vote if a failure made it necessary, and words the reason if
 * not.
 *
 * A healthy cluster does not use that vote, so a broken path to the witness would otherwise show only during
 * a failover. *Trouble* means that the vote is known to be unavailable, and *doubt* that no member is known
 * to reach the witness. The caller names the members that would survive, and the assumed failure (`outage`),
 * which may cut their paths to the witness too.
 *
 * The result goes into the status and its forecast of which failures the cluster would survive. Other sites
 * hear of it too, and a site with a failing disk does not give up its ticket for one that reports trouble
 * (`service/plan/failing-disk.ts`). Quorum and tickets need the witness's real vote, so a mistake here can
 * give a wrong warning or a poor choice of site, but never a second owner.
 */
import type { NodeId } from "../../../protocol/units.ts"
import { dependencyOf, dependencyText, type Outage } from "./path-dependencies.ts"
import type { QuorumState } from "./state.ts"

/** The reason while the witness withholds its votes after a restore (SPEC W23). */
export const restored = "restored"

/** Why the witness would not give its vote to these members; undefined if one of them can ask for it. */
export function witnessTrouble(
  node: QuorumState,
  members: readonly NodeId[],
  outage: Outage = () => false,
): string | undefined {
  const { witness, self, health, peers } = node
  const { quarantine, pin, reason = "", refused } = witness
  // The pin is the id of the witness that this node trusts. A witness with another id, or one that has lost
  // state, is in quarantine, and its votes are ignored (`pin.ts`).
  if (quarantine !== undefined) return "the witness's vote would be needed, but the witness is quarantined"
  if (pin === undefined) return "the witness's vote would be needed, but the witness is not known yet"
  if (reason === restored) return "the witness's vote would be needed, but it gives none after its restore"
  if (isConfigurationRefused(reason))
    return "the witness's vote would be needed, but the witness refuses this configuration"
  // A member counts unless its connection to the witness (`uplink`) is known to fail, the witness refuses its
  // posts, or it is this node and has reported the witness as unreachable (`lost`).
  const reaches = (id: NodeId): boolean => {
    const isOwn = id === self.id
    const uplink = isOwn ? health.uplink : peers.get(id)?.health?.uplink
    return uplink !== "failing" && !refused.includes(id) && !(isOwn && witness.lost)
  }
  // Each entry says how the outage cuts one member's path, and is undefined if it does not.
  const cuts = members.filter(reaches).map((id) => dependencyOf(node, id, "witness", outage))
  // One member is enough whose path survives the outage, or that has another path to try.
  if (cuts.some((cut) => cut === undefined || cut.hasAlternative)) return undefined
  const why = cuts[0] === undefined ? "the witness is unreachable" : dependencyText(node, cuts[0])
  return `the witness's vote would be needed, but ${why}`
}

/** Why the witness's vote is uncertain even without trouble: none of these members is known to reach it. */
export function witnessDoubt(
  node: QuorumState,
  members: readonly NodeId[],
  outage: Outage = () => false,
): string | undefined {
  const { witness, self, health, peers } = node
  const hasReached = (id: NodeId): boolean =>
    (id === self.id ? health : peers.get(id)?.health)?.uplink === "ok" && !witness.refused.includes(id)
  const cuts = members.filter(hasReached).map((id) => dependencyOf(node, id, "witness", outage))
  // A member has reached the witness on a path that survives the outage.
  if (cuts.includes(undefined)) return undefined
  return cuts[0] !== undefined
    ? `the witness's vote would be needed, but ${dependencyText(node, cuts[0])}, and no other path has been confirmed`
    : "the witness's vote would be needed, and the path to the witness has not been confirmed"
}

/** The witness's refusal reasons when a node's key differs from the one in the witness's configuration. */
export const keyRefusals = ["signature-invalid", "unknown-key"]

/** Splits a reason such as `refused:unknown-key` or `set-back:LEASE` into its code and its argument. */
export function partsOf(witnessReason: string): { readonly code: string; readonly argument: string } {
  const [code = "", ...rest] = witnessReason.split(":")
  return { code, argument: rest.join(":") }
}

/** Whether the witness takes this machine for a removed node, a restored one, or a copy. */
export function isMachineRefused(witnessReason: string): boolean {
  const { code, argument } = partsOf(witnessReason)
  if (code === "node-runs-elsewhere") return true
  return code === "refused" && (keyRefusals.includes(argument) || argument === "counter-not-rising")
}

export function isConfigurationRefused(witnessReason: string): boolean {
  return witnessReason === "configuration-older" || witnessReason === "configuration-newer"
}
