/** Faster timings that the measured links and this machine allow. `init` and `join` only suggest them. */
import { spawnSync } from "node:child_process"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { fastProfile, profiles, tickObstacle } from "../../../protocol/configuration/profiles.ts"
import { roundTripTo } from "../../host/joining/reach.ts"
import { kernelTick } from "../../host/kernel/clock.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { type Inviter, suggestMetro } from "./metro-suggestion.ts"

/** The measurements, which tests replace. */
export interface Measure {
  readonly roundTripTo: typeof roundTripTo
  readonly obstaclesHere: typeof obstaclesHere
}

export async function suggestionsFor(
  config: ClusterConfig,
  self: NodeConfig,
  { inviter, ...replaced }: Partial<Measure> & { readonly inviter?: Inviter } = {},
): Promise<readonly string[]> {
  const measure = { roundTripTo, obstaclesHere, ...replaced }
  return [...(await fastSuggestion(config, self, measure)), ...(await suggestMetro(config, self, inviter))]
}

/** Why this machine cannot run the profile `fast`. */
export async function obstaclesHere(): Promise<readonly string[]> {
  const native = await loadNative()
  const slowTick = tickObstacle(kernelTick(native.kind === "ok" ? native.value : undefined))
  const isGranted = spawnSync("chrt", ["--fifo", "1", "true"], { stdio: "ignore" }).status === 0
  return [
    ...(isGranted ? [] : ["`chrt --fifo 1 true` fails, so SCHED_FIFO may be refused"]),
    ...(slowTick ? [slowTick] : []),
  ]
}

/** Not for an operator who has chosen timings, and not with spare links, which need a longer lease (T18). */
async function fastSuggestion(
  { profile, timings, nodes }: ClusterConfig,
  self: NodeConfig,
  measure: Measure,
): Promise<readonly string[]> {
  const ofRing = ["heartbeat", "retransmit", "misses", "lease", "pass", "lateness", "gatherWait"] as const
  const isDefault = profile === "industrial" && ofRing.every((key) => timings[key] === profiles[profile][key])
  const sites = [...Map.groupBy(nodes, ({ site }) => site).values()]
  const isSmall = sites.every(({ length }) => length <= fastProfile.nodes)
  const peers = nodes.filter(({ id, site }) => site === self.site && id !== self.id)
  if (!isDefault || !isSmall || peers.length === 0 || nodes.some(({ spares }) => spares?.length)) return []
  let slowest = 0
  for (const [index, own] of self.links.entries())
    for (const place of peers.flatMap(({ links }) => links[index] ?? [])) {
      const trip = await measure.roundTripTo(place, own)
      // The rest of a pass is for the agents.
      if (trip === undefined || trip > profiles.fast.pass / 2) return []
      slowest = Math.max(slowest, trip)
    }
  if ((await measure.obstaclesHere()).length > 0) return []
  const pair = peers.length === 1 ? " With two nodes, a failover also waits for the witness." : ""
  return [
    `\nThis machine and its links (round trip ${slowest.toFixed(1)} ms) suit the profile fast: its lease is ` +
      `${profiles.fast.lease} ms instead of ${timings.lease}.${pair}`,
    "It costs CPU time, and needs a dedicated network and machines that never pause. Once all agents run:\n",
    `  echo 'profile = "fast"' | quorumbeat config apply --ensure --yes /dev/stdin`,
  ]
}
