/** Checks that the WAN and the witness are fast enough for the timings between sites. */
import { slowestWan, slowestWitness } from "../../../../protocol/proof-sheet/wan.ts"
import { metroSuggestion } from "../../config/wan-profile.ts"
import { type Check, type Finding, pass, unknown, warn, withAgent } from "../check.ts"
import type { Machine } from "../machine.ts"

export const siteTimingsCheck: Check = {
  id: "site-timings",
  why: "If the WAN or the witness is too slow for the timings, a cut WAN pauses the services.",
  find: (machine) =>
    (machine.node?.config.sites.length ?? 0) < 2
      ? []
      : withAgent(machine, (agent) =>
          findings(machine, agent.witness_answer_ms, agent.witness_second_answer_ms),
        ),
}

async function findings(
  { node, probe }: Machine,
  witness: number | undefined,
  second: number | undefined,
): Promise<readonly Finding[]> {
  if (node === undefined) return []
  const { config, self } = node
  const trips = (await probe()).flatMap(({ peer, roundTrip }) =>
    peer.site === self.site || roundTrip === undefined ? [] : [roundTrip],
  )
  if (trips.length === 0) return [unknown("no node of another site answered a ping", "quorumbeat ping --all")]
  const wan = Math.ceil(Math.max(...trips))
  const wanMax = slowestWan(config)
  const witnessMax = slowestWitness(config, wan)
  const fix =
    config.wanProfile === "metro"
      ? "quorumbeat config wan-profile standard"
      : "raise mandate_ttl_ms in [timings]"
  const ofWan = `a WAN round trip takes ${wan} ms, and the timings allow ${wanMax} ms`
  const slowWan = wan > wanMax ? [warn(ofWan, fix)] : []
  const found = [ofWan]
  if (witnessMax !== undefined) {
    if (witness === undefined)
      return [...slowWan, unknown("the witness has not answered this node yet", "run this check in a minute")]
    if (witness > witnessMax && second !== undefined && second <= witnessMax) {
      const once = `one answer of the witness took ${witness} ms, perhaps during a network outage; the others took up to ${second} ms, and the timings allow ${witnessMax} ms`
      return [...slowWan, unknown(once, "run this check again in five minutes")]
    }
    const ofWitness = `the witness took up to ${witness} ms recently, and the timings allow ${witnessMax} ms`
    const more =
      config.wanProfile === "metro" ? "" : ", and voice_ttl_ms if config check still names too short a time"
    if (witness > witnessMax) return [...slowWan, warn(ofWitness, `${fix}${more}`)]
    found.push(ofWitness)
  }
  if (slowWan.length > 0) return slowWan
  return [pass([...found, metroSuggestion(config, { wan, witness }) ?? []].flat().join("; "))]
}
