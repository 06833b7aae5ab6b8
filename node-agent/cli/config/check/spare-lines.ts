/** For `config check`: the guarantees of a ring that has only one serial line or disk left (SPEC SL4). */
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { linksOf, spareTimings } from "../../../../protocol/configuration/spare-links.ts"
import { takeoverBounds } from "../../../../protocol/proof-sheet/failover.ts"
import { millis, type SiteId } from "../../../../protocol/units.ts"

export function spareLines(config: ClusterConfig, site: SiteId): readonly string[] {
  const nodes = config.nodes.filter((node) => node.site === site)
  const found = spareTimings(config.timings, nodes)
  if (found === undefined) return []
  const { heartbeat, pass, misses, retransmit, lateness } = found.timings
  // The survivor of two nodes needs no link any more once it has noticed the loss.
  const later = nodes.length > 2 ? 0 : pass - config.timings.pass
  const timings = { ...found.timings, pass: millis(pass - later), heartbeat: millis(heartbeat + 2 * later) }
  const takeovers = config.services.flatMap((service) => {
    const { node } = takeoverBounds({ ...config, timings }, service)
    return node === undefined ? [] : [node + later]
  })
  const detected = heartbeat + 2 * pass + misses * retransmit + lateness
  const guarantee =
    takeovers.length === 0
      ? `a lost node is detected within ${seconds(detected)}`
      : `failover within ${seconds(Math.max(...takeovers))}`
  const first = nodes[0]?.links.length ?? 0
  const count = Math.max(...nodes.map((node) => linksOf(node).length))
  return Array.from({ length: count - first }, (_, index) => {
    const joined = nodes.filter(({ spares = [] }) => (spares[index]?.kind ?? "none") !== "none")
    if (joined.length === 0) return []
    const kind = joined[0]?.spares?.[index]?.kind === "serial" ? "serial line" : "disk"
    const names = joined.map(({ name }) => name).join(", ")
    return [
      `over the ${kind} of ${names} alone (link ${first + index + 1}): services keep running, ${guarantee}`,
    ]
  }).flat()
}

function seconds(time: number): string {
  return `${(Math.ceil(time / 100) / 10).toFixed(1)} s`
}
