/** Measures the WAN and the witness from a machine whose agent may not run yet. */
import { urlAt } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { roundTripTo } from "../../host/joining/reach.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { mayGainFromMetro, metroSuggestion } from "../config/wan-profile.ts"

/** The site of the inviting node, and the round trip to it in ms. A firewall may hide all other nodes. */
export interface Inviter {
  readonly site: string
  readonly roundTrip: number | undefined
}

/** Empty if the metro timings do not suit the cluster, or if a path cannot be measured. */
export async function suggestMetro(
  config: ClusterConfig,
  self: NodeConfig,
  inviter?: Inviter,
): Promise<readonly string[]> {
  const own = self.wanBind ?? self.wan
  if (!mayGainFromMetro(config) || own === undefined || !hasAddress(own.host)) return []
  let wan = 0
  for (const { name } of config.sites.filter((site) => site.name !== self.site)) {
    const place = config.nodes.find(({ site }) => site === name)?.wan
    const trip = name === inviter?.site ? inviter.roundTrip : place && (await roundTripTo(place, own))
    if (trip === undefined) return []
    wan = Math.max(wan, trip)
  }
  let witness: number | undefined
  if (config.witness !== undefined) {
    const began = performance.now()
    const keys = await fetchWitnessKeys(urlAt(config, self.site), config.witness.publicKey)
    if (keys.kind === "error") return []
    witness = performance.now() - began
  }
  const text = metroSuggestion(config, { wan, witness })
  return text === undefined ? [] : [`\nsuggestion, once all agents run: ${text}`]
}
