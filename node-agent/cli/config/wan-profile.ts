/** `quorumbeat config wan-profile`: switches the timings between sites, and says when that is worthwhile. */

import { brokenTimingRules } from "../../../protocol/configuration/checks/timings.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { timingKeys } from "../../../protocol/configuration/keys.ts"
import { metroTimings, timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { asMetro, slowestWan, slowestWitness } from "../../../protocol/proof-sheet/wan.ts"
import { withTimings } from "./text/timings-text.ts"
import { TomlEditor } from "./text/toml-editor.ts"

const metroCommand = "quorumbeat config wan-profile metro"

const metroFields = Object.keys(metroTimings) as readonly (keyof typeof metroTimings)[]

/** `metro` removes the keys that would override it. Going back writes the timings of a new cluster. */
export function withWanProfile(text: string, active: ClusterConfig, name: "metro" | "standard"): string {
  const file = new TomlEditor(text)
  const written = Object.entries(file.get(["timings"]) ?? {})
  if (name === "standard") {
    if (active.wanProfile === undefined) return text
    const { mandate_ttl_ms, wan_silent_ms } = timingsOfNewClusters
    const wanted = { mandate_ttl_ms, wan_silent_ms, ...Object.fromEntries(written) }
    return withTimings(file.remove(["wan_profile"]), wanted).text
  }
  const kept = written.filter(([key]) => !metroFields.some((field) => timingKeys[field].name === key))
  const edited = kept.length === written.length ? file : withTimings(file, Object.fromEntries(kept))
  if (file.get(["wan_profile"]) === name) return edited.text
  return edited.copy("wan_profile", new TomlEditor('wan_profile = "metro"')).text
}

/** `quorumbeat init` writes two of these keys, so adding `wan_profile` by hand is not enough. */
export function overriddenMetro({ wanProfile, timings }: ClusterConfig): readonly string[] {
  const slower = metroFields.filter((field) => timings[field] > metroTimings[field])
  if (wanProfile !== "metro" || slower.length === 0) return []
  const keys = slower.map((field) => `${timingKeys[field].name} = ${timings[field]}`).join(", ")
  return [`[timings] overrides wan_profile = "metro" with ${keys}. Remove that to get the metro timings`]
}

/** False if the cluster has them or faster ones, has no use for them, or has too slow a ring (SPEC T11). */
export function mayGainFromMetro(config: ClusterConfig): boolean {
  const isSlower = config.wanProfile === undefined && config.timings.mandateTtl > metroTimings.mandateTtl
  const metro = asMetro(config)
  const mayFailOver = config.sites.length > 2 || (config.sites.length === 2 && config.witness !== undefined)
  return isSlower && mayFailOver && brokenTimingRules(metro.timings).length === 0
}

/** Round trips in ms. `witness` is undefined without a witness. */
export interface RoundTrips {
  readonly wan: number
  readonly witness: number | undefined
}

/** A few measurements miss the worst case, so they may use only half of each limit. */
export function metroSuggestion(config: ClusterConfig, { wan, witness }: RoundTrips): string | undefined {
  if (!mayGainFromMetro(config)) return undefined
  const metro = asMetro(config)
  const witnessMax = slowestWitness(metro) ?? Number.POSITIVE_INFINITY
  if (2 * wan > slowestWan(metro) || 2 * (witness ?? 0) > witnessMax) return undefined
  const ofWitness = witness === undefined ? "" : ` and the witness ${Math.ceil(witness)} ms`
  const [shorter, present] = [metro, config].map(({ timings }) => timings.mandateTtl / 1_000)
  return `the WAN takes ${Math.ceil(wan)} ms${ofWitness}, so a site failover could take about ${shorter} s instead of ${present} s: ${metroCommand}`
}
