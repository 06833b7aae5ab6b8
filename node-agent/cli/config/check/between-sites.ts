/** The part of `config check` about the timings between sites: what they require, and what they cost. */

import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { isWitnessVoter } from "../../../../protocol/configuration/votes.ts"
import {
  harmlessOutage,
  slowestWan,
  slowestWitness,
  wanDatagrams,
  witnessUseWithoutWan,
} from "../../../../protocol/proof-sheet/wan.ts"
import { freePlan, witnessCost } from "../../../../protocol/proof-sheet/workers-plan.ts"
import { duration } from "../../../status/verdict/words.ts"
import { aligned } from "../../table.ts"
import { count, isOwnWitness } from "./proof-sheet.ts"

/** Undefined for a single site. */
export function betweenSitesDocument(config: ClusterConfig): object | undefined {
  if (config.sites.length < 2) return undefined
  const { cut, flapping } = witnessUseWithoutWan(config)
  return {
    wan_profile: config.wanProfile ?? "standard",
    slowest_witness_ms: slowestWitness(config) ?? null,
    slowest_wan_round_trip_ms: slowestWan(config),
    harmless_outage_ms: harmlessOutage(config),
    datagrams_per_second: Math.ceil(wanDatagrams(config)),
    witness_requests_per_day: config.witness && {
      healthy: Math.round(witnessCost(config).healthy.posts),
      wan_cut: cut.posts,
      wan_flapping: flapping.posts,
    },
  }
}

/** The standard timings get the rows about the WAN and the costs only with `isAll`. */
export function betweenSitesLines(config: ClusterConfig, isAll: boolean): readonly string[] {
  if (config.sites.length < 2) return []
  const witness = slowestWitness(config)
  const rows = [
    [
      "slowest witness",
      witness === undefined
        ? "does not matter, because no ticket has a witness among its voters"
        : `${witness} ms per answer; if the witness is slower, services may pause when the WAN is cut`,
    ],
    ...(isAll || config.wanProfile === "metro" ? [...wanRows(config), ...requestRows(config)] : []),
  ]
  const title = `between the sites (wan_profile ${config.wanProfile ?? "standard"})`
  return [title, ...aligned(rows.map((row) => ["", ...row]))]
}

function wanRows(config: ClusterConfig): readonly (readonly string[])[] {
  const { mandateTtl, voiceTtl } = config.timings
  const longer = config.tickets.some(({ name }) => isWitnessVoter(config, name))
    ? [
        `a longer outage may bring in the witness's vote, and a site failover then takes up to ${duration(voiceTtl)} more`,
        `an outage of about ${duration(mandateTtl)} stops services if the witness is down too`,
      ]
    : [`an outage of about ${duration(mandateTtl)} stops services at a site that is cut off`]
  return [
    ["WAN round trip", `at most ${slowestWan(config)} ms`],
    ["WAN loss", `a single lost vote, or an outage of up to ${harmlessOutage(config)} ms, has no effect`],
    ...longer.map((text) => ["", text]),
    ["WAN traffic", `about ${Math.ceil(wanDatagrams(config))} datagrams a second`],
  ]
}

function requestRows(config: ClusterConfig): readonly (readonly string[])[] {
  if (config.witness === undefined) return []
  const { cut, flapping } = witnessUseWithoutWan(config)
  const { healthy } = witnessCost(config)
  const quota = isOwnWitness(config.witness.url)
    ? "a witness on your own machine has no quota"
    : `the free plan allows ${count(freePlan.requests)} a day for the whole account`
  return [
    [
      "witness requests",
      `${count(healthy.posts)} a day if healthy, ${count(cut.posts)} while the WAN is cut, about ${count(flapping.posts)} while it flaps`,
    ],
    ["", quota],
  ]
}
