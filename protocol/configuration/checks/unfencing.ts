/**
 * Fence agents that cut a node off its storage or network instead of powering it off (SPEC S15.8). They work
 * only if each node is unfenced at startup, which Quorumbeat does not do. For example, `fence_scsi` reports a
 * node as off if the disk has no key registered for it, although such a disk accepts writes from every node.
 */
import type { ClusterConfig } from "../cluster.ts"
import type { Hazard } from "./hazards.ts"

/** The ones in `fence-agents`. Others are recognised by their metadata, where they are installed. */
export const unfencingAgents: readonly string[] = [
  "fence_scsi",
  "fence_mpath",
  "fence_brocade",
  "fence_cisco_mds",
  "fence_ifmib",
  "fence_sanbox2",
  "fence_compute",
]

export function unfencingRefusal(agent: string): string {
  return `${agent} needs unfencing, which is not supported, so it could report a node as fenced while it can still write; use an agent that turns the power off, or proof = "watchdog"`
}

export function unfencingHazards({ fences = [] }: ClusterConfig): readonly Hazard[] {
  return fences
    .filter(({ agent }) => unfencingAgents.includes(agent))
    .map(({ name, agent }) => ({
      message: `fence device ${name}: ${unfencingRefusal(agent)}`,
      disables: { kind: "fence device", name, reason: `${agent} needs unfencing` },
    }))
}
