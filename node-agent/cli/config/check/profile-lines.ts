/** What the profile `fast` requires and costs, for `quorumbeat config check`. */
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { fastProfile, linkThresholdsOf } from "../../../../protocol/configuration/profiles.ts"
import { gateLoss, slowdownMax } from "../../../../protocol/handover.ts"
import type { Line } from "../../../host/output.ts"

export function profileLines(config: ClusterConfig): readonly string[] {
  const { profile, timings, sites, nodes } = config
  if (profile !== "fast") return []
  const { heartbeat, pass, lease, misses, retransmit } = timings
  const gateOpen = (1 - slowdownMax) * lease - gateLoss(fastProfile.tick, lease)
  const harmless = Math.max(Math.floor(gateOpen - heartbeat - 2 * pass), 0)
  const pairs = sites.filter(({ name }) => nodes.filter(({ site }) => site === name).length === 2)
  return [
    `profile fast requires SCHED_FIFO and a kernel with ${1000 / fastProfile.tick} Hz or more on every node, ` +
      `and a dedicated network with round trips below ${linkThresholdsOf(config).rtt} ms`,
    `profile fast costs ${Math.round(1000 / heartbeat)} heartbeats a second, and tolerance: if a node or the ` +
      `network pauses for more than ${harmless} ms, clients may lose packets, and from ${misses * retransmit} ms services may restart`,
    ...(config.witness === undefined ? [] : pairs).map(
      ({ name }) =>
        `site ${name} has two nodes, so a failover also waits for the witness, which no profile speeds up`,
    ),
  ]
}

/** For the preview of a change. The change runs under the old timings and the ring forms under the new. */
export function changeRiskLines(active: ClusterConfig, next: ClusterConfig): readonly Line[] {
  const isFast = active.profile === "fast" || next.profile === "fast"
  const isKept = active.services.some(({ name }) => next.services.some((each) => each.name === name))
  if (!isFast || !isKept) return []
  return [
    {
      warning:
        "with profile fast, a change can take longer than the lease. Services that it does not touch " +
        "may then be interrupted or restart",
    },
  ]
}
